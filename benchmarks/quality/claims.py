"""Keeps the scores of the studies `claims_*`, and draws the manual's table and forest plot from them.

The scores of each finished workspace that is given go to `studies/results/<study>.csv`. The table
and the plot are then rewritten from all of these files, and the effects on single corpora printed.
"""

from __future__ import annotations

import argparse
import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import pandas as pd

from benchmarks.quality.diagnose import head, row
from pipelines import params
from pipelines.evaluation import results, same_frames
from pipelines.params import controls
from pipelines.report.analysis import claims, facts, overview, tables
from pipelines.report.render import forest, formats
from pipelines.report.render.claims import legend
from pipelines.report.render.markdown_text import escape
from pipelines.runtime.reuse import freshness
from pipelines.support import checkout
from pipelines.support.console.exits import translate_errors
from pipelines.support.errors import VSRError
from pipelines.weights.catalogue import newest
from pipelines.workspace import creation, studies

RESULTS = checkout.SHIPPED / "studies" / "results"
PAGE, PLOT = checkout.SHIPPED / "docs" / "systems.md", checkout.SHIPPED / "docs" / "claims.svg"
TABLE = re.compile(r"(?<=<!-- claims -->\n).*?(?=<!-- /claims -->)", re.DOTALL)
"""The part of `PAGE` that is generated."""

PAPERS = ("dcgu", "dap", "ada_vsr", "rdg", "seem", "sdatc", "star")
"""The order of the studies in the manual."""

_COLUMNS = ["method", "corpus", "degradation", "protocol", "metric", "clip", "value"]


@cache
def keep(workspace: Path) -> Path:
    """Write the scores of a workspace's clips and its networks' costs; return the file.

    Raises:
        VSRError: the workspace is not that of a shipped study `claims_*`, trained or tested
            otherwise than the study does, or has a claim without a result or a parameter count.
    """
    loaded = params.load(workspace / "params.yaml")
    names = [name for name in loaded.suites if name in studies.shipped()]
    if len(names) != 1 or not names[0].startswith("claims_"):
        raise VSRError(f"{workspace} is not the workspace of one study claims_*: give another.")
    study = creation.load_studies([names[0]])
    if (
        study.tested.keys() - loaded.tested.keys()
        or any(loaded.tests.corpora.get(name) != test for name, test in study.tests.corpora.items())
        or any(controls.settings(loaded, n) != controls.settings(study, n) for n in study.tested)
    ):
        raise VSRError(f"{workspace} differs from the study {names[0]}: undo the edits.")
    loaded = loaded.model_copy(update={"claims": study.claims})  # they change no score
    cells = same_frames.current(freshness.load_results(workspace))
    for finding in claims.findings(loaded, cells):
        if finding.why:
            raise VSRError(f"{workspace}: {finding.why}: run `dvc repro` there.")
    rows = overview.long(loaded, tables.tested_pairs(loaded), list(loaded.tested), cells)
    counts = rows[rows.metric == "parameters"].drop_duplicates("method")
    counted = {claim.with_[0] for claim in loaded.claims.values()}
    if missing := sorted(counted - set(counts.method)):
        raise VSRError(f"{workspace}: {missing[0]} is not measured: run `dvc repro` there.")
    of_clips = rows[rows["clip"].fillna("") != ""]
    RESULTS.mkdir(exist_ok=True)
    file = RESULTS / f"{names[0]}.csv"
    pd.concat([counts, rows[rows.metric == "gmacs"], of_clips])[_COLUMNS].to_csv(
        file, index=False, float_format="%.8g"
    )
    return file


def findings(file: Path, only: str | None = None) -> list[claims.Finding]:
    """Judge the claims of a study by its file of scores, on all of its corpora or `only` one."""
    study = creation.load_studies([file.stem])
    rows = pd.read_csv(file, dtype={"clip": str})
    parameters = rows[rows.metric == "parameters"].set_index("method").value
    scores: dict[tuple[str, str, str], Any] = defaultdict(
        lambda: defaultdict(lambda: defaultdict(dict))
    )
    tests = dict(study.tests.corpora)
    for method, corpus, degradation, protocol, metric, clip, value in rows.dropna().to_numpy():
        scores[method, corpus, degradation][protocol][clip][metric] = value
        if corpus not in tests:  # a further corpus, tested like the study's own
            tests[corpus] = next(iter(tests.values())).model_copy(update={"protocols": [protocol]})
    tests = {only: tests[only]} if only else tests
    tested = study.model_copy(update={"tests": study.tests.model_copy(update={"corpora": tests})})
    cells = [_cell(*key, protocols) for key, protocols in scores.items()]
    gmacs = rows[rows.metric == "gmacs"].set_index(_COLUMNS[:3]).value.to_dict()

    def with_costs(finding: claims.Finding) -> claims.Finding:
        claim = finding.claim
        ours, control = (
            gmacs.get((side[0], finding.corpora[0], claim.degradation))
            for side in (claim.with_, claim.without)
        )
        return replace(
            finding,
            parameters=int(parameters[claim.with_[0]]),
            gmacs=(ours, control) if ours and control else None,
        )

    return list(map(with_costs, claims.findings(tested, cells)))


def _cell(
    method: str, corpus: str, degradation: str, protocols: dict[str, dict[str, dict[str, float]]]
) -> results.Cell:
    """A result with only what a claim reads: the metrics by protocol and clip."""
    return results.Cell(
        method=method,
        network=method,
        corpus=corpus,
        degradation=degradation,
        split="test",
        applicable=True,
        folder=RESULTS,
        lead_protocol=next(iter(protocols)),
        protocols={
            protocol: results.Scores(
                metrics={},
                frames=0,
                clips={
                    clip: results.ClipScores(metrics=metrics, frames=0)
                    for clip, metrics in clips.items()
                },
            )
            for protocol, clips in protocols.items()
        },
    )


def _files() -> list[Path]:
    """The scores of each paper's newest study."""
    return [
        RESULTS / f"{study}.csv"
        for paper in PAPERS
        for study in newest(file.stem for file in RESULTS.glob(f"claims_{paper}*.csv"))
    ]


def kept() -> list[claims.Finding]:
    """The findings of all studies whose scores are kept."""
    return [finding for file in _files() for finding in findings(file)]


def table(found: Sequence[claims.Finding]) -> str:
    """The manual's table. The page states the metrics, seeds and clips."""
    rows = []
    notes: dict[str, int] = {}
    for finding in found:
        claim, _, *cells, verdict = map(escape, finding.cells())
        if caveats := ". ".join(finding.caveats):
            verdict += f"{finding.mark} <sup>{notes.setdefault(caveats, len(notes) + 1)}</sup>"
        else:
            verdict += finding.mark
        gmacs = finding.gmacs
        costs = "/".join(map(facts.human, gmacs)) if gmacs and gmacs[0] != gmacs[1] else ""
        size = f"{finding.parameters:,}", f"{finding.steps:,}", finding.claim.degradation
        rows.append([claim, *cells, verdict, *size, costs])
    header = "claim", *claims.COLUMNS[2:], "parameters", "steps", "degradation", "GMAC/control's"
    footer = [*legend(found), *(f"<sup>{n}</sup> {escape(t)}." for t, n in notes.items())]
    return "\n".join([formats.grid(header, rows), *(f"{line}<br>" for line in footer), ""])


def _print_by_corpus(file: Path) -> None:
    """Print a row for each claim on each corpus, with the scores of both sides and the baseline."""
    rows = pd.read_csv(file, dtype={"clip": str}).dropna()
    baseline = rows[rows.method.isin(creation.load_studies([file.stem]).baselines)]
    means = baseline.groupby(["corpus", "degradation", "protocol", "metric"]).value.mean()
    for corpus, first_protocol in rows.drop_duplicates("corpus")[["corpus", "protocol"]].to_numpy():
        for finding in findings(file, corpus):
            claim = finding.claim
            plain = corpus, claim.degradation, claim.protocol or first_protocol, claim.metric
            values = *(finding.means or ()), means.get(plain)  # only suites test the baseline
            scores = ("–" if value is None else finding.metric.write(value) for value in values)
            row(finding.key, corpus, *scores, *finding.cells()[3:])


def main(workspaces: Sequence[Path]) -> None:
    """Keep the scores of the workspaces, and rewrite the manual's table and plot."""
    for workspace in workspaces:
        print(f"Wrote {keep(workspace)}.")
    found = kept()
    page = PAGE.read_text(encoding="utf-8")
    PAGE.write_text(TABLE.sub(lambda _: table(found), page), encoding="utf-8")
    if plot := forest.plot(found):
        PLOT.write_text(forest.standalone(plot), encoding="utf-8")
    head("claim", "corpus", "with", "without", "baseline", *claims.COLUMNS[3:])
    for file in _files():
        _print_by_corpus(file)
    print(claims.count(found))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("workspaces", type=Path, nargs="*", metavar="WORKSPACE")
    with translate_errors():
        main(parser.parse_args().workspaces)
