"""The pretrained networks to compare under a diagnosed recipe, and the experiment that fine-tunes the best of them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from pipelines import params, weights
from pipelines.params import Baseline, Params
from pipelines.params.references import NO_PRIOR
from pipelines.workspace import studies

STUDY, SCALE = "benchmark", 4
"""The study whose baselines are compared, best first by PSNR on Vid4, and their scale."""

PROFILE = "fine_tuned"


@dataclass
class Candidates:
    """The `methods` to compare, the `entries` that params.yaml needs for them by map and name, and `notes` for the user. `missing` are
    the weights that cannot be had."""

    methods: list[str] = field(default_factory=list)
    entries: dict[str, dict[str, Mapping[str, object]]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)

    def add(self, place: str, name: str, entry: Mapping[str, object]) -> None:
        self.entries.setdefault(place, {})[name] = entry


def candidates(known: Params, recipe: str, scale: int, ranked: Sequence[str] = ()) -> Candidates:
    """The pretrained networks that are on this machine or can be downloaded, which this does, with bicubic and a fine-tuned one.

    Args:
        known: params.yaml.
        recipe: the name of the diagnosed recipe.
        scale: its scale.
        ranked: methods by their results on a similar degradation, best first.

    Raises:
        VSRError: a file of weights is not the published one.
    """
    found = Candidates()
    missing = found.missing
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
        same = (
            key
            for key, there in known.baselines.items()
            if (there.method, there.weights) == (baseline.method, baseline.weights)
        )
        if there := next(same, None):
            baselines[there] = known.baselines[there]
        elif _is_free(known, name) and baseline.profile in known.methods.get(baseline.method, ()):
            baselines[name] = baseline
            found.add("baselines", name, entry)
    found.notes += (
        [f"Left out, as their weights cannot be downloaded: {', '.join(missing)}."]
        if missing
        else []
    )
    if not any(baseline.weights for baseline in baselines.values()):
        return Candidates(notes=found.notes, missing=missing)
    found.methods += baselines
    _add_fine_tuning(found, known, recipe, baselines, ranked)
    return found


def _add_fine_tuning(
    found: Candidates,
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
        found.notes.append(f"No network is fine-tuned, as {fault}.")
        return
    start = tunable[0]
    corpus = _training_corpus(found, known)
    entry = {
        "method": baselines[start].method,
        "profile": PROFILE,
        "corpus": corpus,
        "degradation": recipe,
        "prior": NO_PRIOR,
    }
    found.add("experiments", name, entry | {"start": start})
    found.methods.append(name)
    best = "on the nearest tested degradation" if start in ranked else "on Vid4"
    said = f"{name} fine-tunes {start}, the best of them {best}, on the corpus {corpus} under this recipe."
    rendered = isinstance(known.corpora.get(corpus), params.Parallax | None)
    found.notes.append(
        said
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


def _training_corpus(found: Candidates, known: Params) -> str:
    """A corpus with clips to train and to validate on, of real footage if there is one; else the embedded one is added."""
    usable = [
        name
        for name, corpus in known.corpora.items()
        if "train" in (held := params.splits(corpus)) and len(held) > 1
    ]
    if usable:
        return min(usable, key=lambda name: isinstance(known.corpora[name], params.Parallax))
    name = "parallax" if "parallax" not in known.corpora else "parallax_for_tuning"
    found.add("corpora", name, studies.shipped()[studies.STARTER].tree["corpora"]["parallax"])
    return name


def _is_free(known: Params, name: str) -> bool:
    return name not in (*known.tested, *known.starts, *known.joins, *known.latents)
