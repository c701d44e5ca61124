# The image for all nodes of a cluster: Python, the command `vsr`, and the libraries in the versions of constraints.txt.
# Build it from the root of the repository: docker build --file infra/image/Dockerfile --tag REGISTRY/vsr:TAG .
FROM python:3.14-slim

# g++ is for recipes with `compile`.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates g++ git openssh-client procps rsync \
    && rm -rf /var/lib/apt/lists/*

COPY pyproject.toml constraints.txt /tmp/
# The extras of pyproject.toml that the shipped studies and corpora need.
ARG EXTRAS="image lmdb"
RUN python -c "import sys, tomllib; p = tomllib.load(open('/tmp/pyproject.toml', 'rb'))['project']; print(*p['dependencies'], *(r for e in sys.argv[1:] for r in p['optional-dependencies'][e]), sep='\n')" $EXTRAS > /tmp/requirements.txt \
    && pip install --no-cache-dir --constraint /tmp/constraints.txt --requirement /tmp/requirements.txt \
    && rm /tmp/pyproject.toml /tmp/constraints.txt /tmp/requirements.txt

# After the libraries, so that a change of the code does not install them again.
COPY . /tmp/vsr/
RUN pip install --no-cache-dir --no-deps /tmp/vsr && rm -r /tmp/vsr

# An unprivileged user, and a mount point for the folder of jobs.
RUN useradd --create-home --uid 1000 ray && mkdir /shared && chown ray /shared
USER ray
WORKDIR /home/ray
# NVIDIA_VISIBLE_DEVICES is left to the cluster: on Kubernetes, `all` would give a pod the GPUs of other pods.
# Ray reports even that usage statistics are off, so that report goes to a closed local port.
# A stopped job gets a minute to keep its checkpoints, instead of 3 seconds.
ENV RAY_AUTH_MODE=token \
    NVIDIA_DRIVER_CAPABILITIES=compute,utility \
    RAY_DISABLE_DOCKER_CPU_WARNING=1 \
    MLFLOW_DISABLE_TELEMETRY=true \
    RAY_USAGE_STATS_ENABLED=0 \
    RAY_USAGE_STATS_REPORT_URL=http://127.0.0.1:9 \
    RAY_JOB_STOP_WAIT_TIME_S=60 \
    VSR_JOBS=/shared/vsr-jobs
