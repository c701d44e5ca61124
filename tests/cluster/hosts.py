"""Separate hosts on one Linux machine, each with its own network, host name and disk.

They are network namespaces on one switch, which has no link to anything else. Making them needs root.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from tests.support.project import lend_analyses

NAMES = ("head", "worker1", "worker2", "laptop", "services")
ADDRESSES = {name: f"10.77.0.{number}" for number, name in enumerate(NAMES, 1)}

_ENTER = 'hostname "$1"; mount --bind "$0/$1/hosts" /etc/hosts; mount --bind /dev/null /etc/resolv.conf; mount --bind "$0/$1" "$0/d"; cd "$0/d/$2"; shift 2; exec "$@"'


def ip(*words):
    return subprocess.run(["ip", *words], check=True, capture_output=True, text=True).stdout


class Hosts:
    """Each host sees its folder `folder / name` at the same path, `disk`."""

    def __init__(self, folder):
        self.folder = folder
        self.disk = folder / "d"  # short, since Ray makes sockets below it
        self.environment = {
            "PATH": os.environ["PATH"],
            "LC_ALL": "C.UTF-8",
            "HOME": str(self.disk / "home"),
            "TMPDIR": str(self.disk / "tmp"),
            "RAY_TMPDIR": str(self.disk),
            "DVC_SITE_CACHE_DIR": str(self.disk / "dvc"),
            "http_proxy": "http://127.0.0.1:9",
            "https_proxy": "http://127.0.0.1:9",
            "no_proxy": ",".join(["127.0.0.1", "localhost", *ADDRESSES.values()]),
            "RAY_USAGE_STATS_ENABLED": "0",
            "RAY_worker_niceness": "0",  # or the daemons of all hosts would go before any work
            "RAY_USAGE_STATS_REPORT_URL": "http://127.0.0.1:9",
            "AWS_EC2_METADATA_DISABLED": "true",
            "MLFLOW_DISABLE_TELEMETRY": "true",
            "DVC_NO_ANALYTICS": "1",
            "VSR_OFFLINE": "1",
        }

    def space(self, name):
        return f"{self.folder.name}-{name}"

    def connect(self):
        switch = self.space("switch")
        self.disk.mkdir()
        ip("netns", "add", switch)
        ip("-n", switch, "link", "add", "br0", "up", "type", "bridge")
        for name, address in ADDRESSES.items():
            own = self.space(name)
            ip("netns", "add", own)
            ip(
                "-n",
                switch,
                "link",
                "add",
                "name",
                name,
                "type",
                "veth",
                "peer",
                "eth0",
                "netns",
                own,
            )
            ip("-n", switch, "link", "set", "dev", name, "master", "br0", "up")
            ip("-n", own, "addr", "add", f"{address}/24", "dev", "eth0")
            for device in "eth0", "lo":
                ip("-n", own, "link", "set", device, "up")
            ip("-n", own, "route", "add", "default", "dev", "eth0")  # Ray finds its address by it
            self.erase(name)

    def erase(self, name):
        """Give a host an empty disk."""
        shutil.rmtree(self.folder / name, ignore_errors=True)
        for part in "home", "tmp":
            (self.folder / name / part).mkdir(parents=True)
        lend_analyses(self.folder / name / "home/.cache")
        # As Debian and Ubuntu install it.
        (self.folder / name / "hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {name}\n")

    def cable(self, name, state):
        """Set a host's port of the switch `up` or `down`."""
        ip("-n", self.space("switch"), "link", "set", "dev", name, state)

    def processes(self, name):
        pids = {*map(int, ip("netns", "pids", self.space(name)).split())}
        return [process for process in psutil.process_iter() if process.pid in pids]

    def memory(self, name):
        """The bytes that a host's processes hold, without the files that Linux merely caches."""
        total = 0
        for process in self.processes(name):
            with suppress(OSError):
                text = Path(f"/proc/{process.pid}/smaps_rollup").read_text()
                total += sum(map(int, re.findall(r"Pss_(?:Anon|Shmem): +(\d+)", text)))
        return 1024 * total

    def kill(self, name):
        while processes := self.processes(name):
            for process in processes:
                with suppress(psutil.NoSuchProcess):
                    process.kill()

    def start(self, name, *command, cwd="home"):
        """Start a command on a host. The process's `log` is the file with its output."""
        enter = ["ip", "netns", "exec", self.space(name), "unshare", "--uts", "--mount"]
        with tempfile.NamedTemporaryFile(
            dir=self.folder, prefix=f"{name}-", suffix=".log", delete=False
        ) as log:
            process = subprocess.Popen(
                [*enter, "sh", "-ec", _ENTER, self.folder, name, cwd, *command],
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        process.log = Path(log.name)
        return process

    def run(self, name, *command, cwd="home"):
        """Run a command that must succeed, and return its output."""
        process = self.start(name, *command, cwd=cwd)
        assert process.wait() == 0, process.log.read_text()
        return process.log.read_text()


@contextmanager
def hosts():
    with tempfile.TemporaryDirectory(prefix="lab", dir="/var/tmp") as folder:
        Path(folder).chmod(0o755)  # PostgreSQL runs as another user
        made = Hosts(Path(folder))
        try:
            made.connect()
            yield made
        finally:
            for name in *NAMES, "switch":
                with suppress(subprocess.CalledProcessError):
                    made.kill(name)
                    ip("netns", "delete", made.space(name))
