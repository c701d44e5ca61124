"""Two Ray nodes on this machine, started as separate processes; the second sees neither this
checkout nor a workspace.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import psutil

from pipelines.runtime.processes import descendants
from tests.support.servers import free_port, ray_start

REPOSITORY = Path(__file__).resolve().parents[2]
CODE = [REPOSITORY / name for name in ("models", "pipelines", "stages")]


def blinds() -> bool:
    """Whether this user may hide folders from a process."""
    return (
        os.geteuid() == 0
        and subprocess.run(["unshare", "-m", "true"], capture_output=True).returncode == 0
    )


@contextmanager
def nodes(hidden: Path, cpus: Sequence[int] = (1, 1)) -> Iterator[dict[str, str]]:
    """A head and a second node, of that many cores; gives what their driver has in its environment.
    `SECOND` is the process group of the second node.

    Args:
        hidden: the folder that the second node does not see.
    """
    with tempfile.TemporaryDirectory(prefix="vsr") as folder:  # a socket's path has to be short
        address = f"127.0.0.1:{free_port()}"
        environment = {
            key: value
            for key, value in os.environ.items()
            if not key.startswith(("RAY_", "PYTHONPATH", "VSR_"))
        }
        environment |= {
            "RAY_AUTH_MODE": "disabled",
            "RAY_agent_register_timeout_ms": "120000",
            "PYTHONUNBUFFERED": "1",  # for `_wait_for_node`
            "RAY_memory_monitor_refresh_ms": "0",
            "RAY_DISABLE_DOCKER_CPU_WARNING": "1",
        }
        common = ["--disable-usage-stats", "--block", "--object-store-memory", str(2**28)]
        common += ["--min-worker-port=0", "--max-worker-port=0"]  # not one range for both nodes
        started: list[subprocess.Popen[bytes]] = []

        def start(name: str, *command: str) -> None:
            home = Path(folder, name)
            (home / "tmp").mkdir(parents=True)
            with Path(folder, f"{name}.log").open("wb") as log:
                own = {"TMPDIR": str(home / "tmp"), "HOME": str(home)}
                started.append(
                    subprocess.Popen(
                        command,
                        cwd=home,
                        env={**environment, **own},
                        stdout=log,
                        stderr=log,
                        start_new_session=True,
                    )
                )
            _wait_for_node(started[-1], Path(log.name))

        head = [
            *ray_start(),
            "--head",
            "--port",
            address.rpartition(":")[2],
            "--num-cpus",
            str(cpus[0]),
            "--temp-dir",
            folder,
        ]
        second = [*ray_start(), "--address", address, "--num-cpus", str(cpus[1]), *common]
        hide = " && ".join(f"mount -t tmpfs none '{path}'" for path in (*CODE, hidden))
        try:
            start("head", *head, "--include-dashboard", "false", *common)
            start("second", "unshare", "-m", "sh", "-c", f"{hide} && exec {shlex.join(second)}")
            yield {
                "RAY_ADDRESS": address,
                "RAY_AUTH_MODE": "disabled",
                "NODES": folder,
                "SECOND": str(started[1].pid),
            }
        finally:
            for process in reversed(started):
                _kill(process)


def _kill(process: subprocess.Popen[bytes]) -> None:
    """End a node with all of its processes. `ray stop` would take half a minute."""
    descendants(psutil.Process.kill, process.pid)
    process.kill()
    process.wait()


def _wait_for_node(process: subprocess.Popen[bytes], log: Path) -> None:
    """Wait until `ray start` has registered its node. The head's port answers before that."""
    deadline = time.monotonic() + 120
    while process.poll() is None and time.monotonic() < deadline:
        if "Ray runtime started" in log.read_text():
            return
        time.sleep(0.1)
    raise AssertionError(log.read_text())
