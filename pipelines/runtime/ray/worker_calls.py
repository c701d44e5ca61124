"""Calls single functions on a worker's node, which has the GPUs and packages that networks need."""

from __future__ import annotations

import io
import logging
import sys
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout
from typing import Any

import ray
from ray.exceptions import RayTaskError
from ray.util.scheduling_strategies import In, NodeLabelSchedulingStrategy

from pipelines.runtime.ray import gpus
from pipelines.runtime.ray.driver import Driver
from pipelines.support.console import logs

log = logging.getLogger(__name__)


REMINDER_SECONDS = 60


def call[T](function: Callable[[], T], reserve: bool) -> T:
    """Call a function on a node that runs networks, and return its result.

    That is a node with a GPU if networks run on GPUs, else one with cores. The function's output is
    printed in this process, and its errors are raised here. Requires a connection to Ray.

    Args:
        function: must be picklable.
        reserve: whether to wait for a GPU of its own, if networks run on GPUs. Otherwise the call
            reserves nothing, so that it never waits behind a training. It then runs in this process
            if the driver's node is the only suitable one.
    """
    resource = "GPU" if gpus.available() else "CPU"
    driver = Driver.this()
    options: dict[str, Any] = {"num_gpus": 1, "num_cpus": 0}  # pools may hold all cores
    if not (reserve and resource == "GPU"):
        alive = [node for node in ray.nodes() if node["Alive"]]
        nodes = {node["NodeID"] for node in alive if node["Resources"].get(resource)}
        if nodes == {driver.node}:
            return function()
        options = {"num_cpus": 1}  # which makes an autoscaler add a node
        if nodes:
            others = NodeLabelSchedulingStrategy({"ray.io/node-id": In(*nodes - {driver.node})})
            options = {"num_cpus": 0, "scheduling_strategy": others}
    # A measurement of memory needs a process that has run no network before.
    task: Any = ray.remote(max_calls=int(reserve), **options)(_call_and_listen)
    result, output, messages = wait_for(
        task.remote(driver, function), f"the answer of a {resource} worker"
    )
    sys.stdout.write(output)
    sys.stderr.write(messages)
    return result


def wait_for[T](task: ray.ObjectRef[T], what: str) -> T:
    """Wait for a Ray task, and return its result or raise its error.

    Every minute, a line "waiting for <what>" is logged. `what` is a phrase such as "a free GPU".
    """
    while not ray.wait([task], timeout=REMINDER_SECONDS)[0]:
        log.info("waiting for %s; `ray status` shows what is in use", what)
    try:
        return ray.get(task)
    except RayTaskError as error:
        log.debug("the worker failed:\n%s", error)
        raise error.cause from error


def _call_and_listen[T](driver: Driver, function: Callable[[], T]) -> tuple[T, str, str]:
    driver.join()
    logs.configure()
    with redirect_stdout(io.StringIO()) as output, redirect_stderr(io.StringIO()) as messages:
        return function(), output.getvalue(), messages.getvalue()
