# A job that runs `vsr repro` in a clone on the head node's volume, for schedules and CI with kubectl; from your own machine use `vsr submit`.
# `/shared/vsr` is the clone, with a DVC remote configured.
apiVersion: ray.io/v1
kind: RayJob
metadata:
  name: vsr-repro
spec:
  clusterSelector: {ray.io/cluster: vsr}
  submissionMode: HTTPMode # no extra pod for submitting
  entrypoint: bash -c 'cd /shared/vsr && export PYTHONPATH=/shared/vsr && python -m pipelines.cli repro --pull --jobs 4; made=$?; dvc push --run-cache && exit $made'
  runtimeEnvYAML: |
    env_vars:
      RAY_JOB_STOP_WAIT_TIME_S: "60"
  backoffLimit: 0 # a job that has ended stays so: to resume, `kubectl delete rayjob vsr-repro` and apply this file again
