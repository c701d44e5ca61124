"""Starts a local Ray cluster with forked workers and without the services that go unused."""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from ray import _raylet
from ray._private import parameter, services

from pipelines.runtime.shortcuts.fork_server import ADDRESS, CLIENT
from pipelines.support.patching import replaced

_ports: Any = _raylet  # its stub lacks these names

UNUSED = (
    _ports.METRICS_AGENT_PORT_NAME,
    _ports.METRICS_EXPORT_PORT_NAME,
    _ports.DASHBOARD_AGENT_LISTEN_PORT_NAME,
)
"""Ray's names for the ports of the metrics agent, which is not started."""


@contextmanager
def local_ray() -> Iterator[None]:
    """Within the block, make `ray.init` skip the dashboard, metrics agent and monitors.

    If a fork server is running, the cluster's workers are forked from it.
    """
    # No port is chosen here: another process of Ray could take it before its owner binds it.
    settings: dict[str, Any] = {"include_log_monitor": False, "no_monitor": True}
    if ADDRESS in os.environ:
        settings["setup_worker_path"] = str(CLIENT)

    class Settings(parameter.RayParams):
        def __init__(self, *values: Any, **named: Any) -> None:
            super().__init__(*values, **{**named, **settings})

    start = partial(_start_raylet, services.start_raylet)
    with (
        replaced(parameter, "RayParams", Settings),
        replaced(services, "start_raylet", start),
        replaced(services, "start_api_server", _no_dashboard),
    ):
        yield


def _no_dashboard(*values: object, **named: object) -> tuple[str, None]:
    """Stand in for starting Ray's dashboard: return an empty address and no process.

    Ray starts a dashboard even without `include_dashboard`, only with fewer pages.
    """
    return "", None


def _start_raylet(start: Callable[..., object], *values: object, **named: object) -> object:
    """Start `raylet` with an idle process as its metrics agent, whose ports are marked unused."""
    arguments = inspect.signature(start).bind(*values, **named).arguments
    for name in UNUSED:
        _ports.persist_port(arguments["session_dir"], arguments["node_id"], name, -1)
    with replaced(
        services, "start_ray_process", partial(_with_idle_agent, services.start_ray_process)
    ):
        return start(*values, **named)


def _with_idle_agent(
    start: Callable[..., object], command: list[str], *values: object, **named: object
) -> object:
    """Start `raylet` with `cat` as the agent that it requires; `cat` idles until `raylet` ends."""
    option = "--dashboard_agent_command="
    with_cat = [f"{option}cat" if word.startswith(option) else word for word in command]
    return start(with_cat, *values, **named)
