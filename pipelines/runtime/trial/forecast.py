"""Scales a finished trial up to the time and bytes of the whole run."""

from __future__ import annotations

import platform
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from humanize import naturalsize

from pipelines import params
from pipelines.graph import registry
from pipelines.graph.kind import Entry, Unit
from pipelines.params import BaseTraining, Params
from pipelines.runtime import ledger
from pipelines.runtime.dvc import cells_file, lockfile
from pipelines.runtime.dvc.stage_graph import Graph, StageGraph
from pipelines.runtime.ledger import Work
from pipelines.runtime.scheduler import plan, repro
from pipelines.runtime.scheduler.price import tasks, trials
from pipelines.runtime.storage import cache_copies
from pipelines.runtime.trial import sample
from pipelines.support.console.progress import format_duration
from pipelines.support.disk.downloads import check_room
from pipelines.workspace import costs


@dataclass
class Estimate:
    """The forecast for one stage of the whole run.

    `seconds` is its duration if it has the cluster to itself. `cores` and `gpus` are the core
    seconds and GPU seconds that it uses, and `size` is the bytes of its outputs.
    """

    seconds: float
    cores: float
    gpus: float = 0.0
    size: float = 0.0


@dataclass(frozen=True)
class Cluster:
    """The size of the cluster that the forecast is for.

    It has `cores` and `gpus` in all, and runs `jobs` stages at a time. `caches` has the bytes that
    each node's file cache can hold.
    """

    cores: int
    gpus: int
    jobs: int
    caches: Mapping[str, int]


def of_clips(seconds: float, works: Sequence[Work], factor: float, cluster: Cluster) -> Estimate:
    """Scale a stage that took `seconds` in the trial to `factor` times its clips."""
    fixed = max(0.0, seconds - sum(work.seconds for work in works))
    estimate = Estimate(fixed, fixed)
    for work in works:
        room = (cluster.gpus if work.gpu else cluster.cores) / work.devices
        _add(estimate, work, factor * work.seconds, max(1, min(room, factor * work.clips)))
    return estimate


def of_training(
    seconds: float, work: Work, tried: int, schedule: BaseTraining, factor: float
) -> Estimate:
    """Scale a training of `tried` steps to its `schedule`, and to `factor` times the validation."""
    fixed = max(0.0, seconds - tried * work.seconds - 2 * work.validation)
    validations = 1 + -(-schedule.iterations // schedule.validate_every)
    estimate = Estimate(fixed, fixed)
    _add(
        estimate, work, schedule.iterations * work.seconds + validations * factor * work.validation
    )
    return estimate


def _add(estimate: Estimate, work: Work, seconds: float, workers: float = 1) -> None:
    """Add `seconds` of work to an estimate, shared evenly among `workers`."""
    estimate.seconds += seconds / workers
    if work.gpu:
        estimate.gpus += seconds * work.devices
    else:
        estimate.cores += seconds * work.devices


def show(root: Path, scratch: Path, loaded: Params, jobs: int | None) -> None:
    """Print the forecast for the workspace `root` from its trial in `scratch`.

    Its GPU times are kept, and replace the counted ones in later plans.

    Raises:
        VSRError: the results would not fit on the workspace's disk.
    """
    entries = lockfile.read(scratch)
    schedules = {name: each for name, each in registry.schedules(loaded).items() if name in entries}
    cluster = _cluster(jobs, list(schedules.values()))
    estimates = _estimates(root, scratch, loaded, entries, cluster)
    on_gpus = {name: each.gpus for name, each in estimates.items() if each.gpus}
    if costs.are_for_gpus(loaded, on_gpus):
        trials.keep(root, tasks.of_stages(root, loaded, on_gpus), on_gpus)
    with closing(StageGraph(scratch)) as stages:
        graph = stages.needs
    print("\nThe trial passed. Forecast of the whole run, with the stages that are finished:\n")
    print(f"{'':10}{'stages':>7}{'core hours':>12}{'GPU hours':>11}{'size':>11}")
    # The row "all" comes last, so `cores`, `gpus` and `size` are the totals after the loop.
    for kind in (*dict.fromkeys(map(plan.kind, estimates)), "all"):
        own = [each for name, each in estimates.items() if kind in (plan.kind(name), "all")]
        cores = sum(each.cores for each in own)
        gpus = sum(each.gpus for each in own)
        size = sum(each.size for each in own)
        print(
            f"{kind:10}{len(own):7}{cores / 3600:12,.2f}{gpus / 3600:11,.2f}{naturalsize(size):>11}"
        )
    alone = {name: each.seconds for name, each in estimates.items()}
    seconds = max(
        plan.duration(graph, alone, cluster.jobs),
        cores / cluster.cores,
        gpus / max(1, cluster.gpus),
    )
    print(
        f"\nDuration:   {format_duration(seconds)} on {cluster.cores} cores and {cluster.gpus} GPUs, with --jobs {cluster.jobs}"
    )
    copies = cache_copies.copies(root)
    # A stage holds its clips twice while it joins them to shards, before DVC copies them.
    peak = max(copies * size, size + max(each.size for each in estimates.values()))
    print(
        f"This disk:  up to {naturalsize(peak)}; {naturalsize(shutil.disk_usage(root).free)} are free"
    )
    if copies > 1:
        print(f"            {cache_copies.ADVICE}")
    print(f"DVC remote: {naturalsize(size)}")
    read = max((_read_by(name, graph, estimates) for name in schedules), default=0.0)
    for node, capacity in cluster.caches.items():
        advice = ""
        if read > capacity:
            advice = "; it would fetch them again and again, so give it a larger disk"
        print(
            f"{node}: a training reads up to {naturalsize(read)} of clips, and its cache holds {naturalsize(capacity)}{advice}"
        )
    made = sum(_size(root, entry) for entry in entries.values())
    check_room(root, round(copies * (size - made)), "the rest of the run")


def _estimates(
    root: Path, scratch: Path, loaded: Params, entries: lockfile.Entries, cluster: Cluster
) -> dict[str, Estimate]:
    """Estimate each stage of the trial's dvc.lock at full size."""
    from pipelines.training.validation import TEST_CLIPS

    reduced = params.load(scratch / "params.yaml")
    tried, schedules = registry.schedules(reduced), registry.schedules(loaded)
    of_trial = registry.stages(cells_file.study(scratch, reduced))
    estimates = {}
    for name, seconds in plan.Times(scratch / repro.TIMES).expected(entries).items():
        works = ledger.read(scratch, name)
        entry = of_trial.get(name, Entry(name))
        corpus = entry.corpus
        # Without clips, an output stays as small as it is.
        has_clips = any(file.suffix == ".arrow" for file in _files(scratch, entries[name]))
        factor = 1.0
        if corpus and works and name in schedules:
            clips = (
                sample.factor(scratch, corpus, "validation")
                if "validation" in params.splits(loaded.corpora[corpus])
                else min(sample.factor(scratch, corpus, "test"), TEST_CLIPS / sample.CLIPS)
            )
            estimate = of_training(
                seconds, works[-1], tried[name].iterations, schedules[name], clips
            )
        else:
            if corpus and (works or has_clips):
                factor = sample.factor(scratch, corpus, entry.split)
            estimate = of_clips(seconds, works, factor, cluster)
        reads_footage = registry.kind_of(name).unit is Unit.FOOTAGE
        if corpus and reads_footage and reduced.corpora[corpus].source == sample.INGESTED:
            estimate.size = _size(root, entries[name])
        else:
            estimate.size = _size(scratch, entries[name]) * (factor if has_clips else 1)
        estimates[name] = estimate
    return estimates


def _files(root: Path, entry: lockfile.Entry) -> Iterator[Path]:
    """Yield the files in a stage's output folders in a workspace."""
    for path in lockfile.by_path(entry, "outs"):
        yield from (file for file in (root / path).rglob("*") if file.is_file())


def _size(root: Path, entry: lockfile.Entry) -> int:
    """The bytes of a stage's output folders in a workspace."""
    return sum(file.stat().st_size for file in _files(root, entry))


def _read_by(training: str, graph: Graph, estimates: Mapping[str, Estimate]) -> float:
    """Estimate the bytes that a training reads: the outputs of the stages that it depends on."""
    return sum(estimates[need].size for need in graph[training] if need in estimates)


def _cluster(jobs: int | None, schedules: Sequence[BaseTraining]) -> Cluster:
    import ray
    from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

    from pipelines.runtime.ray import cluster, sizing

    with cluster.connect():
        here = ray.get_runtime_context().get_node_id()
        others = [
            node["NodeID"] for node in ray.nodes() if node["Alive"] and node["NodeID"] != here
        ]
        ask = ray.remote(num_cpus=0)(_cache)
        caches = [
            ask.options(
                scheduling_strategy=NodeAffinitySchedulingStrategy(node, soft=False)
            ).remote()
            for node in others
        ]
        return Cluster(
            max(1, int(ray.cluster_resources().get("CPU", 0))),
            sizing.gpu_count(),
            jobs or sizing.stages_that_fit(schedules),
            dict(sorted(ray.get(caches))),
        )


def _cache() -> tuple[str, int]:
    from pipelines.runtime.ray.file_cache import Cache

    return platform.node(), Cache.of_this_node().capacity
