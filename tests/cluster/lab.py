"""A lab as infra/README.md describes it: a Ray cluster with a token, S3, and MLflow on PostgreSQL."""

from __future__ import annotations

import os
import secrets
import shutil
import subprocess
import sys
import time
from pathlib import Path

from tests.cluster import image
from tests.cluster.hosts import ADDRESSES
from tests.support.project import ROOT
from tests.support.servers import ray_start

HEAD, SERVICES = ADDRESSES["head"], ADDRESSES["services"]
S3, MLFLOW = f"http://{SERVICES}:8333", f"http://{SERVICES}:5000"
WORKERS = ("worker1", "worker2")


def program(name):
    """Find a program on PATH, among those of `make test-cluster`, or where Debian puts PostgreSQL."""
    folders = [
        os.environ["PATH"],
        ROOT / ".venv/lab/bin",
        *Path("/usr/lib/postgresql").glob("*/bin"),
    ]
    return shutil.which(name, path=os.pathsep.join(map(str, folders)))


def lacking():
    """Why this machine cannot hold the lab, or None."""
    if sys.platform != "linux" or os.geteuid():
        return "needs root on Linux, to make network namespaces"
    packages = {
        "ip": "iproute2",
        "unshare": "util-linux",
        "initdb": "postgresql",
        "weed": "seaweedfs (conda-forge)",
    }
    if missing := [package for name, package in packages.items() if not program(name)]:
        return f"needs {' and '.join(missing)}"
    if subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True).returncode:
        return "needs the right to make namespaces, which this container lacks"
    return None


class Lab:
    def __init__(self, hosts):
        self.hosts = hosts
        python = image.build(hosts.folder)
        for name in "dvc", "ray", "mlflow":  # of the libraries that the environment borrows
            script = Path(sys.executable).with_name(name).read_text().partition("\n")[2]
            python.with_name(name).write_text(f"#!{python}\n{script}")
            python.with_name(name).chmod(0o755)
        hosts.environment |= {
            **image.variables(),
            "VSR_JOBS": str(hosts.disk / "home/vsr-jobs"),
            "PATH": f"{python.parent}{os.pathsep}{os.environ['PATH']}",
            "AWS_ACCESS_KEY_ID": secrets.token_hex(8),
            "AWS_SECRET_ACCESS_KEY": secrets.token_hex(16),
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": S3,
            "MLFLOW_TRACKING_URI": MLFLOW,
            "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false",
            "RAY_AUTH_TOKEN": secrets.token_hex(32),
            "RAY_API_SERVER_ADDRESS": f"http://{HEAD}:8265",
        }

    def wait_for(self, port, server):
        while self.hosts.start("laptop", "bash", "-c", f": </dev/tcp/{SERVICES}/{port}").wait():
            assert server.poll() is None, server.log.read_text()
            time.sleep(1)

    def start_s3(self):
        options = f"-s3 -dir=. -ip={SERVICES} -volume.max=60 -master.volumeSizeLimitMB=500 -master.telemetry=false"
        self.s3 = self.hosts.start("services", program("weed"), "server", *options.split())
        self.wait_for(8333, self.s3)

    def start_services(self):
        run = self.hosts.run
        (self.hosts.folder / "services/runs").mkdir()
        shutil.chown(self.hosts.folder / "services/runs", "nobody")
        nobody = "services", "setpriv", "--reuid=nobody"
        run(*nobody, program("initdb"), "--no-sync", "-U", "mlflow", "-D", ".", cwd="runs")
        run(*nobody, program("pg_ctl"), "-D", ".", "-o", "-F -k ''", "start", cwd="runs")
        options = f"--backend-store-uri postgresql+psycopg2://mlflow@127.0.0.1/postgres --artifacts-destination s3://lab/artifacts --host {SERVICES} --allowed-hosts {SERVICES}:5000 --workers 1"
        server = self.hosts.start("services", "mlflow", "server", *options.split())
        self.start_s3()
        self.python("import boto3; boto3.client('s3').create_bucket(Bucket='lab')")
        self.wait_for(5000, server)

    def start_ray(self):
        start = [*ray_start("python"), "--disable-usage-stats", "--object-store-memory=500000000"]
        self.hosts.run(
            "head",
            *start,
            "--head",
            f"--dashboard-host={HEAD}",
            "--num-cpus=0",
            "--max-worker-port=12000",
        )
        for worker in WORKERS:
            self.hosts.run(worker, *start, f"--address={HEAD}:6379", "--num-cpus=1")

    def python(self, code):
        return self.hosts.run("laptop", "python", "-c", code)
