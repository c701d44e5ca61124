"""Requests a process from `fork_server.py`, replacing Ray's worker script or `python -m MODULE`.

It runs for every worker and every stage, so it imports very little. If no server answers, it starts
the process in the usual, slower way.
"""

import sys

if __name__ == "__main__":
    # Ctrl-C ends this process without a traceback, also during the next imports.
    sys.excepthook = lambda kind, *error: (
        None if kind is KeyboardInterrupt else sys.__excepthook__(kind, *error)
    )

import contextlib
import io
import json
import os
import signal
import socket

CONTEXT = "--serialized-runtime-env-context"
"""Ray's command-line option that carries a worker's runtime environment."""

_PR_SET_PDEATHSIG = 1
"""Option of Linux's `prctl`: the signal that this process gets when its parent dies."""


def request_process(arguments: list[str]) -> socket.socket | None:
    """Ask the fork server to run `arguments` with this process's environment and streams.

    Returns the connection, or None if no server answers.
    """
    request = json.dumps(
        {"arguments": arguments, "environment": dict(os.environ), "folder": os.getcwd()}
    ).encode()
    try:
        server = connect(os.environ["VSR_FORK_SERVER"], server_for(arguments))
        server.sendall(request[socket.send_fds(server, [request], [0, 1, 2]) :])
        server.shutdown(socket.SHUT_WR)
    except KeyError, OSError:
        return None
    return server


def server_for(arguments: list[str]) -> str:
    """Name the server of a workspace or of a worker's Ray job; empty for the main one."""
    if arguments[:1] != ["-m"]:
        job = os.environ.get("RAY_JOB_ID", "")  # it is unique only within one cluster
        return job and f"{job}-{os.environ.get('RAY_RAYLET_PID', '')}"
    # Another DVC pipeline has no recipes, and nothing to warm up for.
    ours = ("stages.", "pipelines.runtime.") if os.path.isdir("recipes") else "stages."
    if len(arguments) < 2 or not arguments[1].startswith(ours):
        return ""
    import hashlib

    # These decide where the project's modules are imported from.
    place = os.getcwd(), *map(os.environ.get, ("FORKED_WITH_SAFE_PATH", "PYTHONSAFEPATH"))
    return "-in-" + hashlib.blake2b(ascii(place).encode(), digest_size=8).hexdigest()


def connect(address: str, name: str) -> socket.socket:
    """Connect to the fork server of a name that `server_for` gives.

    If that is not running, the main server is asked to start it.
    """
    server = socket.socket(socket.AF_UNIX)
    try:
        server.connect(address + name)
    except OSError:
        if not name:
            raise
        request = {"server": name, "environment": dict(os.environ), "folder": os.getcwd()}
        with connect(address, "") as main_server:
            main_server.sendall(json.dumps(request).encode())
            main_server.shutdown(socket.SHUT_WR)
            main_server.recv(1)  # until it is closed
        server.connect(address + name)
    return server


def worker() -> None:
    """Start a Ray worker, given the arguments of Ray's `setup_worker.py`."""
    plain = [
        argument for argument in sys.argv[1:] if not argument.startswith(("--language", CONTEXT))
    ]
    if not set_variables() or not request_process(plain):
        import ray

        script = os.path.join(
            os.path.dirname(ray.__file__), "_private", "workers", "setup_worker.py"
        )
        os.execv(sys.executable, [sys.executable, script, *sys.argv[1:]])


def set_variables() -> bool:
    """Set the environment variables of the worker's Ray runtime environment.

    All processes of Ray Train have such variables.

    Returns:
        True if that sufficed. False, with nothing set, if the runtime environment needs more, which
        only Ray's own script can set up.
    """
    context: dict = next(
        (json.loads(word.partition("=")[2]) for word in sys.argv[1:] if word.startswith(CONTEXT)),
        {},
    )
    variables = {
        name: os.path.expandvars(value)
        for name, value in (context.pop("env_vars", None) or {}).items()
    }
    other_python = context.pop("py_executable", sys.executable) != sys.executable
    if other_python or any(context.values()) or any("${" in value for value in variables.values()):
        return False
    os.environ.update(variables)
    return True


def module() -> None:
    """Run `python -m MODULE …` on the fork server, forward signals, and exit with its status."""
    forwarded = [
        number
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
        if signal.getsignal(number) != signal.SIG_IGN
    ]
    # Block the signals until the process that they are forwarded to exists.
    signal.pthread_sigmask(signal.SIG_BLOCK, forwarded)
    import ctypes  # takes longer than all other imports, and workers do not need it

    # No stage may outlive a killed `vsr repro`.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGINT)
    server = request_process(sys.argv[1:])
    replies = server.makefile() if server else None
    process = _read_line(replies)
    if not process:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, forwarded)
        options = ["-P"] if os.environ.pop("FORKED_WITH_SAFE_PATH", None) else []
        os.execv(sys.executable, [sys.executable, *options, *sys.argv[1:]])
    for number in forwarded:
        signal.signal(number, lambda number, frame: _signal(int(process), number))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, forwarded)
    code = int(_read_line(replies) or 1)
    if code < 0:
        if -code != signal.SIGKILL:
            signal.signal(-code, signal.SIG_DFL)
        os.kill(os.getpid(), -code)
    sys.exit(code)


def _read_line(replies: io.TextIOWrapper | None) -> str:
    """The next line of the server, empty if the server has ended."""
    try:
        return replies.readline() if replies else ""
    except OSError:
        return ""


def _signal(group: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError):  # the process may have just ended
        os.killpg(group, number)


if __name__ == "__main__":
    module() if sys.argv[1:2] == ["-m"] else worker()
