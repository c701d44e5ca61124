"""Logs the stages to MLflow: one run per training, evaluation, measurement and report.

| experiment | a run is | its metrics |
|---|---|---|
| `vsr/methods` | the training of a network, or a baseline that is a suite's best | curves by step |
| `vsr/evaluations` | a method on a test pair | the same few for all methods, forming a table |
| `vsr/measurements` | a method on the frame size of a corpus | time, memory and operations |
| `vsr/reports` | a state of all results | none; the report is its artifact |
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines import metrics, results
from pipelines.clips.images import read_picture
from pipelines.params import Params, Suite, workspace
from pipelines.results import Cell, Cost, Result, Timing
from pipelines.runtime import tracking
from pipelines.runtime.dvc import experiments
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.tracking import models
from pipelines.support.spreadsheets import as_text
from pipelines.training import saved_network
from pipelines.training.saved_network import Record

if TYPE_CHECKING:  # importing pandas takes a second
    import pandas as pd

METHODS = "vsr/methods"
EVALUATIONS = "vsr/evaluations"
MEASUREMENTS = "vsr/measurements"
REPORTS = "vsr/reports"
MODEL = "vsr"
"""The name of the registered model.

Each trained network is a version of it. So is a suite's best method, with the alias `best-<suite>`.
"""

MAX_METRICS = 40
"""A run has fewer metrics than this; more make MLflow's tables and charts slow and unreadable."""

_COSTS = 8
"""The number of metrics reserved for a method's cost, see `_costs`."""

_SAMPLES = ("lr", "restored", "truth")


def training(record: Record, inputs: Mapping[str, str], params: Params) -> tracking.Run:
    """Find the MLflow run of a training by its run key, or create it.

    Args:
        record: the network's record, see `saved_network`; its `params` become those of the run.
        inputs: the DVC hashes of the training data by path.
        params: params.yaml, for the suites.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
    return tracking.Run.find_or_create(
        name=record["name"],
        run_key=record["run_key"],
        params=record["params"],
        tags=_tags(record, corpus=record.get("corpus"), degradation=record.get("degradation"))
        | {"vsr.suite": _suites(params, record["name"])},
        inputs=[(path, digest, "training") for path, digest in inputs.items()],
        experiment=METHODS,
    )


def outcome_tags(record: Record, iterations: int) -> dict[str, str]:
    """The MLflow tags of a finished training: the step whose weights were kept, and a description.

    The step is `iterations` unless the record names another. The description lists the model card's
    notes.
    """
    step = record["kept"]["step"] if "kept" in record else iterations
    return {
        "vsr.kept_step": str(step),
        "mlflow.note.content": "\n".join(f"- {note}" for note in record["notes"]),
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
    run = tracking.Run.find_or_create(
        name=tracking.run_name(result.method, corpus, degradation, params.tests.corpora),
        run_key=stage.run_key,
        params=known,
        tags={
            **{f"vsr.{name}": value for name, value in known.items()},
            **tracking.device_tags(device=result.device, scoring_device=result.scoring_device),
            "vsr.suite": _suites(params, result.method, corpus, degradation),
            "vsr.skipped": "; ".join(
                f"{name}: {reason}" for name, reason in result.lead.skipped.items()
            )
            or "nothing",
            "vsr.network": str(result.run_key),
            "mlflow.note.content": "\n".join(f"- {note}" for note in result.notes),
        },
        inputs=[(path, digest, "evaluation") for path, digest in stage.inputs.items()],
        experiment=EVALUATIONS,
    )
    run.metrics(0, _values(result))
    for clip in list(results.samples(folder).values())[:1]:  # the report has the others
        # Footage may have no ground truth.
        files = [file for name in _SAMPLES if (file := clip / f"{name}.png").exists()]
        run.images(0, {f"{corpus}/{clip.name}/{file.stem}": read_picture(file) for file in files})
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
        include={"device", "hardware", "threads", "precision", "window", "frames", "fps"}
    )
    run = tracking.Run.find_or_create(
        name=tracking.run_name(record["name"], corpus, None, params.tests.corpora),
        run_key=stage.run_key,
        params={name.removeprefix("vsr."): value for name, value in tags.items()}
        | {"lr": f"{timing.lr[1]}x{timing.lr[0]}", **conditions},
        tags=tags | tracking.device_tags(device=timing.device),
        inputs=[(path, digest, "measurement") for path, digest in stage.inputs.items()],
        experiment=MEASUREMENTS,
    )
    run.update(_costs(cost, timing))
    run.finish("FINISHED")


def report(folder: Path, cells: list[Cell], params: Params) -> None:
    """Log the report to MLflow, and bring the other runs up to date with it.

    This updates the suite tags of trainings and evaluations, the costs and verdicts of evaluations,
    the scores of models, each suite's saved view, and the alias of each suite's best network.
    Reports whose results differ only in timing share one run.

    Args:
        folder: folder of the report.
        cells: the results that it shows.
        params: params.yaml.

    Raises:
        VSRError: MLflow does not answer, or rejects the run.
    """
    measured = [cell.model_dump(mode="json", exclude={"timing", "folder"}) for cell in cells]
    identity = json.dumps(
        [{key: suite.model_dump() for key, suite in params.suites.items()}, measured],
        sort_keys=True,
    )
    run = tracking.Run.find_or_create(
        name="report",
        run_key=hashlib.sha256(identity.encode()).hexdigest()[:16],
        params={},
        tags={},
        inputs=[],
        experiment=REPORTS,
    )
    for path in sorted(folder.iterdir()):
        run.artifact(path)
    costs = {
        (str(cell.run_key), cell.corpus, cell.degradation): _costs(cell.cost, cell.timing)
        for cell in cells
        if cell.timing
    }
    judged = _verdicts(run, cells, params)
    networks = {cell.method: str(cell.run_key) for cell in cells}
    # The networks of DVC's temporary copy are not at the path that an alias would point to.
    temporary = experiments.original(workspace()) != workspace()
    leaders = {key: best(suite, cells) for key, suite in params.suites.items()}
    if not temporary:
        _register_missing(networks, set(filter(None, leaders.values())), params)
    trainings: dict[str, tracking.Run] = {}
    model_ids: dict[str, str] = {}
    for experiment, tag in ((METHODS, tracking.RUN_KEY), (EVALUATIONS, "vsr.network")):
        for other, tags in tracking.find_runs(experiment).items():
            network = tags.get(tag, "")
            if network not in networks.values():
                continue  # of another recipe, or of someone else on the same server
            if experiment == METHODS:
                trainings[network] = other
                if models.ID in tags and models.upload(other, tags[models.ID]):
                    model_ids[network] = tags[models.ID]
            elif network in model_ids and tags.get(models.ID) != model_ids[network]:
                lr = f"data/lr/{tags['vsr.corpus']}/{tags['vsr.degradation']}"
                models.link_evaluation(other, model_ids[network], lr)
            pair = (
                (tags.get("vsr.corpus"), tags.get("vsr.degradation"))
                if experiment == EVALUATIONS
                else (None, None)
            )
            suites = _suites(params, tags["vsr.name"], *pair)
            if suites != tags.get("vsr.suite"):
                other.tag({"vsr.suite": suites})
            verdict = judged.get((network, str(pair[0]), str(pair[1])), {})
            if not verdict.items() <= tags.items():
                other.tag(verdict)
            cost = costs.get((network, str(pair[0]), str(pair[1])))
            digest = hashlib.sha256(json.dumps(cost).encode()).hexdigest()[:16]
            if cost and tags.get("vsr.measured") != digest:  # for charts of quality against cost
                other.update(cost)
                other.tag({"vsr.measured": digest})
    for key, suite in params.suites.items():
        _view(key, suite, cells, params)
        if not temporary and (leader := leaders[key]):
            alias, its_run = f"best-{key}", trainings.get(networks[leader])
            if not (its_run and tracking.set_alias(MODEL, alias, its_run)):
                models.delete_alias(run.uri, MODEL, alias)  # it would name a worse network
                print(f"MLflow has no model of {leader}, the best of {key}, so no alias {alias}.")
    run.finish("FINISHED")


def _register_missing(networks: Mapping[str, str], leaders: set[str], params: Params) -> None:
    """Register the workspace's networks that MLflow should have as models, but lacks.

    These are the best of each suite, which need not have been trained here, and trainings whose
    upload was refused.

    Args:
        networks: the run key of each method that has results.
        leaders: the best method of each suite.
        params: params.yaml.
    """
    runs = {
        tags.get(tracking.RUN_KEY): (run, tags) for run, tags in tracking.find_runs(METHODS).items()
    }
    for name, run_key in networks.items():
        run, tags = runs.get(run_key, (None, {}))
        weights = Path("data", "trained", name, saved_network.WEIGHTS)
        wanted = models.ID not in tags and (run or name in leaders)
        if not wanted or not (workspace() / weights).is_file():
            continue
        record = saved_network.read(workspace() / weights.parent)
        if record["run_key"] != run_key:
            continue
        if run is None:
            run = training(record, {}, params)
            run.finish("FINISHED")
        tracking.register_model(run, name, weights.as_posix(), record["sha256"], registered=MODEL)


def _verdicts(
    report: tracking.Run, cells: list[Cell], params: Params
) -> dict[tuple[str, str, str], dict[str, str]]:
    """Compare the results with published figures, and tag the report's run with the verdict counts.

    Returns the verdict tags for each evaluation, keyed by (network's run key, corpus, degradation).
    """
    from pipelines.report.papers import verdicts  # only this stage needs the published figures

    all_verdicts = verdicts.of_results(params, cells)
    if all_verdicts:
        report.tag(
            {
                "vsr.verdicts": verdicts.count(all_verdicts),
                "mlflow.note.content": verdicts.count(all_verdicts),
            }
        )
    tags: dict[tuple[str, str, str], dict[str, str]] = {}
    for verdict in reversed(all_verdicts):  # those of the lead protocol last
        of_run = tags.setdefault(
            (str(verdict.cell.run_key), verdict.cell.corpus, verdict.cell.degradation), {}
        )
        of_run |= {
            f"vsr.verdict.{verdict.metric}": str(verdict),
            f"vsr.published.{verdict.metric}": f"{verdict.figure.text} ({verdict.figure.where})",
        }
    return tags


def of_suite(key: str) -> str:
    """The MLflow search filter that selects the runs of the suite `key`, for `find_runs`."""
    return f"tags.`vsr.suite` LIKE '%|{key}|%'"


def best(suite: Suite, cells: list[Cell]) -> str | None:
    """The name of a suite's best method, or None if none qualifies.

    Methods are ranked by the suite's first metric under each corpus's lead protocol, averaged
    over the suite's (corpus, degradation) pairs. Only those with a value on every pair qualify, and
    the first wins a tie.
    """
    pairs = {
        (corpus, degradation) for corpus in suite.corpora for degradation in suite.degradations
    }
    metric = metrics.get(suite.metrics[0])
    means: dict[str, float] = {}
    for method in suite.methods:
        values = {
            (cell.corpus, cell.degradation): cell.protocols[cell.lead_protocol].metrics.get(
                metric.name
            )
            for cell in cells
            if cell.method == method and cell.applicable and cell.lead_protocol
        }
        of_pairs = [value for pair in sorted(pairs) if (value := values.get(pair)) is not None]
        if pairs and len(of_pairs) == len(pairs):
            means[method] = sum(of_pairs) / len(of_pairs)
    if not means:
        return None
    return max(
        means, key=lambda method: means[method] if metric.higher_is_better else -means[method]
    )


def _view(key: str, suite: Suite, cells: list[Cell], params: Params) -> None:
    """Save an MLflow view of a suite's evaluations, with its metrics and one clip per corpus."""
    leads = dict.fromkeys(params.tests.corpora[corpus].protocols[0] for corpus in suite.corpora)
    shown = dict.fromkeys(_metric(lead, name) for name in suite.metrics for lead in leads)
    samples = {cell.corpus: list(cell.samples().values()) for cell in cells if cell.applicable}
    tracking.save_view(
        EVALUATIONS,
        key,
        title=suite.title,
        where=of_suite(key),
        params=["corpus", "degradation"],
        metrics=list(shown),
        against="cost/parameters",
        images=[
            f"{corpus}/{clips[0].name}/restored"
            for corpus in suite.corpora
            if (clips := samples.get(corpus))
        ],
    )


def _metric(protocol: str, name: str) -> str:
    """A metric's name in MLflow: `protocol/name` if it depends on the protocol, else `name`."""
    return f"{protocol}/{name}" if metrics.get(name).channel == "protocol" else name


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
    return {f"vsr.{key}": str(value) for key, value in tags.items() if value is not None}


def _suites(
    params: Params, name: str, corpus: str | None = None, degradation: str | None = None
) -> str:
    """The `vsr.suite` tag: the suites with this method and, if given, corpus and degradation.

    The value is like `|a|b|`, so that a search matches whole names, or `none`.
    """
    names = [
        key
        for key, suite in params.suites.items()
        if name in suite.methods
        and (corpus is None or corpus in suite.corpora)
        and (degradation is None or degradation in suite.degradations)
    ]
    return f"|{'|'.join(names)}|" if names else "none"


def _values(result: Result) -> dict[str, float]:
    """The mean scores to log, keyed by MLflow metric name.

    The lead protocol is always included. Another protocol is included only if all its scores, plus
    the cost metrics, stay below `MAX_METRICS`.
    """
    lead = result.lead_protocol
    # MLflow shows metrics in the order of logging.
    values: dict[str, float] = {}
    for protocol, means in sorted(result.protocols.items(), key=lambda item: item[0] != lead):
        added = {_metric(protocol, name): float(value) for name, value in means.metrics.items()}
        added[f"{protocol}/lossless_frames"] = float(means.lossless)
        if protocol == lead or len(values | added) + _COSTS < MAX_METRICS:
            values |= added
    return values


def _costs(cost: Cost | None, timing: Timing) -> dict[str, float]:
    """A method's `cost/*` metrics. The names of machine-dependent ones start with the device."""
    timed = timing.model_dump(
        include={
            "seconds_per_frame",
            "seconds_p95",
            "seconds_p99",
            "throughput",
            "delay",
            "peak_memory",
        }
    )
    return {
        **({"cost/parameters": float(cost.parameters), "cost/gmacs": cost.gmacs} if cost else {}),
        **{
            f"cost/{timing.device}_{name}": float(value)
            for name, value in timed.items()
            if value is not None
        },
    }


def _clips(result: Result) -> pd.DataFrame:
    """A table of a result's scores, with one row per clip and protocol."""
    import pandas as pd

    return pd.DataFrame(
        {
            "clip": as_text(clip),
            "protocol": protocol,
            **clip_scores.metrics,
            "frames": clip_scores.frames,
            "lossless": clip_scores.lossless,
        }
        for protocol, means in result.protocols.items()
        for clip, clip_scores in means.clips.items()
    )
