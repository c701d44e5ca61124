"""Summarises the stages that `vsr repro` will run, and estimates their time from earlier runs."""

from __future__ import annotations

import json
import statistics
from collections import Counter
from collections.abc import Iterable, Mapping, Set
from graphlib import TopologicalSorter
from pathlib import Path
from types import MappingProxyType

from pipelines.graph.kind import Role
from pipelines.graph.registry import creates_by_training, kind_of
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc.stage_graph import Graph
from pipelines.support.console.progress import format_duration
from pipelines.support.disk.atomic import write


def kind(stage: str) -> str:
    """The kind of a stage, e.g. `restore` for `restore@bicubic-parallax-bi_x4`."""
    return StageName(stage).kind


def keys(stage: str) -> list[str]:
    """The parts of a stage's name after `@`, e.g. method, corpus and degradation; [""] if none."""
    return StageName(stage).keys


class Times:
    """The seconds that each stage took when it last ran, stored in the JSON file `path`.

    They are used only for estimates, so a missing or unreadable file counts as empty. `work` gives
    the current amount of work of some stages, in any unit; their estimates are scaled in proportion
    to it. The stages in `reused` count as taking no time.
    """

    def __init__(self, path: Path, work: Mapping[str, float] = MappingProxyType({})) -> None:
        self._path, self._work = path, work
        self.reused: set[str] = set()
        self._seconds = _numbers(path)
        self._past_work = _numbers(path.with_suffix(".work.json"))
        self._overhead = _numbers(path.with_suffix(".overhead.json"))

    def record(self, stage: str, seconds: float, working: float | None = None) -> None:
        """Store how many `seconds` a stage took.

        `working` is the part of them that grows with the stage's work, such as a training's steps.
        The rest counts as a fixed overhead. Without it, all seconds grow.
        """
        self._seconds[stage] = round(seconds, 1)
        self._path.parent.mkdir(exist_ok=True)
        write(self._path, f"{json.dumps(self._seconds, indent=0, sort_keys=True)}\n".encode())
        if stage in self._work:
            self._past_work[stage] = self._work[stage]
            write(self._path.with_suffix(".work.json"), json.dumps(self._past_work).encode())
            self._overhead[stage] = max(0.0, seconds - (working or seconds))
            write(self._path.with_suffix(".overhead.json"), json.dumps(self._overhead).encode())

    def has_all(self, stages: Iterable[str]) -> bool:
        """Whether each of the stages has been timed itself."""
        return all(stage in self._seconds for stage in stages)

    def expected(self, stages: Iterable[str]) -> dict[str, float]:
        """Estimate each stage's seconds from its last run, else from the median of its kind.

        Stages of a kind that has never run are left out.
        """
        kinds: dict[str, list[str]] = {}
        for stage in self._seconds:
            kinds.setdefault(kind(stage), []).append(stage)
        medians: dict[str, float] = {}
        for name, timed in kinds.items():
            medians[name] = statistics.median(self._seconds[stage] for stage in timed)

        def estimate(stage: str) -> float:
            if stage in self.reused:
                return 0.0
            if stage in self._seconds:
                return self._scaled_seconds(stage, stage)
            if stage in self._work:
                return statistics.median(
                    self._scaled_seconds(earlier, stage) for earlier in kinds[kind(stage)]
                )
            return medians[kind(stage)]

        return {stage: estimate(stage) for stage in stages if kind(stage) in kinds}

    def _scaled_seconds(self, earlier: str, stage: str) -> float:
        """The recorded seconds of `earlier`, scaled to the work of `stage` if that is known."""
        known = stage in self._work and self._past_work.get(earlier)
        overhead = min(self._overhead.get(earlier, 0.0), self._seconds[earlier])
        return overhead + (self._seconds[earlier] - overhead) * (
            self._work[stage] / self._past_work[earlier] if known else 1
        )


def _numbers(path: Path) -> dict[str, float]:
    try:
        return {str(stage): float(value) for stage, value in json.loads(path.read_text()).items()}
    except OSError, ValueError, TypeError, AttributeError:
        return {}


def duration(graph: Graph, seconds: Mapping[str, float], jobs: int) -> float:
    """Estimate the seconds needed to run stages of the given durations, `jobs` at a time.

    This is their total time divided by `jobs`, with the stages that run alone counted one after another,
    but at least the time of the longest chain of dependencies (Graham, "Bounds on Multiprocessing
    Timing Anomalies", SIAM J. Appl. Math. 17, 1969).
    """
    alone = sum(each for stage, each in seconds.items() if kind_of(stage).runs_alone)
    chain: dict[str, float] = {}
    for stage in TopologicalSorter(graph).static_order():
        chain[stage] = seconds.get(stage, 0.0) + max(
            (chain[need] for need in graph[stage]), default=0.0
        )
    return max(alone + (sum(seconds.values()) - alone) / jobs, max(chain.values(), default=0.0))


def summary(
    graph: Graph,
    todo: set[str],
    times: Times,
    jobs: int,
    priced: str | None = None,
    points: Set[str] = frozenset(),
) -> list[str]:
    """The lines printed before the `todo` stages run: counts by kind, methods and total time.

    `priced` is the time by the stages' price. It is given unless all of them have run here before.
    `points` are the experiments of searches, which are never tested.
    """
    counts = Counter(map(kind, sorted(todo)))
    order = [kind(stage) for stage in TopologicalSorter(graph).static_order()]
    kinds = [f"{counts[name]} {name}" for name in sorted(counts, key=order.index)]
    lines = [f"{len(todo)} stage{'s' if len(todo) > 1 else ''} to run: {', '.join(kinds)}."]
    trainings = {keys(stage)[0] for stage in todo - times.reused if creates_by_training(stage)}
    trained = sorted(trainings - points)
    if searching := len(trainings & points):
        lines.append(f"Short trainings of searches: {searching}.")
    # A reused training tests nothing by itself.
    of_methods = [stage for stage in todo if kind_of(stage).role in (Role.CREATES, Role.TESTS)]
    others = [stage for stage in of_methods if not creates_by_training(stage)]
    tested = sorted({keys(stage)[0] for stage in others} - {*trained})
    lines += [f"Methods to train and test: {', '.join(trained)}."] if trained else []
    lines += [f"Methods to test: {', '.join(tested)}."] if tested else []
    is_priced = priced and not times.has_all(todo - times.reused)
    estimate = priced if is_priced else _estimate(graph, todo, times, jobs)
    return [*lines, f"Estimated time: {estimate}."]


def _estimate(graph: Graph, todo: set[str], times: Times, jobs: int) -> str:
    seconds = times.expected(todo)
    if not seconds:
        return "unknown, as `vsr repro` has timed no such stage here yet"
    missing = len(todo) - len(seconds)
    estimate = f"{'more than ' if missing else ''}{format_duration(duration(graph, seconds, jobs))}"
    return estimate + (f" (not counting {missing} without an earlier run)" if missing else "")
