"""Expands the entries of `comparisons` into ordinary experiments, baselines, tests and suites."""

from __future__ import annotations

from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.params.comparisons import pairs
from pipelines.params.comparisons.generated import Generated, shipped_methods
from pipelines.params.comparisons.schema import Compared, ComparedMethod, Comparison
from pipelines.params.comparisons.table import table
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
"""How a corpus is tested, unless `tests` has an entry for it."""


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
    return generated


def _add_comparison(key: str, comparison: Comparison, generated: Generated, root: Path) -> None:
    tested_corpora = pairs.corpora_with("test", comparison, generated)
    tested = [*comparison.degradations, *comparison.curves]
    for name in comparison.curves:
        pairs.check_known(name, generated)
    rows = [_add_reference(name, comparison, generated) for name in comparison.references]
    for chosen in comparison.methods:
        rows += _add_method(key, comparison, chosen, generated, root)
    generated.tested_degradations += tested
    generated.degradations += [name for name in tested if name not in (GIVEN, RENDERED)]
    suite = {
        "title": comparison.title or "The compared methods",
        "methods": rows,
        "corpora": tested_corpora,
        "degradations": tested,
        "metrics": _add_tests(tested_corpora, generated),
        "any_rate": True,
    }
    generated.add("suites", key, suite)


def _add_method(
    key: str, comparison: Comparison, chosen: ComparedMethod, generated: Generated, root: Path
) -> list[str]:
    """Add the experiments of one method, and return the names of those that are tested."""
    corpora = pairs.corpora_with("train", comparison, generated)
    trainings = Trainings(key, comparison, chosen, corpora, generated, root)
    known = table().methods.get(chosen.method)
    networks = pairs.networks_to_train(comparison, generated)
    names = []
    for (learnt, tested), listed in product(networks, comparison.seeds):
        name = f"{key}_{chosen.method}"
        if comparison.train == "each":
            name += f"_{learnt[0]}"
        if listed:  # so that adding a seed renames nothing
            name += f"_seed{listed}"
        seed = comparison.seed_of(chosen, listed)
        generated.degradations += [each for each in learnt if each not in (GIVEN, RENDERED)]
        generated.compared[name] = Compared(
            comparison=key,
            method=chosen.method,
            title=chosen.title or (known.title if known else chosen.method),
            note=known.note if known else None,
            seed=seed,
            degradations=tuple(tested),
            stages=tuple(trainings.add(name, learnt, tested, seed)),
        )
        names.append(name)
    return names


def _add_tests(corpora: list[str], generated: Generated) -> list[str]:
    """Add a test of each corpus that has none, and return the metrics that all of them have."""
    metrics = []
    for corpus in corpora:
        if test := generated.written.tests.corpora.get(corpus):
            metrics.append(test.metrics)
        else:
            generated.entries["tests", "corpora", corpus] = _TEST
            metrics.append(list(_TEST["metrics"]))
    return [name for name in metrics[0] if all(name in others for others in metrics)]


def _add_reference(name: str, comparison: Comparison, generated: Generated) -> str:
    """Add the baseline of `bicubic` or of published weights, unless the name is written already."""
    if name in generated.written.tested:
        return name
    entry = reference(name)
    if "options" in entry:  # no profile has them
        generated.entries["methods", entry["method"], name] = {"options": entry.pop("options")}
        entry["profile"] = name
    generated.profile(entry["method"], entry["profile"])
    if "prior" in entry:
        entry["prior"] = generated.prior(entry["prior"], comparison.size)
    return generated.add("baselines", name, entry)


def reference(name: str) -> dict[str, Any]:
    """The entry of `baselines` for `bicubic`, or for the published weights of this name.

    The stage `check` finds out whether there are such weights, because that imports PyTorch.

    Raises:
        VSRError: the name does not begin with that of a method.
    """
    for known in table().methods.values():
        if known.small.weights == name:
            last = known.small.stages[-1]
            prior = {"prior": known.small.prior[0]} if known.small.prior else {}
            return {"method": last.method, "profile": last.profile, "weights": name, **prior}
    shipped = shipped_methods()
    methods = [method for method in shipped if f"{name}_".startswith(f"{method}_")]
    if not methods:
        raise VSRError(
            f"the reference {name!r} is no baseline, no other tool and no published weights: "
            "choose one of those that `vsr weights` lists."
        )
    method = max(methods, key=len)
    profile = "shipped" if "shipped" in shipped[method] else next(iter(shipped[method]))
    if "published" in shipped[method]:
        profile = "published"
    weights = {} if name == "bicubic" else {"weights": name}
    return {"method": method, "profile": profile, **weights, **table().references.get(name, {})}
