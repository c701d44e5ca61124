"""Selects pretrained networks to compare under a diagnosed recipe, and one to fine-tune."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pipelines import params, weights
from pipelines.params import Baseline, Params
from pipelines.params.priors import NO_PRIOR
from pipelines.workspace import studies

STUDY, SCALE = "benchmark", 4
"""The shipped study whose baselines are compared, and their scale.

The study lists them by PSNR on Vid4, best first.
"""

PROFILE = "fine_tuned"


@dataclass
class Candidates:
    """The methods to compare under a diagnosed recipe, and what params.yaml needs for them.

    `methods` holds their names, `entries` the new params.yaml entries by section and name, `notes`
    messages for the user, and `missing` the baselines whose weights cannot be downloaded.
    """

    methods: list[str] = field(default_factory=list)
    entries: dict[str, dict[str, Mapping[str, object]]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)

    def add(self, place: str, name: str, entry: Mapping[str, object]) -> None:
        self.entries.setdefault(place, {})[name] = entry


def candidates(known: Params, recipe: str, scale: int, ranked: Sequence[str] = ()) -> Candidates:
    """Select the baselines to compare under a recipe, plus an experiment that fine-tunes the best.

    Missing weights are downloaded, and a network whose download fails is left out. Bicubic is
    included, unless no pretrained network is available: then no method is selected.

    Args:
        known: the loaded params.yaml.
        recipe: the name of the diagnosed recipe.
        scale: the recipe's scale.
        ranked: methods by their results on a similar degradation, best first.

    Raises:
        VSRError: a weights file differs from the published one.
    """
    selection = Candidates()
    missing = selection.missing
    offered = studies.shipped()[STUDY].tree["baselines"] if scale == SCALE else {}
    baselines: dict[str, Baseline] = {}
    for name, entry in offered.items():
        baseline = Baseline.model_validate(entry)
        try:
            if baseline.weights:
                weights.resolve(baseline.weights)
        except weights.Missing:
            missing.append(name)
            continue
        equivalents = (
            key
            for key, existing in known.baselines.items()
            if (existing.method, existing.weights) == (baseline.method, baseline.weights)
        )
        if existing := next(equivalents, None):
            baselines[existing] = known.baselines[existing]
        elif _is_free(known, name) and baseline.profile in known.methods.get(baseline.method, ()):
            baselines[name] = baseline
            selection.add("baselines", name, entry)
    selection.notes += (
        [f"Left out, as their weights cannot be downloaded: {', '.join(missing)}."]
        if missing
        else []
    )
    if not any(baseline.weights for baseline in baselines.values()):
        return Candidates(notes=selection.notes, missing=missing)
    selection.methods += baselines
    _add_fine_tuning(selection, known, recipe, baselines, ranked)
    return selection


def _add_fine_tuning(
    selection: Candidates,
    known: Params,
    recipe: str,
    baselines: dict[str, Baseline],
    ranked: Sequence[str],
) -> None:
    tunable = [
        name
        for name in (*ranked, *baselines)
        if name in baselines and _can_be_tuned(known, baselines[name])
    ]
    name = f"{recipe}_tuned"
    if not tunable or not _is_free(known, name):
        fault = (
            f"the name {name} is taken"
            if tunable
            else f"the recipes have no profile `{PROFILE}` (`vsr migrate` adds it)"
        )
        selection.notes.append(f"No network is fine-tuned, as {fault}.")
        return
    start = tunable[0]
    corpus = _training_corpus(selection, known)
    entry = {
        "method": baselines[start].method,
        "profile": PROFILE,
        "corpus": corpus,
        "degradation": recipe,
        "prior": NO_PRIOR,
    }
    selection.add("experiments", name, entry | {"start": start})
    selection.methods.append(name)
    best = "on the nearest tested degradation" if start in ranked else "on Vid4"
    note = (
        f"{name} fine-tunes {start}, the best of them {best}, on the corpus {corpus} under this "
        "recipe."
    )
    rendered = isinstance(known.corpora.get(corpus), params.Parallax | None)
    selection.notes.append(
        note
        + " That corpus is synthetic: set `corpus` to clean footage of your own if you have some."
        * rendered
    )


def _can_be_tuned(known: Params, baseline: Baseline) -> bool:
    profiles = known.methods[baseline.method]
    return (
        bool(baseline.weights)
        and PROFILE in profiles
        and profiles[PROFILE].options == profiles[baseline.profile].options
    )


def _training_corpus(selection: Candidates, known: Params) -> str:
    """Return the name of a corpus to fine-tune on, preferring real footage.

    It must have a training split and at least one other. If params.yaml has no such corpus, the
    built-in synthetic one is added to `selection`.
    """
    usable = []
    for name, corpus in known.corpora.items():
        splits = params.splits(corpus)
        if "train" in splits and len(splits) > 1:
            usable.append(name)
    if usable:
        return min(usable, key=lambda name: isinstance(known.corpora[name], params.Parallax))
    name = "parallax" if "parallax" not in known.corpora else "parallax_for_tuning"
    selection.add("corpora", name, studies.shipped()[studies.STARTER].tree["corpora"]["parallax"])
    return name


def _is_free(known: Params, name: str) -> bool:
    return name not in (*known.tested, *known.starts, *known.joins, *known.latents)
