"""Starts Ray workers and stages quickly, by forking a process that has imported the libraries.

Run as a program, this file is the server: it imports `WORKER_MODULES`, then forks a child for each
request, which becomes the requested program. `fork_client.py` sends the requests, in place of Ray's
script for workers and of `python -m MODULE`. This main server imports no module of this project.
It forks two kinds of further servers on demand:

- Ray reads settings and the job's id from the environment at import. So each job has a server that
  has imported Ray, and forks the job's workers.
- Each workspace has a server that has run `warm_up.py` there, and forks its stages and their
  DVC. It ends when a module that it has imported is edited, so each stage runs the current code.
"""

from __future__ import annotations

import atexit
import gc
import glob
import importlib
import json
import os
import runpy
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import warnings
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NoReturn

ADDRESS = "VSR_FORK_SERVER"
"""Environment variable with the path of the server's socket."""

_SAFE_PATH = "FORKED_WITH_SAFE_PATH"
"""Carries Python's option `-P` to a forked module, which removes the variable.

`PYTHONSAFEPATH` would reach the scripts that it starts, and hide their neighbours from them.
"""

CLIENT = Path(__file__).with_name("fork_client.py")

WORKER_MODULES = (
    "torch",
    "cv2",
    "pandas",
    "pyarrow.parquet",
    "pyarrow.compute",
    "pyarrow.pandas_compat",
    "ffmpeg",
    "safetensors.torch",
    "av",
    "rich.progress",
    "requests",
    "jsonschema",
    "yaml",
    "pydantic.v1",
    "pydantic.main",
    "llvmlite.ir",
    "PIL.Image",
)
"""Modules that workers and Ray need, that are slow to import, and that start no thread."""

STAGE_MODULES = (
    "mlflow.store.tracking.sqlalchemy_store",
    "dvc.cli.parser",
    "dvc.dvcfile",
    "dvc.parsing",
    "dvc.repo.datasets",
    "dvc.repo.fetch",
    "dvc.repo.reproduce",
    "dvc.repo.experiments",
    "dvc.repo.metrics",
    "dvc.repo.params",
    "dvc.repo.plots",
    "dvc.repo.stage",
    "dvc.stage.cache",
    "dvc_render",
    "ruamel.yaml",
    "scmrepo.git.backend.dulwich",
    "sqlalchemy.dialects.sqlite",
    "pyparsing",
    "scmrepo.git",
    "scipy.special",
    "tabulate",
    "llvmlite.binding",
    "aiohttp.web",
)
"""Slow modules that stages and DVC need, preloaded at the latest when the first stage starts."""

TRAINING_MODULES = ("torch._dynamo",)
"""Slow modules that optimisers and the counting of operations need."""

OCCASIONAL_MODULES = (
    *TRAINING_MODULES,
    "torchvision",
    "onnx",
    "diffusers.models.autoencoders.autoencoder_kl",
    "diffusers.models.unets.unet_2d_condition",
)
"""Slow modules that only some studies need. They are preloaded once a stage has imported them."""

JOB_IDLE_SECONDS = 60.0
"""Time without requests after which the server of a job or of a workspace ends."""

_WORKSPACE = "-in-"
"""Begins the names that `fork_client.py` gives to the servers of workspaces."""

_ALWAYS_RUN = "*stages.preflight.code*|*stages.preflight.source*"
"""A shell pattern for the commands of the stages that need none of these modules."""

_FORWARDED = ("SIGINT", "SIGTERM", "SIGHUP")
"""Signals that a client forwards to its program."""


@contextmanager
def forked_workers(on_demand: bool = False) -> Iterator[None]:
    """Run a fork server during the block, for the workers of a cluster that is started in it.

    A server that is already running is reused. Does nothing if the shortcuts are off, or outside
    Linux, where some libraries do not survive a fork.

    With `on_demand`, the server imports nothing before its first request, and `forked_python` forks
    only this project's stages. It then does not fork the stages `code` and `source` either. These
    run even when nothing is stale, and need none of the slow imports.
    """
    from pipelines.runtime import shortcuts

    if sys.platform != "linux" or ADDRESS in os.environ or not shortcuts.enabled("ray"):
        yield
        return
    folder = tempfile.mkdtemp(prefix="vsr-", dir="/tmp")
    address = os.path.join(folder, "fork")  # a socket's path must be short
    server = _start(address, on_demand)
    python = Path(folder, "python")
    client = shlex.join([sys.executable, "-IS", str(CLIENT)])
    plain = shlex.quote(sys.executable)
    safe = f'test "$1 $2" = "-P -m" && shift && export {_SAFE_PATH}=1'
    forked = f'case "$*" in {_ALWAYS_RUN}) false;; *"-m stages."*) ;; *) false;; esac'
    choice = f'{forked} || exec {plain} "$@"\n' if on_demand else ""
    python.write_text(
        f'#!/bin/sh\n{choice}{safe}\ntest "$1" = -m && exec {client} "$@"\nexec {plain} "$@"\n'
    )
    python.chmod(0o700)
    os.environ[ADDRESS] = address
    try:
        yield
    finally:
        del os.environ[ADDRESS]
        server.terminate()  # it may still be importing modules
        server.communicate()
        shutil.rmtree(folder, ignore_errors=True)


def forked_python() -> Path | None:
    """The path of a `python` wrapper that runs `-m MODULE` on the fork server; None without one."""
    address = os.environ.get(ADDRESS)
    return Path(address).with_name("python") if address else None


def fork_stages() -> None:
    """Make the `dvc repro` of this process fork its stages, by putting `forked_python` on PATH.

    Does nothing if the stages would run in another environment's Python, or on a cluster.
    """
    ours = os.path.dirname(shutil.which("python") or "") == os.path.dirname(sys.executable)
    if not ours or ADDRESS in os.environ or os.environ.get("RAY_ADDRESS"):
        return
    server = ExitStack()
    atexit.register(server.close)
    server.enter_context(forked_workers(on_demand=True))
    if python := forked_python():
        os.environ["PATH"] = f"{python.parent}{os.pathsep}{os.environ['PATH']}"


def preload(modules: Iterable[str]) -> None:
    """Ask the fork server, if there is one, to import modules for all its future children."""
    with socket.socket(socket.AF_UNIX) as server, suppress(KeyError, OSError):
        server.connect(os.environ[ADDRESS])
        server.sendall(json.dumps({"modules": [*modules]}).encode())


def _start(address: str, on_demand: bool) -> subprocess.Popen[bytes]:
    from pipelines.support.machine.cpu import ENVIRONMENT

    with _listen(address) as listener:
        # One thread, as Ray sets it: this fixes the order of summation.
        environment = {**ENVIRONMENT, **os.environ, "OMP_NUM_THREADS": "1"}
        environment.setdefault("HF_HUB_DISABLE_TELEMETRY", "1")  # diffusers reads it at import
        command = [sys.executable, "-P", __file__, address, str(listener.fileno())]
        return subprocess.Popen(
            command + ["on_demand"] * on_demand,
            stdin=subprocess.PIPE,
            pass_fds=[listener.fileno()],
            env=environment,
            start_new_session=True,
        )


def serve(
    address: str,
    listener: socket.socket,
    modules: Iterable[str] = WORKER_MODULES,
    idle: float | None = None,
    is_outdated: Callable[[], bool] = lambda: False,
) -> None:
    """Fork a child for each request. Returns only in a child, which then runs the program.

    The server exits after `idle` seconds without a request, or when its standard input is closed,
    which happens however the parent process ends. It also exits if it `is_outdated` at a request,
    whose client then starts its program in the usual way.
    """
    _preload(modules)
    while True:
        ready, _, _ = select.select([listener, sys.stdin], [], [], idle)
        if sys.stdin in ready:
            shutil.rmtree(os.path.dirname(address), ignore_errors=True)
            os._exit(0)  # the interpreter's teardown would take a second
        if not ready:
            Path(address).unlink(missing_ok=True)
            if not select.select([listener], [], [], 0)[0]:  # no client connected before the unlink
                os._exit(0)
        if is_outdated():
            Path(address).unlink(missing_ok=True)
            os._exit(0)
        connection, _ = listener.accept()
        request, files = _receive(connection)
        program = json.loads(request or "null")
        if program and "modules" in program:
            _share(address, program["modules"])
        elif program and "server" in program:
            if serve_in_child := _fork_server(address, program):
                listener.close()
                connection.close()
                return serve_in_child()
        elif program:
            if program["arguments"][0] == "-m":
                _preload_for_stages()
            if os.fork() == 0:
                break
        connection.close()
        for file in files:
            os.close(file)
    listener.close()
    # The inherited finalizers are the server's to run.
    weakref.finalize._registry.clear()  # type: ignore[attr-defined]
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    if program["arguments"][0] == "-m":
        _supervise(connection, files)
    connection.close()
    os.setpgid(0, 0)  # Ray kills the process group of a worker that has ended
    for number, file in enumerate(files):
        os.dup2(file, number)
        os.close(file)
    os.chdir(program["folder"])
    os.environ.clear()
    os.environ.update(program["environment"])
    if "ray" in sys.modules:
        # Reread Ray's settings from this environment, not that of the job's first worker.
        sys.modules["ray"]._raylet.Config.initialize("")
    sys.argv = program["arguments"]


def _share(address: str, modules: list[str]) -> None:
    """Import modules for all later programs. Workspaces get new servers, which inherit them."""
    if not sys.modules.keys() >= set(modules):
        for name in glob.glob(f"{glob.escape(address)}{_WORKSPACE}*"):
            Path(name).unlink(missing_ok=True)
        _preload(modules)


def _fork_server(address: str, request: dict[str, Any]) -> Callable[[], None] | None:
    """Fork the server of a job or workspace. Returns its main function in it, and None here."""
    is_workspace = request["server"].startswith(_WORKSPACE)
    if is_workspace:
        _preload_for_stages()
    address += request["server"]
    if _is_listening(address):  # another client was first
        return None
    Path(address).unlink(missing_ok=True)  # a killed server leaves it
    listener = _listen(address)
    if os.fork():
        listener.close()
        return None
    os.environ.clear()
    os.environ.update(request["environment"])
    if is_workspace:
        return partial(_serve_workspace, address, listener, request["folder"])
    return partial(_serve_job, address, listener)


def _serve_workspace(address: str, listener: socket.socket, folder: str) -> None:
    """Warm up in a workspace, then fork its stages; see `serve`."""
    os.chdir(folder)
    began = time.time() - 0.1  # the clock of the files' times lags a little
    search_path = sys.path.copy()
    sys.path[:0] = [] if _is_safe_path() else [folder]
    gc.disable()
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # see `_preload`
    with _noting_defaults() as defaults:
        try:
            from pipelines.runtime.shortcuts import warm_up
        except Exception:  # its clients start in the usual way, and report the error
            Path(address).unlink(missing_ok=True)
            os._exit(0)
        with suppress(Exception):  # the stage meets the same error, and reports it
            warm_up.prepare()
    sys.path[:] = search_path
    serve(address, listener, [], JOB_IDLE_SECONDS, warm_up.watch_edits(began))
    os.environ.update(defaults | os.environ)


@contextmanager
def _noting_defaults() -> Iterator[dict[str, str]]:
    """Collect the defaults that imports give to environment variables, also to those that are set.

    A forked stage gets its client's environment, and does not run those imports again.
    """
    defaults: dict[str, str] = {}
    set_default = os.environ.setdefault

    def note(name: str, value: str) -> str:
        defaults.setdefault(name, value)
        return set_default(name, value)

    vars(os.environ)["setdefault"] = note
    try:
        yield defaults
    finally:
        del vars(os.environ)["setdefault"]


def _is_safe_path() -> bool:
    """Whether the requested program must not import from its working directory."""
    return bool(os.environ.get(_SAFE_PATH) or os.environ.get("PYTHONSAFEPATH"))


def _serve_job(address: str, listener: socket.socket) -> None:
    """Import Ray with a job's environment, then fork that job's workers; see `serve`."""
    # Ray Train has several processes besides its workers.
    training = any(name.startswith("RAY_TRAIN_") for name in os.environ)
    with _without_random_ids():
        _preload(["ray.train.torch" if training else "ray", "ray.dag"])  # Ray's exit needs `dag`
    serve(address, listener, [], JOB_IDLE_SECONDS)


@contextmanager
def _without_random_ids() -> Iterator[None]:
    """Keep Ray's random id generator uninitialised while modules with actor classes are imported.

    Otherwise all workers would inherit its state and draw the same ids, and Ray kills a worker that
    creates an object with an id already in use.
    """
    from ray import actor

    ids = actor.ActorClassID
    vars(actor)["ActorClassID"] = SimpleNamespace(from_random=lambda: ids(os.urandom(ids.size())))
    try:
        yield
    finally:
        vars(actor)["ActorClassID"] = ids


def _listen(address: str) -> socket.socket:
    """Open a listening Unix socket, at which requests queue until a server accepts them."""
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(address)
    listener.listen(1024)
    return listener


def _is_listening(address: str) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(address) == 0


def _preload_for_stages() -> None:
    if STAGE_MODULES[0] not in sys.modules:
        _preload(STAGE_MODULES)


def _preload(modules: Iterable[str]) -> None:
    """Import modules in this server process, so that all future children inherit them."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # some imports start a program and wait for it
    gc.disable()  # imports leave little garbage
    for name in modules:
        with suppress(ImportError):
            importlib.import_module(name)
    if orm := sys.modules.get("sqlalchemy.orm"):
        # Map MLflow's tables once, not at every stage's first query. The warnings concern MLflow.
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            orm.configure_mappers()
    gc.freeze()  # otherwise garbage collection would copy the memory into every child
    gc.enable()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # children that end from now on leave no zombies
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:  # reap those that ended during the imports
            pass


def _supervise(client: socket.socket, files: list[int]) -> None:
    """Fork again and return in the child, while the parent stays behind to supervise it.

    The parent sends the child's process id and exit status to the client, and kills the child if
    the client ends first. The system kills the child if the parent ends. The child returns with
    the forwarded signals blocked, until `_run` starts its program.
    """
    import ctypes  # by now imported with torch

    # Python drops an interruption in the handlers with which libraries renew their locks after a
    # fork, and leaves that handler unfinished.
    _mask_signals(signal.SIG_BLOCK)
    program = os.fork()
    if program == 0:
        ctypes.CDLL(None).prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG
        return
    # Here they stay blocked: Ray and Slurm stop a job with a signal to each of its processes, and
    # the child must get the time to clean up.
    for file in files:
        os.close(file)
    null = os.open(os.devnull, os.O_RDWR)
    for number in range(3):
        os.dup2(null, number)
    with suppress(PermissionError):  # the child has already done so
        os.setpgid(program, program)
    client.sendall(b"%d\n" % program)
    ended = _ending_of(program)
    poll = select.poll()
    poll.register(ended, select.POLLIN)
    poll.register(client, 0)  # reports that it hung up
    if ended not in dict(poll.poll()):
        os.killpg(program, signal.SIGKILL)
    _, status = os.waitpid(program, 0)
    with suppress(OSError):
        client.sendall(b"%d\n" % os.waitstatus_to_exitcode(status))
    os._exit(0)


def _mask_signals(how: int) -> None:
    signal.pthread_sigmask(how, [signal.Signals[name] for name in _FORWARDED])


def _ending_of(child: int) -> int:
    """Return a file descriptor that becomes readable when the process `child` has ended.

    This replaces `os.pidfd_open`, which some builds of Python, such as conda's, lack.
    """
    ended, writer = os.pipe()

    def wait() -> None:
        os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
        os.write(writer, b".")

    threading.Thread(target=wait, daemon=True).start()
    return ended


def _receive(connection: socket.socket) -> tuple[bytes, list[int]]:
    """Read a request, and the file descriptors of the client's standard input, output and error."""
    request, files, _, _ = socket.recv_fds(connection, 2**16, 3)
    while more := connection.recv(2**16):
        request += more
    return request, files


def _run() -> None:
    """Run the module or script that `sys.argv` names, as `__main__`."""
    if sys.argv[0] == "-m":
        _mask_signals(signal.SIG_UNBLOCK)
        sys.path[:0] = [] if _is_safe_path() else [os.getcwd()]
        os.environ.pop(_SAFE_PATH, None)
        name = sys.argv.pop(1)
        with suppress(OSError):  # /proc can be read-only
            Path("/proc/self/comm").write_text(name.rpartition(".")[2])  # for `ps` and `top`
        runpy.run_module(name, run_name="__main__", alter_sys=True)
    else:
        runpy.run_path(sys.argv[0], run_name="__main__")


def _exit(code: object) -> NoReturn:
    """Exit like `sys.exit(code)`, but skip the interpreter's teardown.

    The teardown takes half a second, because it copies memory shared with the server.
    """
    if code is not None and not isinstance(code, int):
        print(code, file=sys.stderr)
        code = 1
    # A second Ctrl-C would end Ray's shutdown with a traceback.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    threading._shutdown()  # type: ignore[attr-defined]
    atexit._run_exitfuncs()
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError, ValueError):
            stream.flush()
    os._exit(int(code or 0) & 0xFF)


if __name__ == "__main__":
    # The background thread of pyarrow's allocator causes this warning, although jemalloc
    # prepares for forks.
    warnings.filterwarnings(
        "ignore", "This process .* is multi-threaded", DeprecationWarning, "__main__"
    )
    try:
        requests = socket.socket(fileno=int(sys.argv[2]))
        needed = not sys.argv[3:] or requests in select.select([requests, sys.stdin], [], [])[0]
        serve(sys.argv[1], requests, WORKER_MODULES if needed else ())
    except KeyboardInterrupt:
        os._exit(128 + signal.SIGINT)
    try:
        _run()
    except SystemExit as ended:
        _exit(ended.code)
    except KeyboardInterrupt:
        if sys.excepthook is not sys.__excepthook__:  # the program reports it
            raise
        _exit(128 + signal.SIGINT)
    _exit(0)
