"""Logs the stages to MLflow: one run per training, evaluation, measurement and report, with names and tags for comparison.

| experiment | a run is | its metrics |
|---|---|---|
| `vsr/methods` | the training of a network | curves by step |
| `vsr/evaluations` | a method on a test pair | the same few names for every method, so that runs form a table |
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
from pipelines.support.spreadsheets import as_text
from pipelines.training.saved_network import Record

if TYPE_CHECKING:  # importing pandas takes a second
    import pandas as pd

METHODS = "vsr/methods"
EVALUATIONS = "vsr/evaluations"
MEASUREMENTS = "vsr/measurements"
REPORTS = "vsr/reports"
MODEL = "vsr"
"""The registered model. Each trained network is a version of it, and the best one of a suite has the alias `best-<suite>`."""

MAX_METRICS = 40
"""Runs have fewer metrics than this, because more make MLflow's tables and charts slow and unreadable."""

_COSTS = 8
"""How many of them are needed for the cost, see `_costs`."""

_SAMPLES = ("lr", "restored", "truth")


def training(record: Record, inputs: Mapping[str, str], params: Params) -> tracking.Run:
    """The run of a training, which is found by its run key or created.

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
    """The tags of a finished training of `iterations` steps: the step whose weights were kept, and the model card's notes as its description."""
    step = record["kept"]["step"] if "kept" in record else iterations
    return {
        "vsr.kept_step": str(step),
        "mlflow.note.content": "\n".join(f"- {note}" for note in record["notes"]),
    }


def scores(stage: Stage, result: Result, folder: Path, params: Params) -> None:
    """Log an evaluation: mean scores, frames of the first clip and the table of all clips. Calling it again changes nothing.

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
        files = [
            file for name in _SAMPLES if (file := clip / f"{name}.png").exists()
        ]  # footage may have no truth
        run.images(0, {f"{corpus}/{clip.name}/{file.stem}": read_picture(file) for file in files})
    table = stage.work / "clips.csv"
    _clips(result).to_csv(table, index=False)
    run.artifact(table)
    run.finish("FINISHED")


def measurement(
    stage: Stage, record: Record, corpus: str, cost: Cost | None, timing: Timing, params: Params
) -> None:
    """Log the cost of a method. Calling it again with the same cost changes nothing.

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
    where = timing.model_dump(
        include={"device", "hardware", "threads", "precision", "window", "frames", "fps"}
    )
    run = tracking.Run.find_or_create(
        name=tracking.run_name(record["name"], corpus, None, params.tests.corpora),
        run_key=stage.run_key,
        params={name.removeprefix("vsr."): value for name, value in tags.items()}
        | {"lr": f"{timing.lr[1]}x{timing.lr[0]}", **where},
        tags=tags | tracking.device_tags(device=timing.device),
        inputs=[(path, digest, "measurement") for path, digest in stage.inputs.items()],
        experiment=MEASUREMENTS,
    )
    run.update(_costs(cost, timing))
    run.finish("FINISHED")


def report(folder: Path, cells: list[Cell], params: Params) -> None:
    """Log the report, and update the suites of all runs, their saved views and the aliases of the best networks from params.yaml.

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
    trainings: dict[str, tracking.Run] = {}
    for experiment, tag in ((METHODS, tracking.RUN_KEY), (EVALUATIONS, "vsr.network")):
        for other, tags in tracking.find_runs(experiment).items():
            network = tags.get(tag, "")
            if network not in networks.values():
                continue  # of another recipe, or of someone else on the same server
            if experiment == METHODS:
                trainings[network] = other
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
    temporary = (
        experiments.original(workspace()) != workspace()
    )  # its networks are not at the path that an alias gives
    for key, suite in params.suites.items():
        _view(key, suite, cells, params)
        if not temporary and (leader := best(suite, cells, params)):
            training = trainings.get(networks[leader])
            if not (training and tracking.set_alias(MODEL, f"best-{key}", training)):
                print(
                    f"MLflow has no model of {leader}, the best of {key}: it was trained with another MLflow server."
                )
    run.finish("FINISHED")


def _verdicts(
    report: tracking.Run, cells: list[Cell], params: Params
) -> dict[tuple[str, str, str], dict[str, str]]:
    """Tag the report with the count of verdicts on published figures; returns the tags of evaluations by network and pair."""
    from pipelines.report.papers import verdicts  # only this stage needs the published figures

    found = verdicts.of_results(params, cells)
    if found:
        report.tag(
            {"vsr.verdicts": verdicts.count(found), "mlflow.note.content": verdicts.count(found)}
        )
    tags: dict[tuple[str, str, str], dict[str, str]] = {}
    for one in reversed(found):  # those of the lead protocol last
        of_run = tags.setdefault((str(one.cell.run_key), one.cell.corpus, one.cell.degradation), {})
        of_run |= {
            f"vsr.verdict.{one.metric}": str(one),
            f"vsr.published.{one.metric}": f"{one.figure.text} ({one.figure.where})",
        }
    return tags


def of_suite(key: str) -> str:
    """The filter for the runs of a suite, see `tracking.find_runs`."""
    return f"tags.`vsr.suite` LIKE '%|{key}|%'"


def best(suite: Suite, cells: list[Cell], params: Params) -> str | None:
    """The best trained experiment of a suite, by the mean over its pairs of its first metric under each corpus's lead protocol.

    Only experiments with that metric on every pair are compared, and the first wins a tie. None if there is no such experiment.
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
        if _is_trained(method, params) and pairs and len(of_pairs) == len(pairs):
            means[method] = sum(of_pairs) / len(of_pairs)
    if not means:
        return None
    return max(
        means, key=lambda method: means[method] if metric.higher_is_better else -means[method]
    )


def _is_trained(method: str, params: Params) -> bool:
    """Whether the method was trained here: it is not in closed form, published, or adopted from its start."""
    chosen = params.experiments.get(method)
    return chosen is not None and params.methods[chosen.method][chosen.profile].training is not None


def _view(key: str, suite: Suite, cells: list[Cell], params: Params) -> None:
    """Save a view of the evaluations for a suite: its runs, its metrics as columns and a clip of each corpus."""
    leads = dict.fromkeys(params.tests.corpora[corpus].protocols[0] for corpus in suite.corpora)
    shown = dict.fromkeys(_metric(lead, name) for name in suite.metrics for lead in leads)
    found = {cell.corpus: list(cell.samples().values()) for cell in cells if cell.applicable}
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
            if (clips := found.get(corpus))
        ],
    )


def _metric(protocol: str, name: str) -> str:
    """The name of a metric in a run, prefixed with the protocol if its value depends on it."""
    return f"{protocol}/{name}" if metrics.get(name).channel == "protocol" else name


def _tags(record: Record, *, corpus: str | None, degradation: str | None) -> dict[str, str]:
    """The tags for finding and grouping runs, without those that do not apply."""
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
    """The suites with a method and, if given, a pair. The names are enclosed in bars, so that a search matches whole names."""
    names = [
        key
        for key, suite in params.suites.items()
        if name in suite.methods
        and (corpus is None or corpus in suite.corpora)
        and (degradation is None or degradation in suite.degradations)
    ]
    return f"|{'|'.join(names)}|" if names else "none"


def _values(result: Result) -> dict[str, float]:
    """The scores to log: all of the lead protocol, and all of every other protocol that still leaves room for the cost below `MAX_METRICS`."""
    lead = result.lead_protocol
    # MLflow shows metrics in the order of logging.
    values: dict[str, float] = {}
    for protocol, found in sorted(result.protocols.items(), key=lambda item: item[0] != lead):
        added = {_metric(protocol, name): float(value) for name, value in found.metrics.items()}
        added[f"{protocol}/lossless_frames"] = float(found.lossless)
        if protocol == lead or len(values | added) + _COSTS < MAX_METRICS:
            values |= added
    return values


def _costs(cost: Cost | None, timing: Timing) -> dict[str, float]:
    """The cost of a method. Values that depend on the machine are prefixed with the device."""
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
    """A table with one row per clip and protocol."""
    import pandas as pd

    return pd.DataFrame(
        {
            "clip": as_text(clip),
            "protocol": protocol,
            **one.metrics,
            "frames": one.frames,
            "lossless": one.lossless,
        }
        for protocol, means in result.protocols.items()
        for clip, one in means.clips.items()
    )
