"""Connection to Ray: the cluster at RAY_ADDRESS, or a local one for the current process."""

from __future__ import annotations

import glob
import logging
import os
import signal
import socket
import sys
import threading
from collections.abc import Iterator
from contextlib import (
    AbstractContextManager,
    ExitStack,
    chdir,
    contextmanager,
    nullcontext,
    suppress,
)
from pathlib import Path
from types import FrameType
from typing import Any

import psutil
import ray
from ray.exceptions import RayError

from pipelines.own_code.file_names import OUR_PACKAGES
from pipelines.runtime import shortcuts
from pipelines.runtime.processes import descendants
from pipelines.runtime.ray import gpus, sharing, tokens
from pipelines.runtime.resources import cores
from pipelines.runtime.shortcuts.fork_server import ADDRESS as FORK_SERVER
from pipelines.runtime.shortcuts.fork_server import forked_workers
from pipelines.runtime.shortcuts.loopback import on_loopback
from pipelines.runtime.storage import sent_files
from pipelines.support import settings
from pipelines.support.checkout import CODE
from pipelines.support.errors import VSRError

_SERVICES = ("raylet", "gcs_server")
"""Processes without which a local cluster cannot work."""

# CPU tasks keep CUDA_VISIBLE_DEVICES, the default of future Ray versions.
os.environ.setdefault("RAY_ACCEL_ENV_VAR_OVERRIDE_ON_ZERO", "0")
# A busy machine needs more than the default of 30 seconds.
os.environ.setdefault("RAY_agent_register_timeout_ms", "120000")


@contextmanager
def connect() -> Iterator[None]:
    """Connect to the Ray cluster at `RAY_ADDRESS`, or run a local one, during the block.

    A local cluster listens on 127.0.0.1 and has `VSR_WORKERS` cores.

    Raises:
        VSRError: the cluster at `RAY_ADDRESS` cannot be joined, a local one does not start,
            `VSR_WORKERS` is not a number, or the cluster fails during the block.
    """
    address = os.environ.get("RAY_ADDRESS")
    preflight()
    # "local" always starts a new cluster, even if another one is running on this machine.
    local: dict[str, Any] = {}
    if not address:
        local = {
            "address": "local",
            "num_cpus": cores(),
            "include_dashboard": False,
            "labels": {gpus.LOCAL: "1", sharing.LABEL: str(sharing.count_places(cores()))},
        }
    workers_have_code = bool(local) or (FORK_SERVER in os.environ and not settings.SEND_CODE.get())
    code = {} if workers_have_code else {"runtime_env": _code()}
    with ExitStack() as stack:
        if local:
            stack.enter_context(on_loopback())
            stack.enter_context(forked_workers())
        _init(
            {
                "address": address,
                "logging_level": logging.ERROR,
                "log_to_driver": False,
                **local,
                **code,
            }
        )
        try:
            with _watch_services() if local else nullcontext():
                yield
        except RayError as error:
            reason = str(error).strip().partition("\n")[0]
            raise VSRError(
                f"the Ray cluster failed ({type(error).__name__}: {reason}): run the command again "
                "to resume; finished work is kept."
            ) from error
        finally:
            ray.shutdown()


def ensure_connection() -> AbstractContextManager[None]:
    """`connect`, unless this process is connected already."""
    return nullcontext() if ray.is_initialized() else connect()


def _code() -> dict[str, object]:
    """A Ray runtime environment that sends this project's packages to nodes that lack them.

    Ray uploads each version once.
    """
    packages = [str(CODE / name) for name in OUR_PACKAGES]
    # Ray matches these patterns from each package's folder.
    strays = [glob.escape("/" + "/".join(path.parts[1:])) for path in sent_files.strays()]
    return {"py_modules": packages, "excludes": ["__pycache__", *strays]}


@contextmanager
def _watch_services() -> Iterator[None]:
    """Interrupt the block if a service of the local cluster dies.

    Ray itself waits forever for a dead `raylet`, and exits without a message if `gcs_server` dies.

    Raises:
        VSRError: a service died; the other processes of the cluster are killed.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    processes = descendants(psutil.Process.name)
    services = {process: name for process, name in processes.items() if name in _SERVICES}
    dead: list[str] = []
    finished = threading.Event()

    def watch() -> None:
        while not finished.wait(1.0):
            dead.extend(name for process, name in services.items() if not _is_running(process))
            if dead:
                # Repeated until the block ends, since Ray may swallow the exception.
                os.kill(os.getpid(), signal.SIGUSR2)

    def end(number: int, frame: FrameType | None) -> None:
        if not finished.is_set():
            raise KeyboardInterrupt  # the only exception that ends Ray's waiting

    previous_handler = signal.signal(signal.SIGUSR2, end)
    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    try:
        yield
    except BaseException as error:
        finished.set()
        if not dead:
            raise
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        raise VSRError(
            f"Ray's process {dead[0]} died on this machine, killed by someone or because memory "
            "ran out: run the command again to resume; finished work is kept."
        ) from error
    finally:
        finished.set()
        watcher.join()
        signal.signal(signal.SIGUSR2, previous_handler)


def _is_running(process: psutil.Process) -> bool:
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def _init(options: dict[str, Any]) -> None:
    """Call `ray.init`, then restore the SIGTERM handler: Ray's would exit without cleaning up."""
    address = options["address"]
    if address == "local":
        tokens.provide_for_local_cluster()
    handler = signal.getsignal(signal.SIGTERM)
    try:
        # Ray puts the working directory first on the path of every worker, where the user's own
        # `models` would hide this project's.
        with chdir(CODE if Path.cwd() == CODE else sys.prefix), _shortcuts(address):
            ray.init(**options)
    except Exception as error:  # Ray raises plain `Exception`s
        if isinstance(error, OSError) and not isinstance(error, ConnectionError):
            raise  # `translate_errors` reports it with the file's name
        raise (
            _not_started(error) if address == "local" else _not_joined(address, error)
        ) from error
    finally:
        if threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGTERM, handler)


def _shortcuts(address: str) -> AbstractContextManager[None]:
    if address != "local" or not shortcuts.enabled("ray"):
        return nullcontext()
    from pipelines.runtime.shortcuts.local_ray import local_ray

    return local_ray()


def _not_started(error: Exception) -> VSRError:
    reason = str(error).strip().partition("\n")[0]
    return VSRError(
        f"Ray does not start ({reason}): check that there is free disk space in RAY_TMPDIR or /tmp "
        "and that the limits of open files and processes (`ulimit -n`, `ulimit -u`) are high "
        "enough, then run the command again to resume."
    )


def _not_joined(address: str, error: Exception) -> VSRError:
    return VSRError(
        f"cannot join the Ray cluster at RAY_ADDRESS={address} ({' '.join(str(error).split())}): "
        "check that it runs with the versions of Ray and Python of this environment, and that "
        "RAY_AUTH_MODE and the token here are those of its head node."
    )


def preflight() -> None:
    """Check that this machine can join the cluster at `RAY_ADDRESS`, if set.

    Ray would retry for minutes and then exit, or name another cause.

    Raises:
        VSRError: no server answers there, or this machine is not one of the cluster's nodes.
    """
    address = os.environ.get("RAY_ADDRESS", "")
    remedy = (
        "log in to a node and run the command there with RAY_ADDRESS=auto, or send a pipeline with "
        "`vsr submit`."
    )
    if "://" in address:
        raise VSRError(
            f"RAY_ADDRESS is {address}, but this command must run on a node of the cluster, not "
            f"through Ray Client or the dashboard: {remedy}"
        )
    host, _, port = address.rpartition(":")
    if not port.isdigit():  # `auto` and `local` have no port
        return
    try:
        socket.create_connection((host.strip("[]"), int(port)), timeout=5).close()
    except (OSError, OverflowError) as error:
        raise VSRError(
            f"no Ray cluster answers at RAY_ADDRESS={address} ({error}): start it, or unset "
            "RAY_ADDRESS to run on this machine."
        ) from error
    if address != settings.OWN_CLUSTER.get() and not _has_node_here(port):
        raise VSRError(
            f"this machine is not a node of the Ray cluster at RAY_ADDRESS={address}: {remedy}"
        )


def _has_node_here(port: str) -> bool:
    """Whether this machine runs a node of the Ray cluster whose head listens on `port`.

    It looks for the node's `raylet` process, as Ray itself does. Only the port is compared, because
    the head's host may have several names.
    """
    for process in psutil.process_iter(["name", "cmdline"]):
        if process.info["name"] != "raylet":
            continue
        for argument in process.info["cmdline"] or ():
            if argument.startswith("--gcs-address=") and argument.endswith(f":{port}"):
                return True
    return False


def gpu_share() -> float:
    """The fraction of a GPU for each pool worker that runs a network; 0 if it runs on the CPU.

    The fraction is `VSR_GPU_SHARE`, 1 by default. Waits for the first GPU if `VSR_GPUS` requests
    any. Requires a connection to Ray.

    Raises:
        VSRError: `VSR_GPU_SHARE` is not in (0, 1], or see `gpus.available`.
    """
    share = settings.GPU_SHARE.get()
    return share if gpus.available() else 0.0
