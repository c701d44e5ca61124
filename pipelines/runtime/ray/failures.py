"""Tells why a training's workers stopped, and whether another attempt can help."""

from __future__ import annotations

import re
from pathlib import Path

import ray
import ray.train.torch
from ray.train import TrainingFailedError, WorkerGroupError
from ray.util.placement_group import PlacementGroup, placement_group_table, remove_placement_group
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from pipelines.support.errors import VSRError, mistake
from pipelines.support.machine.memory import is_out_of_gpu_memory
from pipelines.training.batches.microbatches import BatchTooLarge

_MAX_FAILURES = 3
"""The number of failures without a new checkpoint after which a training is abandoned."""
_ERRORS_IN_CODE = (
    ArithmeticError,
    AssertionError,
    AttributeError,
    LookupError,
    NameError,
    TypeError,
    ValueError,
)
_OUTAGE = re.compile(r"connection (closed|reset)|timed out|broken pipe|nccl", re.IGNORECASE)
"""How Gloo and NCCL report a lost peer: they raise a plain `RuntimeError`."""


class MoreWorkersFit(Exception):
    """Raised after a checkpoint to stop a training, so that it resumes with `args[0]` workers."""


class TrialStop(Exception):
    """Raised after the first checkpoint of a trial, to show that the training resumes."""


def is_start_timeout(failure: Exception) -> bool:
    """Whether an attempt ended only because the cores or GPUs of its workers were not free."""
    cause = getattr(failure, "controller_failure", None)
    return type(cause).__name__ == "WorkerGroupStartupTimeoutError"  # Ray does not export it


def find_dead_nodes() -> None:
    """Ping every node, waiting up to a minute, so that Ray notices the dead ones.

    Ray may otherwise notice a dead node later than the failure of its workers.
    """
    nodes = [node["NodeID"] for node in ray.nodes() if node["Alive"]]
    if len(nodes) > 1:
        ask = ray.remote(num_cpus=0)(_answer)
        answers = [
            ask.options(
                scheduling_strategy=NodeAffinitySchedulingStrategy(node, soft=False)
            ).remote()
            for node in nodes
        ]
        ray.wait(answers, num_returns=len(answers), timeout=60)  # includes those that failed


def _answer() -> None:
    """Do nothing; a remote call of this function shows that its node is alive."""


def remove_reservations() -> None:
    """Remove this job's placement groups, which ends the workers of a dead Ray Train controller."""
    job = ray.get_runtime_context().get_job_id()
    for group, details in placement_group_table().items():
        # The id of a placement group ends with that of its job.
        if group.endswith(job) and details["state"] != "REMOVED":
            remove_placement_group(PlacementGroup(ray.PlacementGroupID(bytes.fromhex(group))))


def worker_error(error: TrainingFailedError) -> Exception:
    """Find out why a training's workers stopped, and return the exception to restart for.

    That is a worker's `BatchTooLarge`, `MoreWorkersFit` or `TrialStop`, if one was raised. Otherwise it
    is `error` itself, as after a lost worker. If a restart cannot help, an error is raised.

    Raises:
        VSRError: a worker raised one, the GPU ran out of memory outside a step, or the code has a
            bug that a retry would hit again.
    """
    failures = error.worker_failures.values() if isinstance(error, WorkerGroupError) else ()
    for failure in failures:
        if isinstance(failure, BatchTooLarge) and failure.samples > 1:
            return failure
        if isinstance(failure, VSRError):
            raise failure from None
        if is_out_of_gpu_memory(failure):
            raise VSRError(
                "the GPU ran out of memory while the training loaded, validated or saved its "
                "networks: end other programs on it, or use a larger GPU."
            ) from error
        if isinstance(failure, _ERRORS_IN_CODE):
            raise VSRError(
                f"the training met an error in the code: {mistake(failure, str(error))}."
            ) from error
    return next(
        (failure for failure in failures if isinstance(failure, MoreWorkersFit | TrialStop)), error
    )


def last_line(error: Exception) -> str:
    """The last line of an error's message, with a full stop; its type's name if it has none."""
    lines = [line.strip() for line in str(error).splitlines() if line.strip()]
    return lines[-1].rstrip(".") + "." if lines else type(error).__name__


class Failures:
    """Counts the failures of the training `name` since its file `checkpoint` last changed."""

    def __init__(self, name: str, checkpoint: Path) -> None:
        self._name = name
        self._checkpoint = checkpoint
        self._written: int | None = None
        self._reasons: list[str] = []

    def add(self, failure: Exception) -> None:
        """Record a failed attempt.

        Raises:
            VSRError: the workers raised the same error twice, or were lost too often.
        """
        written = self._checkpoint.stat().st_mtime_ns if self._checkpoint.is_file() else None
        if written != self._written:
            self._reasons.clear()
        self._written = written
        reason = last_line(failure)
        if reason in self._reasons and not _is_outage(failure):
            raise VSRError(
                f"the training {self._name} raised the same error twice, so another attempt would "
                f"not help: fix its cause, {reason}"
            ) from failure
        self._reasons.append(reason)
        if len(self._reasons) == _MAX_FAILURES:
            raise VSRError(
                f"the training {self._name} failed {_MAX_FAILURES} times without a new checkpoint, "
                f"the last time with: {reason} Run the command again to resume from the last "
                "checkpoint."
            ) from failure


def _is_outage(failure: Exception) -> bool:
    """Whether only processes or connections were lost, and no worker raised an error of its own."""
    raised = failure.worker_failures.values() if isinstance(failure, WorkerGroupError) else ()
    return all(
        isinstance(error, ConnectionError | TimeoutError)
        or type(error).__module__.startswith("ray.")
        or _OUTAGE.search(str(error))
        for error in raised
    )
