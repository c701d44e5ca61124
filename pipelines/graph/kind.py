"""The declaration of a kind of stage, from which dvc.yaml, keys, plans, trials and costs follow.

Paths, keys of params and commands are templates in DVC's syntax. `${key}` is the part of a stage's
name after `@`, and `${item.x}` is the value `x` of its entry.

In dvc.yaml, all stages of a kind have the same number of dependencies. An input or param that only
some of them have therefore gets a *slot*: a value of the entry that holds its whole path or key. A
stage that lacks it repeats another dependency there, which has no effect.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from fnmatch import fnmatchcase
from functools import cache
from types import MappingProxyType
from typing import Any, NamedTuple

from pipelines.graph.run import Run
from pipelines.graph.sizes import CorpusSize, StoreSize
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import Study
from pipelines.params import BaseTraining, OwnMetric, Params, Split
from pipelines.support import layout

_VALUE = re.compile(r"\$\{item\.(\w+)\}")


class Entry(NamedTuple):
    """One stage of a kind.

    Attributes:
        key: the part of its name after `@`.
        values: what cells.json records for it, and dvc.yaml reads as `item`.
        corpus, split: the clips that it works through; `split` is None for all of the corpus's. A
            trial gives it a few of these clips, and scales its time and bytes up to all of them.
    """

    key: str
    values: Mapping[str, Any] = MappingProxyType({})
    corpus: str | None = None
    split: Split | None = None


class Read(Enum):
    """What a stage reads of an input. Only a change of that gives its work a new key."""

    BYTES = auto()
    """All of it."""
    CLIPS = auto()
    """The clips of a store that `StageKind.splits` selects."""
    WEIGHTS = auto()
    """The tensors of a saved network, whatever its name and notes."""
    NETWORK = auto()
    """The tensors of a saved network, and the code and settings with which it restores."""
    PRIORS = auto()
    """The clips of all its priors, in the order of its option `--priors`."""
    REPEATS = auto()
    """Only which training clips repeat its test and validation clips. The key lacks those clips."""
    SCORE = auto()
    """Only whether this point of a search is the best. The key has the best one's values instead."""


@dataclass(frozen=True)
class Located:
    """A file or folder whose `path` is a template."""

    path: str

    def at(self, key: str = "", /, **item: object) -> str:
        """The path for the stage with this key and these values."""
        return fill(self.path, key, item)


def fill(template: str, key: str, item: Mapping[str, object]) -> str:
    """Replace `${key}` and each `${item.x}` in a template, as DVC does."""
    return _VALUE.sub(lambda found: str(item[found[1]]), template.replace("${key}", key))


@dataclass(frozen=True)
class Input(Located):
    """A file or folder that a stage depends on.

    Attributes:
        role: its name in a key, if that is neither its folder (for clips and weights) nor its path.
            Of several inputs in one folder, each has the role of the `item` value that names it.
        slot: the name of its slot, if it is optional. Inputs that exclude each other can share one.
        most: how many paths its slot holds. Above one, the entry gives a list.
        comment: for dvc.yaml.
    """

    read: Read = Read.BYTES
    role: str | None = None
    slot: str | None = None
    most: int = 1
    comment: str | None = None


def code(fingerprint: str, comment: str | None = None) -> Input:
    """The input that stands for some code, such as `networks/${item.method}`."""
    return Input(f"{layout.CODE}/{fingerprint}.json", comment=comment)


@dataclass(frozen=True)
class Output(Located):
    """A file or folder that a stage writes.

    Attributes:
        persists: DVC leaves it in place when the stage starts, and never takes it from its run cache.
        is_cached: DVC keeps it. Otherwise git does.
        comment: for dvc.yaml.
    """

    persists: bool = False
    is_cached: bool = True
    comment: str | None = None


@dataclass(frozen=True)
class Param:
    """A value of params.yaml or of a recipe file that a stage depends on, and how much of it counts.

    Attributes:
        key: its dotted key; None for the whole file.
        schema: its type. A value that the schema has as a default does not count.
        ignored: its keys that cannot change the result, or that only name inputs.
        reduce: returns the settings that count, given the value and the run.
        slot: as for an `Input`.
        comment: for dvc.yaml.
    """

    key: str | None
    file: str = "params.yaml"
    schema: Any = None
    ignored: tuple[str, ...] = ()
    reduce: Callable[[Any, Run], Mapping[str, Any]] | None = None
    slot: str | None = None
    comment: str | None = None

    def at(self, key: str = "", /, **item: object) -> str:
        """Its dotted key for the stage with this key and these values."""
        return fill(self.key or "", key, item)


def naming(key: str, slot: str | None = None) -> Param:
    """A param that only names or selects inputs. A key has their contents instead of the names."""
    return Param(key, reduce=lambda value, run: {}, slot=slot)


class Unit(Enum):
    """The smallest piece of a stage's work that is reused on its own."""

    WHOLE = auto()
    """All of its outputs."""
    CLIP = auto()
    """One clip, which depends only on the clips of the same name in the inputs."""
    FOOTAGE = auto()
    """One clip, which depends only on its own files in a corpus's footage."""
    TRAINING = auto()
    """A training. An interrupted one resumes from its checkpoint."""


class Splits(Enum):
    """The clips that a stage reads of its input stores."""

    CHOSEN = auto()
    """Those of the split that its test or its option `--split` names, or else all."""
    FIRST = auto()
    """The first of the chosen clips."""
    TRAINING = auto()
    """The training and validation clips. Test clips may draw curves, but never select weights."""


class Role(Enum):
    """What a stage does for the methods."""

    CHECKS = auto()
    """Finds errors in all of them. `vsr repro` runs it first."""
    CREATES = auto()
    """Makes the network of the method that its name begins with. `vsr repro METHOD` runs it."""
    TESTS = auto()
    """Tests the method that its name begins with. `vsr repro METHOD` runs it too."""


@dataclass(frozen=True, kw_only=True)
class UsersCode:
    """The code of a user that a stage runs, such as the metrics of `score` on one corpus.

    The stage then depends on a fingerprint `<module>@<name>`, which adds this to that of its module.

    Attributes:
        pieces: the entries of params.yaml whose `code` the stage runs.
        metrics: the user's metrics that it runs, by name. Each is renewed on its own.
        modules: our modules that call the user's code, if the module's fingerprint omits them.
        settings: the text of further values that count, and that DVC does not track for the stage.
        files: the paths of further files whose bytes count.
    """

    pieces: Sequence[object] = ()
    metrics: Mapping[str, OwnMetric] = field(default_factory=dict)
    modules: tuple[str, ...] = ()
    settings: str | None = None
    files: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class StageKind:
    """A kind of stage, such as `degrade`. Its stages are named `<name>@<key>`."""

    name: str
    position: float
    """Its place in dvc.yaml. Among the stages that are ready, `dvc repro` follows that order."""
    description: str
    module: str
    """The module below `stages` that does the work."""
    tool_module: str | None = None
    """The module that does it for another tool. Each entry then names its `module`."""
    arguments: str = ""
    """The options that every command has. The values that vary are the parts of the key, in order."""
    comment: str | None = None
    """A paragraph above it in dvc.yaml."""

    entries: Callable[[Study], Iterable[Entry]] | None = None
    """Lists its stages, which are written to cells.json. None for a single stage."""

    params: tuple[Param, ...] = ()
    may_be_generated: bool = False
    """Whether a comparison can generate its params. Its entries then say which file has them."""
    options: tuple[str, ...] = ()
    """The further options of its command that change its result. An entry has them in `options`."""
    selectors: tuple[str, ...] = ()
    """Like `options`, for those that only select inputs."""
    inputs: tuple[Input, ...] = ()
    """Its data, and the code that depends on its entry, such as a network's."""
    fingerprint: str | None = ""
    """The name of its own code's fingerprint, if that is not `module`; None if it has none."""
    users_code: Callable[[Params], Mapping[str, UsersCode]] | None = None
    """Returns the user's code in each of its fingerprints `<module>@<name>`, by that name."""
    leaves_out: Mapping[str, str] = field(default_factory=dict)
    """The modules that `module` imports but that stay out of its fingerprint, each with the reason."""
    writes_prose: bool = False
    """Whether its result is text, so that the wording in its code is a part of its fingerprint."""
    outputs: tuple[Output, ...] = ()

    unit: Unit = Unit.WHOLE
    splits: Splits = Splits.CHOSEN
    role: Role | None = None
    always_changed: str | None = None
    """Why DVC must run it every time, if so. `vsr repro` refreshes its outputs beforehand."""
    runs_alone: bool = False
    """Whether it measures time, so that `vsr repro` must run nothing beside it."""
    is_result: bool = False
    """Whether it writes weights, scores or the report, which `vsr submit` downloads."""

    schedules: Callable[[Params], Mapping[str, BaseTraining | None]] | None = None
    """Returns the schedule of each of its trainings by key; None for a stage that trains nothing."""
    needs: Callable[[Params, StageName], tuple[str, str]] | None = None
    """Returns the (section, entry) of params.yaml whose weights and code must be usable before a run
    with the stage starts."""
    stores: Callable[[Params, Entry, CorpusSize], Iterable[StoreSize]] | None = None
    """Estimates the clip stores that a stage writes, given the size of its entry's corpus."""

    def stage(self, *keys: str) -> str:
        """The name of one of its stages, such as `degrade@reds-bi_x4` for two keys."""
        return f"{self.name}@{'-'.join(keys)}" if any(keys) else self.name

    def list_entries(self, study: Study) -> Iterable[Entry]:
        """Its stages in a study."""
        return self.entries(study) if self.entries else [Entry("")]

    @property
    def own_code(self) -> Input | None:
        """The fingerprint of the code that it runs, if it has one."""
        if self.fingerprint is None:
            return None
        return code(f"stages/{self.fingerprint or self.module}")

    def item(self, entry: Entry) -> dict[str, Any]:
        """The values of an entry as dvc.yaml reads them, with every slot filled."""
        item = dict(entry.values)
        for param in self.params:
            if param.slot and not item[param.slot]:
                item[param.slot] = self.params[0].at(entry.key, **entry.values)
        for each in self.inputs:
            if each.slot and self.own_code:
                repeated = self.own_code.at(entry.key, **entry.values)
                given = entry.values[each.slot]
                if each.most > 1:
                    item[each.slot] = [*given, *[repeated] * (each.most - len(given))]
                else:
                    item[each.slot] = given or repeated
        return item

    def input_at(self, path: str, run: Run) -> Input:
        """The declaration of a run's input. All bytes count of one that is not declared."""
        fitting = _closest(path, self.inputs, lambda each: each.path)
        is_point = path in run.points
        fitting = [each for each in fitting if (each.read is Read.SCORE) == is_point]
        if len(fitting) > 1 and fitting[0].role:
            (entry,) = run.values_of("params.yaml").values()
            fitting = [each for each in fitting if path.endswith(f"/{entry[each.role]}")]
        return fitting[0] if fitting else Input(path)

    def writes(self, folder: str) -> bool:
        """Whether an output is a folder such as `data/hr`, or lies in it. `*` stands for any text."""
        return any(fnmatchcase(f"{output.path}/", f"{folder}/*") for output in self.outputs)

    def param_at(self, key: str) -> Param:
        """The declaration of a dotted key of params.yaml. All counts of one that is not declared."""
        of_file = [param for param in self.params if param.file == "params.yaml"]
        fitting = _closest(key, of_file, lambda param: param.key or "")
        return fitting[0] if fitting else Param(key)


def _closest[T](text: str, declared: Iterable[T], template: Callable[[T], str]) -> list[T]:
    """Those of the `declared` whose template can give `text`, and has the most fixed characters."""
    by_length: dict[int, list[T]] = {}
    for each in declared:
        pattern, length = _pattern(template(each))
        if pattern.fullmatch(text):
            by_length.setdefault(length, []).append(each)
    return by_length[max(by_length)] if by_length else []


@cache
def _pattern(template: str) -> tuple[re.Pattern[str], int]:
    """A pattern for all that a template can give, and the number of its fixed characters."""
    fixed = re.split(r"\$\{.*?\}", template)
    return re.compile(".+".join(map(re.escape, fixed))), sum(map(len, fixed))
