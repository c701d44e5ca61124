"""Has networks counted in other processes, and keeps the counts in the user's cache.

Counting imports PyTorch, may run a user's code, and takes seconds for each network. A count is
reused by all workspaces for as long as its settings and its code stay the same.
"""

from __future__ import annotations

import json
import logging
import os
import pickle
import subprocess
import sys
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import cache
from importlib import metadata
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from pydantic import BaseModel

from pipelines.params import BaseTraining, Training
from pipelines.runtime.dependencies import fingerprints
from pipelines.support import checkout, settings
from pipelines.support.console.notes import counted
from pipelines.support.disk import atomic, digests, downloads
from pipelines.support.machine.cpu import usable_cores

log = logging.getLogger(__name__)

QUESTIONS = "questions.pickle"
"""The file from which the processes read the questions, by their keys."""

_MOST_PROCESSES = 4
_QUESTIONS_PER_PROCESS = 6  # fewer do not pay for its imports

_WITHOUT_COST = {
    *("iterations", "batch", "precision", "seed", "samples_after", "rate", "final_rate", "warmup"),
    *("periods", "schedule", "validate_every", "validate_on", "validate_by", "patience", "keep"),
    *("optimiser", "clip_gradients", "groups"),
}
"""The keys of a recipe that do not change the counts of one sample; see `_effective` on `groups`."""


class Uncountable(BaseModel):
    """The `reason` why a question has no answer, as a clause."""

    reason: str


@dataclass(frozen=True)
class Question:
    """A call of a `function` of `training/costs/counts.py`, for a `network` with its `options`.

    `arguments` are the further ones by name, and `returns` is the type of its result.
    """

    function: str
    returns: type[BaseModel]
    network: str
    options: Mapping[str, object]
    arguments: Mapping[str, object]


def keys(root: Path, questions: Iterable[Question]) -> list[str]:
    """For each question, a digest of all settings and code that its answer depends on."""
    fingerprints.recall(root)
    versions = [metadata.version(name) for name in ("torch", "torchvision", "diffusers")]

    @cache
    def code_of(network: str) -> object:
        with suppress(FileNotFoundError):  # the count then says that there is no such network
            return fingerprints.of(fingerprints.NETWORKS / f"{network}.json", root)
        return None

    found = []
    for question in questions:
        call = question.function, question.network, question.options, question.arguments
        code = versions, _counting_code(), code_of(question.network)
        found.append(digests.of_text(json.dumps([call, code], default=_effective, sort_keys=True)))
    return found


def _effective(value: BaseModel) -> dict[str, Any]:
    """The settings of an argument that can change a count."""
    if not isinstance(value, BaseTraining):
        return value.model_dump(mode="json")
    effective = value.model_dump(mode="json", exclude=_WITHOUT_COST)
    if isinstance(value, Training):  # a group counts only by whether the last step trains it
        effective["groups"] = {
            group.prefix: bool(group.rate) and group.frozen < value.iterations
            for group in value.groups
        }
    return effective


@cache
def _counting_code() -> list[str]:
    """The checksums of the files that run a network while it is counted."""
    folders = [checkout.CODE / "pipelines" / name for name in ("training", "restoring")]
    return [digests.sha256(file) for folder in folders for file in sorted(folder.rglob("*.py"))]


def answers(root: Path, questions: Mapping[str, Question]) -> dict[str, BaseModel]:
    """Answer questions, given by their `keys`. An answer is of the type asked for, or `Uncountable`."""
    kept = downloads.cache() / "counts"
    found: dict[str, BaseModel] = {}
    for key, question in questions.items():
        with suppress(OSError, ValueError):  # it is new, or its file is damaged
            found[key] = question.returns.model_validate_json((kept / f"{key}.json").read_bytes())
    new = {key: question for key, question in questions.items() if key not in found}
    if not new:
        return found
    networks = {question.network for question in new.values()}
    log.info("Counting the operations of %s, once.", counted(len(networks), "network"))
    with TemporaryDirectory() as name:
        folder = Path(name)
        try:
            _count(root, new, folder)
        finally:  # also after Ctrl-C
            _keep(folder, kept)
        return found | {key: _read(folder, key, question) for key, question in new.items()}


def _count(root: Path, questions: Mapping[str, Question], folder: Path) -> None:
    """Run the processes that write their answers into `folder`, and wait for them."""
    (folder / QUESTIONS).write_bytes(pickle.dumps(dict(questions)))
    worthwhile = -(-len(questions) // _QUESTIONS_PER_PROCESS)
    _, *flags = checkout.python(root).split()
    command = [sys.executable, *flags, f"{__package__}.answering", str(folder)]
    environment = os.environ | {settings.OFFLINE.name: "1", "OMP_NUM_THREADS": "1"}
    with ExitStack() as stack:
        processes = []
        for _ in range(min(worthwhile, _MOST_PROCESSES, usable_cores())):
            process = subprocess.Popen(
                command,
                cwd=root,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=None if settings.DEBUG.get() else subprocess.DEVNULL,
            )
            processes.append(stack.enter_context(process))
            stack.callback(process.kill)
        for process in processes:
            process.wait()


def _keep(folder: Path, kept: Path) -> None:
    """Copy the finished counts into the cache, unless that is read-only."""
    with suppress(OSError):
        kept.mkdir(parents=True, exist_ok=True)
        for file in folder.glob("*.json"):
            atomic.write(kept / file.name, file.read_bytes(), durable=False)


def _read(folder: Path, key: str, question: Question) -> BaseModel:
    answer, failure = folder / f"{key}.json", folder / f"{key}.txt"
    if answer.is_file():
        return question.returns.model_validate_json(answer.read_bytes())
    if failure.is_file():
        return Uncountable(reason=failure.read_text(encoding="utf-8"))
    return Uncountable(reason="the process that counts it has failed; VSR_DEBUG=1 shows why")
