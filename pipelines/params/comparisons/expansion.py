"""Expands the entries of `comparisons` into ordinary experiments, baselines, tests and suites."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.params.comparisons import (
    claimed_rows,
    data_sets,
    pairs,
    pretraining,
    published,
    tuning,
)
from pipelines.params.comparisons.generated import Generated
from pipelines.params.comparisons.rows import Row
from pipelines.params.comparisons.schema import PRETRAINED, Compared, Comparison
from pipelines.params.comparisons.trainings import Trainings
from pipelines.params.corpora import GIVEN, RENDERED
from pipelines.params.training import LONGEST_PASS
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.params import Params

_TEST = {
    "split": "test",
    "passes": {"window": LONGEST_PASS, "overlap": 10},
    "protocols": ["y"],
    # Of the backbones of LPIPS, SqueezeNet is the one small enough to download unasked.
    "metrics": ["psnr", "ssim", "lpips_squeeze"],
    "sparse": {"lpips_squeeze": "middle"},
    "optional": ["lpips_squeeze"],
}
"""How a corpus is tested, unless `tests` has an entry for it. A published data set replaces some keys."""


def expand(written: Params, root: Path) -> Generated:
    """Return the entries that the comparisons in the params of the workspace `root` stand for.

    Raises:
        VSRError: a comparison uses an unknown name, or generates a name that is taken.
    """
    generated = Generated(written)
    for key, comparison in written.comparisons.items():
        try:
            _add_comparison(key, comparison, generated, root)
        except VSRError as error:
            raise VSRError(f"params.yaml: comparisons.{key}: {error}") from error
    for key, claim in written.claims.items():
        try:
            claimed_rows.resolve(key, claim, generated)
        except VSRError as error:
            raise VSRError(f"params.yaml: claims.{key}: {error}") from error
    return generated


def _add_comparison(key: str, comparison: Comparison, generated: Generated, root: Path) -> None:
    tested_corpora = pairs.corpora_with("test", comparison, generated)
    tested = [*comparison.degradations, *comparison.curves]
    for name in comparison.curves:
        pairs.check_known(name, generated)
    size = comparison.size
    rows = [published.add_reference(name, size, generated) for name in comparison.references]
    corpora = pairs.corpora_with("train", comparison, generated)
    for chosen in comparison.methods:
        rows += _add_row(Row(key, comparison, chosen, corpora, generated, root))
    generated.tested_degradations += tested
    generated.degradations += [name for name in tested if name not in (GIVEN, RENDERED)]
    suite = {
        "title": comparison.title or "The compared methods",
        "methods": rows,
        "corpora": tested_corpora,
        "degradations": tested,
        "metrics": _add_tests(tested_corpora, comparison, generated),
        "any_rate": True,
    }
    generated.add("suites", key, suite)


def _add_row(row: Row) -> list[str]:
    """Add the experiments of one row, and return the names of those that are tested."""
    comparison, generated = row.comparison, row.generated
    before = pretraining.add(row) if row.chosen.start == PRETRAINED else []
    names = []
    for learnt, tested in pairs.networks_to_train(comparison, generated):
        generated.degradations += [each for each in learnt if each not in (GIVEN, RENDERED)]
        network = f"{row.key}_{row.chosen.row}"
        if comparison.train == "each":
            network += f"_{learnt[0]}"
        trainings = Trainings(row, learnt)
        points = tuning.add(trainings, network)
        for listed in comparison.seeds:
            name = f"{network}_seed{listed}" if listed else network  # a new seed renames nothing
            seed = comparison.seed_of(row.chosen, listed)
            entries = trainings.add(name, seed, points.values)
            if comparison.train == "each":  # else other suites may test it under more
                entries[name]["tested_under"] = tested
            generated.compared[name] = Compared(
                comparison=row.key,
                method=row.chosen.row,
                title=row.title,
                note=row.note,
                seed=seed,
                degradations=tuple(tested),
                stages=tuple(entries),
                preparing=(*before, *points.experiments),
                pretrained=before[-1] if before else None,
                stands_apart=row.stands_apart,
            )
            names.append(name)
    return names


def _add_tests(corpora: list[str], comparison: Comparison, generated: Generated) -> list[str]:
    """Add a test of each corpus that has none, and return the metrics that all of them have."""
    metrics = []
    for corpus in corpora:
        if test := generated.written.tests.corpora.get(corpus):
            metrics.append(test.metrics)
        else:
            # Comparisons share the test of a corpus. It is the papers' if any of them follows those.
            added = generated.entries.get(("tests", "corpora", corpus), _TEST)
            of_papers = data_sets.of(corpus, comparison, generated).test
            generated.entries["tests", "corpora", corpus] = added | of_papers
            metrics.append(list(_TEST["metrics"]))
    return [name for name in metrics[0] if all(name in others for others in metrics)]
