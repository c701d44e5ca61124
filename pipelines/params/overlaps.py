"""Says which corpora a training is kept apart from, and on which its scores cannot be ranked.

A training leaves out each clip that repeats a *held-out* clip, that is a test or validation clip.
`pipelines/training/left_out.py` finds those clips.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING, NamedTuple

from pipelines.params.corpora import Embedded, Unpaired
from pipelines.params.splits import splits

if TYPE_CHECKING:
    from pipelines.params import Params


class Trained(NamedTuple):
    """A training's corpora, and the corpora whose held-out clips it may be trained on."""

    corpora: list[str]
    overlaps: tuple[str, ...] = ()


def qualified(corpus: str, clip: str, corpora: Collection[str]) -> str:
    """The name of a clip in a training on `corpora`. If they are several, it begins with its corpus."""
    return f"{corpus}/{clip}" if len(corpora) > 1 else clip


def training_of(loaded: Params, network: str) -> Trained | None:
    """The training of an experiment or an entry of `starts`; None if it is not trained."""
    experiment = loaded.experiments.get(network)
    if experiment and loaded.profile_of(network).training:
        return Trained(experiment.corpora, tuple(experiment.overlaps or ()))
    start = loaded.starts.get(network)
    return Trained([start.corpus]) if start and start.training else None


def trainings_behind(loaded: Params, network: str) -> Iterator[Trained]:
    """Yield a network's own training, then those of its initial checkpoint, and so on."""
    if training := training_of(loaded, network):
        yield training
    if entry := loaded.experiments.get(network) or loaded.latents.get(network):
        yield from trainings_behind(loaded, entry.start)
    elif join := loaded.joins.get(network):
        yield from trainings_behind(loaded, join.first)
        yield from trainings_behind(loaded, join.second)


def held_out_corpora(loaded: Params, network: str) -> list[str]:
    """The sorted corpora whose held-out clips a network's training must not repeat.

    These are its own corpus, the tested ones, and those on which a training continues from one on
    its corpus. So all trainings on one corpus leave out the same clips, unless `overlaps` differs.
    """
    training = training_of(loaded, network)
    if training is None:
        return []
    own = set(training.corpora)
    names = {*own, *loaded.tests.corpora}
    for experiment in loaded.experiments:
        behind = [each.corpora for each in trainings_behind(loaded, experiment)]
        if any(own.intersection(earlier) for earlier in behind[1:]):
            names.update(behind[0])
    names.difference_update(training.overlaps)
    return sorted(name for name in names if any(can_repeat(loaded, each, name) for each in own))


def can_repeat(loaded: Params, trained: str, held_out: str) -> bool:
    """Whether one corpus can have held-out HR clips that the training clips of another repeat."""
    corpus = loaded.corpora[held_out]
    if isinstance(corpus, Unpaired) or splits(corpus) == {"train"}:
        return False
    # An embedded clip is drawn from its name, which begins with its split.
    return not (isinstance(corpus, Embedded) and isinstance(loaded.corpora[trained], Embedded))


def may_have_seen(loaded: Params, method: str, corpus: str) -> bool:
    """Whether a method may have been trained, in this workspace, on the tested clips of a corpus.

    That is so if a training behind it names the corpus under `overlaps`. It also holds for every
    trained method if the test is on the split `train`, which no training is kept apart from.
    """
    test = loaded.tests.corpora.get(corpus)
    is_held_out = test is None or test.split != "train"
    trainings = trainings_behind(loaded, method)
    return any(corpus in each.overlaps or not is_held_out for each in trainings)
