"""Serves MLflow's web interface for `vsr ui`, and finds the addresses of its comparisons."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException
from typing import IO

from pipelines.runtime import branches
from pipelines.runtime.tracking import links, rank_page, views
from pipelines.runtime.tracking.connection import uri
from pipelines.runtime.tracking.encoding import redact
from pipelines.support.errors import VSRError

_HOST = "127.0.0.1"

_HARMLESS = b"Presigned download is not supported"
"""MLflow logs this as an error whenever a page shows a local artifact, which it then serves."""


def addresses(server: str) -> dict[str, str]:
    """The full address of the ranking and of each view that has runs, by name.

    The one to open comes first. That is the ranking, and before the first report the view of the
    trainings.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    fragments = views.view_addresses(empty=False)
    branch = branches.current()
    if ranking := rank_page.address():
        fragments[rank_page.NAME] = ranking
    first = [rank_page.NAME, views.name_on(views.EVERYTHING, branch), views.EVERYTHING]
    last = [views.name_on(views.TRAININGS, branch), views.TRAININGS]
    others = [name for name in fragments if name not in (*first, *last)]
    names = [name for name in (*first, *others, *last) if name in fragments]
    return {name: f"{server}/{fragments[name]}" for name in names}


def list_of_experiments(server: str) -> str:
    """The address to open on `server` while it has no saved view."""
    return f"{server}/#/experiments?{links.MODEL_TRAINING}"


def remote_server() -> str | None:
    """The address of the server that stores the runs, without its login; None for a database."""
    store = uri()
    return redact(store).rstrip("/") if store.startswith("http") else None


def has_desktop() -> bool:
    """Whether a browser would open in a window in front of the user, and not in the terminal."""
    if sys.platform in ("darwin", "win32"):
        return "SSH_CONNECTION" not in os.environ
    return bool(os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY"))


@contextmanager
def serving(port: int) -> Iterator[tuple[str, subprocess.Popen[bytes]]]:
    """Run MLflow's server on this machine during the block, which starts once it answers.

    Yields:
        The server's address and its process.

    Raises:
        VSRError: the port is in use, or the server ends before it answers.
    """
    try:  # or the addresses would lead to whatever has the port, such as another workspace's runs
        socket.create_server((_HOST, port)).close()
    except OSError as error:
        raise VSRError(
            f"MLflow cannot listen on port {port} ({os.strerror(error.errno or 0)}): choose "
            "another one with `vsr ui --port`."
        ) from None
    command = [sys.executable, "-P", "-m", "mlflow", "ui"]
    command += ["--backend-store-uri", uri(), "--registry-store-uri", uri()]
    # Each worker imports MLflow again, and there is one reader.
    command += ["--host", _HOST, "--port", str(port), "--workers", "1"]
    # Uvicorn would print the bare address, which opens no comparison, and a line for each request.
    quiet = {"UVICORN_LOG_LEVEL": "warning", "UVICORN_ACCESS_LOG": "false"}
    quiet["PYTHONWARNINGS"] = "ignore"  # they are about MLflow's own code
    # In our session, Ctrl-C would reach uvicorn twice, directly and through MLflow. It then ends
    # with a traceback.
    with subprocess.Popen(
        command, env={**quiet, **os.environ}, stderr=subprocess.PIPE, start_new_session=True
    ) as process:
        messages = threading.Thread(target=_pass_on, args=(process.stderr,), daemon=True)
        messages.start()
        try:
            while not _answers(port):
                if process.poll() is not None:
                    raise VSRError("MLflow's server did not start: see its messages above.")
                time.sleep(0.2)
            yield f"http://{_HOST}:{port}", process
        finally:
            process.terminate()
            messages.join(timeout=30)


def _pass_on(messages: IO[bytes]) -> None:
    """Print the server's messages until it ends, except the harmless error."""
    for line in messages:
        if _HARMLESS not in line:
            print(line.decode(errors="replace"), end="", file=sys.stderr, flush=True)


def _answers(port: int) -> bool:
    """Whether the server is ready for a browser.

    It imports a module at its first query of GraphQL, and other requests fail meanwhile.
    """
    try:
        with closing(HTTPConnection(_HOST, port, timeout=60)) as connection:
            query = '{"query": "{__typename}"}'
            connection.request("POST", "/graphql", query, {"Content-Type": "application/json"})
            return connection.getresponse().status == 200
    except OSError, HTTPException:
        return False
