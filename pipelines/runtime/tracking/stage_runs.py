"""The MLflow runs of trainings, evaluations and measurements, with their tags and metrics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.clips.store import MANIFEST
from pipelines.evaluation import metrics, results
from pipelines.evaluation.results import Cost, Result, Timing
from pipelines.graph.registry import schedules
from pipelines.graph.stage_name import StageName
from pipelines.params import Params, own_code
from pipelines.report.analysis import colours, titles
from pipelines.runtime import branches, tracking
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.tracking import curve_layout, membership, searches, views
from pipelines.support.spreadsheets import as_text
from pipelines.training.saved_network import Record, split_priors

if TYPE_CHECKING:  # importing pandas takes a second
    import pandas as pd

METHODS = "vsr/methods"
EVALUATIONS = "vsr/evaluations"
MEASUREMENTS = "vsr/measurements"

KEPT_PSNR = "validation/kept_psnr"
"""The metric by which a sweep's trainings are ranked: the validation PSNR of the saved weights."""

COLOUR = "mlflow.runColor"
"""The tag from which MLflow takes the colour of a run's bars, points and curves."""

TITLE = "Method"
"""The tag with a run's method in words. Its name is the heading of a column."""

DESCRIPTION = "mlflow.note.content"
"""The tag with the Markdown at the top of a run's page."""

TRAINED = "vsr.trained"
"""The tag that is `true` for a training. Baselines are in `METHODS` too, if they are a model."""

POINT = "vsr.point"
"""The tag that a short training of a search has instead of `TRAINED`, so that no view shows it."""

MAX_METRICS = 40
"""A run has fewer scores and costs than this; more make MLflow's pages slow and unreadable."""

_COSTS = 9
"""The number of metrics reserved for a method's cost, see `cost_metrics`."""


def training(record: Record, inputs: Mapping[str, str], params: Params) -> tracking.Run:
    """Find the MLflow run of a training by its run key, or create it.

    Args:
        record: the network's record, see `saved_network`; its `params` become those of the run.
        inputs: the DVC hashes of the training data by path.
        params: params.yaml, for the suites.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
    tags = _tags(record, corpus=record.get("corpus"), degradation=record.get("degradation"))
    tags |= _degradation_tags(params, record.get("degradation"))
    tags["vsr.suite"] = suite_tag(params, record["name"])
    tags |= training_tags(params, record["name"])
    if steps_before := record["params"].get("training.samples_after"):
        tags[curve_layout.STEPS_BEFORE] = str(steps_before)
    run = tracking.Run.find_or_create(
        name=record["name"],
        run_key=record["run_key"],
        params=record["params"],
        tags=tags,
        # A manifest stands for a corpus that was only searched for repeated clips.
        inputs=[each for each in _datasets(inputs, "training") if not each[0].endswith(MANIFEST)],
        experiment=METHODS,
    )
    if TRAINED in tags:  # now, so that its curves can be watched before the first report
        save_view_of_trainings()
    return run


def appearance(params: Params, name: str) -> dict[str, str]:
    """The tags with a method's colour and title, as the report has them.

    They are empty for a network that is not tested, such as an initial checkpoint.
    """
    if name not in params.tested:
        return {}
    return {COLOUR: colours.of_method(params, name), TITLE: titles.of_method(params, name) or name}


def training_tags(params: Params, name: str) -> dict[str, str]:
    """The `appearance` of the network `name`, and `TRAINED` if a stage trains it.

    An earlier stage of a compared method looks like that method, so their curves read as one.
    """
    if name in params.experiments and params.experiments[name].point:
        return {POINT: "true"}
    tags = appearance(params, name)
    for method, place in params.compared.items():
        if not tags and name in place.stages:
            tags = appearance(params, method)
    if any(StageName(stage).key == name for stage in schedules(params)):
        tags[TRAINED] = "true"
    return tags


def save_view_of_trainings() -> None:
    """Save the view of this git branch's trainings, which opens on their validation curves.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    branch = branches.current()
    charts = []
    for split in curve_layout.SPLITS:  # MLflow hides the charts that no run has
        charts += [views.curves(f"{split}/{name}") for name in ("gain", "psnr", "neighbours_gain")]
    view = views.View(
        where=f"{views.tag(TRAINED)} = 'true' AND {views.having(membership.tag_of(branch.name))}",
        columns={
            views.tag(TITLE): 250,
            views.tag("vsr.trained_on"): 140,
            views.metric("validation/gain"): 120,
            views.metric("validation/psnr"): 120,
            views.param("training.iterations"): 130,
        },
        order=views.metric("validation/gain"),
        descending=True,
        sections=[
            views.Section("Gain over bicubic and PSNR, in dB", charts),
            views.Section("Optimisation", [views.curves("loss"), views.curves("rate")]),
        ],
        name_width=200,
        opens_charts=True,
    )
    views.save_view(METHODS, views.name_on(views.TRAININGS, branch), view)


def outcome_tags(record: Record, iterations: int) -> membership.Changes:
    """The MLflow tags of a finished training: the step that was kept, its search and a description.

    The step is `iterations` unless the record names another. The description lists the model card's
    notes.
    """
    step = record["kept"]["step"] if "kept" in record else iterations
    warning = {"vsr.warning": "; ".join(record["failures"])} if "failures" in record else {}
    searched = searches.tags(record["search"]) if "search" in record else {}
    way = {"vsr.steps_ran": record["steps_ran"]} if "steps_ran" in record else {}
    return {
        **warning,
        **way,
        **searched,
        "vsr.kept_step": str(step),
        DESCRIPTION: _description(record["notes"]),
    }


def scores(stage: Stage, result: Result, folder: Path, params: Params) -> None:
    """Log an evaluation to MLflow: mean scores, frames of the first clip and a per-clip table.

    Calling it again changes nothing.

    Args:
        stage: the stage that scored the result.
        result: the result of a method that can restore the pair.
        folder: folder of the result with its sample frames.
        params: params.yaml, for the suites.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
    corpus, degradation = result.corpus, result.degradation
    tags = {
        "name": result.method,
        "method": result.network,
        "profile": result.profile,
        "corpus": corpus,
    }
    tags |= {"degradation": degradation, "trained_on": result.trained_on}
    known = {
        name: str(value)
        for name, value in {**tags, "seed": result.seed}.items()
        if value is not None
    }
    known_tags = {f"vsr.{name}": value for name, value in known.items()}
    skipped = "; ".join(f"{name}: {reason}" for name, reason in result.lead.skipped.items())
    run = tracking.Run.find_or_create(
        name=tracking.run_name(result.method, corpus, degradation, params.tests.corpora),
        run_key=stage.run_key,
        params=known,
        tags={
            **known_tags,
            **appearance(params, result.method),
            **tracking.device_tags(device=result.device, scoring_device=result.scoring_device),
            **_degradation_tags(params, degradation),
            "vsr.suite": suite_tag(params, result.method, corpus, degradation),
            "vsr.skipped": skipped or "nothing",
            "vsr.network": str(result.run_key),
            DESCRIPTION: _description(result.notes),
        },
        inputs=_datasets(stage.inputs, "evaluation"),
        experiment=EVALUATIONS,
    )
    run.metrics(0, _values(result))
    for clip in list(results.samples(folder).values())[:1]:  # the report has the others
        from pipelines.runtime.tracking import crops  # slow to import; trainings do not need it

        run.images(0, {"frame": crops.whole_frames(clip)})
    table = stage.work / "clips.csv"
    _clips(result).to_csv(table, index=False)
    run.artifact(table)
    run.finish("FINISHED")


def measurement(
    stage: Stage, record: Record, corpus: str, cost: Cost | None, timing: Timing, params: Params
) -> None:
    """Log a method's size, speed and memory to MLflow. Repeating the same values changes nothing.

    Args:
        stage: the stage that measured it.
        record: the network's record.
        corpus: the corpus whose frame size was used.
        cost, timing: the results.
        params: params.yaml.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
    tags = _tags(record, corpus=corpus, degradation=None)
    conditions = timing.model_dump(
        include={"device", "hardware", "threads", "precision", "window", "frames", "fps", "engine"}
    )
    run = tracking.Run.find_or_create(
        name=tracking.run_name(record["name"], corpus, None, params.tests.corpora),
        run_key=stage.run_key,
        params={name.removeprefix("vsr."): value for name, value in tags.items()}
        | {"lr": f"{timing.lr[1]}x{timing.lr[0]}", **conditions},
        tags=tags | tracking.device_tags(device=timing.device) | appearance(params, record["name"]),
        inputs=_datasets(stage.inputs, "measurement"),
        experiment=MEASUREMENTS,
    )
    run.update(cost_metrics(cost, timing))
    run.finish("FINISHED")


def metric_name(protocol: str, name: str) -> str:
    """A metric's name in MLflow: `protocol/name` if it depends on the protocol, else `name`."""
    return f"{protocol}/{name}" if metrics.get(name).channel == "protocol" else name


def _description(notes: Sequence[str]) -> str:
    """A run's description: its notes as a Markdown list."""
    return "\n".join(f"- {note}" for note in notes)


def _datasets(inputs: Mapping[str, str], context: str) -> list[tuple[str, str, str]]:
    """Turn DVC's hashes by path into the `inputs` of `Run.find_or_create`."""
    return [(path, digest, context) for path, digest in inputs.items()]


def _tags(record: Record, *, corpus: str | None, degradation: str | None) -> dict[str, str]:
    """The `vsr.*` tags for finding and grouping a network's runs, omitting those that are None."""
    tags = {
        "name": record["name"],
        "method": record["method"],
        "profile": record["params"].get("profile"),
        "corpus": corpus,
        "degradation": degradation,
        "trained_on": record.get("trained_on"),
        "seed": record["params"].get("training.seed"),
    }
    own = [each for each in split_priors(record.get("prior")) if each["kind"] == "own"]
    if own:
        tags["prior_code"] = ", ".join(str((each["model"] or {}).get("code")) for each in own)
    return {f"vsr.{key}": str(value) for key, value in tags.items() if value is not None}


def _degradation_tags(params: Params, degradation: str | None) -> dict[str, str]:
    """The tag that names the user's own steps of a degradation; empty if it has none."""
    steps = own_code.entries_in(params.recipes.get(degradation or ""))
    codes = ", ".join(step.code for step in steps)
    return {"vsr.degradation_code": codes} if codes else {}


def suite_tag(
    params: Params, name: str, corpus: str | None = None, degradation: str | None = None
) -> str:
    """The value of the tag `vsr.suite`, which lists the suites that show the method `name`.

    With `corpus` or `degradation`, only suites that also list these count. The value looks like
    `|a|b|`, so that a search matches whole names. It is `none` if there is no such suite.
    """
    names = [
        key
        for key, suite in params.suites.items()
        if name in suite.methods
        and (corpus is None or corpus in suite.corpora)
        and (degradation is None or degradation in suite.degradations)
    ]
    return membership.suite_list(names)


def _values(result: Result) -> dict[str, float]:
    """The mean scores to log, keyed by MLflow metric name.

    The lead protocol is always included. Another protocol is included only if all its scores, plus
    the cost metrics, stay below `MAX_METRICS`.
    """
    lead = result.lead_protocol
    # MLflow shows metrics in the order of logging.
    values: dict[str, float] = {}
    for protocol, means in sorted(result.protocols.items(), key=lambda item: item[0] != lead):
        complete = result.complete_metrics(protocol)
        added = {metric_name(protocol, name): float(value) for name, value in complete.items()}
        added[f"{protocol}/lossless_frames"] = float(means.lossless)
        if means.flat:
            added[f"{protocol}/flat_frames"] = float(sum(means.flat.clips.values()))
        if protocol == lead or len(values | added) + _COSTS < MAX_METRICS:
            values |= added
    return values


def cost_metrics(cost: Cost | None, timing: Timing) -> dict[str, float]:
    """A method's `cost/*` metrics. The names of machine-dependent ones start with the device."""
    timed = timing.model_dump(
        include={
            "seconds_per_frame",
            "native_seconds",
            "seconds_p95",
            "seconds_p99",
            "throughput",
            "delay",
            "peak_memory",
        }
    )
    values = {}
    if cost:
        values["cost/parameters"] = float(cost.parameters)
        values["cost/gmacs"] = cost.gmacs
    for name, value in timed.items():
        if value is not None:
            values[f"cost/{timing.device}_{name}"] = float(value)
    return values


def _clips(result: Result) -> pd.DataFrame:
    """A table of a result's scores, with one row per clip and protocol."""
    import pandas as pd

    rows = []
    for protocol, means in result.protocols.items():
        for clip, scored in means.clips.items():
            counts = {"frames": scored.frames, "lossless": scored.lossless}
            rows.append({"clip": as_text(clip), "protocol": protocol, **scored.metrics, **counts})
    return pd.DataFrame(rows)
