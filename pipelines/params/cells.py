"""Selects the work that params.yaml asks for: its cells, and the LR clips and priors they read.

A *cell* is one method on one test pair.

A stage that these rules leave out runs if a command names it, as in
`dvc repro score@basicvsr_bi-parallax-bd_x4`. It is then listed under `targets` in cells.json, and
later runs keep it up to date until the user deletes it there.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from itertools import product

from pipelines.params import (
    GIVEN,
    RENDERED,
    FlowModel,
    FramesPrior,
    MaskModel,
    Pairs,
    Params,
    Split,
    Unpaired,
    splits,
)
from pipelines.params.fitting import may_have_score
from pipelines.params.references import has_lr_clips, why_not_given

Pair = tuple[str, str]
Cell = tuple[str, str, str]


@dataclass
class Selection:
    """The stages that params.yaml needs, among those that depend on which cells are tested.

    Attributes:
        cells: the (method, corpus, degradation) of each cell to restore and score.
        measured: each (method, corpus) for which the method's time and size are measured.
        stores: the stages that make LR clips and priors, by name. The value is the only split that
            the stage has to make, or None if it makes all clips.
    """

    cells: list[Cell]
    measured: list[Pair]
    stores: dict[str, Split | None]

    def stages(self) -> set[str]:
        """The names of all these stages."""
        names = set(self.stores)
        for cell in self.cells:
            names.update(_of_cell(cell))
        for method, corpus in self.measured:
            names.add(f"measure@{method}-{corpus}")
        return names


def select(loaded: Params, targets: Collection[str] = ()) -> Selection:
    """Select the cells to test, the methods to measure, and the LR clips and priors to make.

    `targets` are the names of stages to select even if params.yaml does not need them. A target
    that makes LR clips or priors makes them for all splits. A name that is not such a stage of
    these params is ignored.
    """
    suites = [*loaded.suites.values(), *map(loaded.suite_of, loaded.claims)]
    named: set[Cell] = set()
    if loaded.cells == "named":
        for suite in suites:
            named.update(product(suite.methods, suite.corpora, suite.degradations))
    # A method that no suite or claim names is tested on every pair.
    restricted = {method for method, _, _ in named}
    cells = []
    for cell in product(loaded.tested, loaded.tests.corpora, loaded.tests.degradations):
        is_wanted = (cell in named or cell[0] not in restricted) and _is_allowed(loaded, cell)
        if is_wanted or any(stage in targets for stage in _of_cell(cell)):
            cells.append(cell)
    tested = {cell[:2] for cell in cells}
    timed = timed_by(loaded)
    wanted = set()
    for method, corpus in product(loaded.tested, loaded.tests.corpora):
        if f"measure@{method}-{corpus}" in targets:
            wanted.add((method, corpus))
        if (method, corpus) in tested or method not in restricted:
            wanted.add((timed.get(method, method), corpus))
    measured = [each for each in product(loaded.tested, loaded.tests.corpora) if each in wanted]
    return Selection(cells, measured, _stores(loaded, cells, targets))


def timed_by(loaded: Params) -> dict[str, str]:
    """Map each experiment of a comparison to the one of its row whose time and size are measured.

    Its seeds differ only in their weights, so one measurement serves all of them. With
    `train: each`, its other networks may be tested on LR frames of another size, and have their own.
    """
    first: dict[tuple[object, ...], str] = {}
    for name, place in sorted(loaded.compared.items(), key=lambda item: item[1].seed):
        first.setdefault((place.row, place.degradations), name)
    return {name: first[place.row, place.degradations] for name, place in loaded.compared.items()}


def _is_allowed(loaded: Params, cell: Cell) -> bool:
    """Whether the `tested_under` of a cell's method, if it has one, lists the cell's degradation."""
    method, _, degradation = cell
    allowed = loaded.experiments[method].tested_under if method in loaded.experiments else None
    return allowed is None or degradation in allowed


def possible_stores(loaded: Params) -> dict[str, str]:
    """Map the name of every stage that could make LR clips or priors to the corpus of its clips.

    This includes the stages whose output nothing reads; `select` chooses among them.
    """
    corpora = {}
    for corpus, degradation in product(loaded.corpora, (GIVEN, *loaded.degradations)):
        corpora[_lr_stage(corpus, degradation)] = corpus
    for stage, entry in prior_stages(loaded).items():
        corpora[stage] = entry.corpus
    return corpora


def prior_stages(loaded: Params) -> dict[str, FramesPrior]:
    """Map every stage that could compute a prior to that prior and its frames."""
    return listed_prior_stages(loaded) | _derived_prior_stages(loaded) | own_prior_stages(loaded)


def listed_prior_stages(loaded: Params) -> dict[str, FramesPrior]:
    """Map the stage of each entry of `masks` and `flows` to that entry."""
    masks = {f"masks@{key}": entry for key, entry in loaded.masks.items()}
    flows = {f"flows@{key}": entry for key, entry in loaded.flows.items()}
    return masks | flows


def _derived_prior_stages(loaded: Params) -> dict[str, FramesPrior]:
    """Like `prior_stages`, for the masks and flow of LR clips that `masks` and `flows` do not list.

    Such a stage has a name like `masks@sam-vid4-bi_x4`.
    """
    listed = set(listed_prior_stages(loaded).values())
    models = {
        name: each
        for name, each in loaded.priors.items()
        if isinstance(each, MaskModel | FlowModel)
    }
    degradations = (GIVEN, RENDERED, *loaded.degradations)
    stages = {}
    for name, corpus, degradation in product(models, loaded.corpora, degradations):
        entry = FramesPrior(prior=name, frames=f"lr/{corpus}/{degradation}")
        if entry not in listed and has_lr_clips(loaded, corpus, degradation):
            group = "masks" if isinstance(models[name], MaskModel) else "flows"
            stages[f"{group}@{name}-{corpus}-{degradation}"] = entry
    return stages


def own_prior_stages(loaded: Params) -> dict[str, FramesPrior]:
    """Map every stage that could make a user's own or given prior to that prior and its frames."""
    stages = {}
    degradations = (GIVEN, RENDERED, *loaded.degradations)
    priors = (*loaded.own_priors, *loaded.given_priors)
    for name, corpus, degradation in product(priors, loaded.corpora, degradations):
        if why_not_given(loaded, name, corpus, degradation):
            continue
        entry = FramesPrior(prior=name, frames=f"lr/{corpus}/{degradation}")
        stages[f"prior@{name}-{corpus}-{degradation}"] = entry
    return stages


def _of_cell(cell: Cell) -> tuple[str, str]:
    """The names of a cell's stages `restore` and `score`."""
    key = "-".join(cell)
    return f"restore@{key}", f"score@{key}"


def _lr_stage(corpus: str, degradation: str) -> str:
    """The name of the stage that provides a corpus's LR clips under a degradation."""
    if degradation == GIVEN:
        return f"{degradation}@{corpus}"
    return f"degrade@{corpus}-{degradation}"


def _readers(loaded: Params, cells: list[Cell]) -> Iterator[tuple[str, Pair, bool]]:
    """Yield (method, pair, whether all splits are needed) for each cell, latents and experiment.

    A cell reads only the tested split. A training gets all splits, so that its inputs stay the same
    when another split is tested.
    """
    for method, corpus, degradation in cells:
        yield method, (corpus, degradation), False
    for latents in loaded.latents.values():
        for pair in latents.pairs:
            yield latents.start, pair, True
    initial = {each.start for each in loaded.experiments.values()}
    initial.update(each.start for each in loaded.latents.values())
    for join in loaded.joins.values():
        initial.update((join.first, join.second))
    for name, each in loaded.experiments.items():
        trains = loaded.profile_of(name).training is not None
        for pair in each.pairs:
            yield name, pair, trains or name in initial


def _stores(loaded: Params, cells: list[Cell], targets: Collection[str]) -> dict[str, Split | None]:
    """Find the stages of LR clips and priors that the cells, the trainings and the targets read.

    Each comes with the only split that it has to make, or None for all clips.
    """
    possible = possible_stores(loaded)
    priors = prior_stages(loaded)
    computing = {(each.prior, each.corpus, each.degradation): name for name, each in priors.items()}
    taken = {name: loaded.priors_for(name) for name in (*loaded.networks_tested, *loaded.externals)}
    # For each stage that is read: whether any reader needs all of its splits.
    whole = dict.fromkeys(targets, True)

    def read(stage: str, all_splits: bool) -> None:
        whole[stage] = whole.get(stage, False) or all_splits

    # A cell that can have no score reads only the description of its LR clips.
    for _, corpus_name, degradation in cells:
        read(_lr_stage(corpus_name, degradation), False)
    guided = [cell for cell in cells if taken[cell[0]] and may_have_score(loaded, *cell)]
    for method, pair, all_splits in _readers(loaded, guided):
        read(_lr_stage(*pair), all_splits)
        for prior in taken[method]:
            if stage := computing.get((prior, *pair)):
                read(stage, all_splits)
    for name, corpus in loaded.corpora.items():
        if isinstance(corpus, Pairs | Unpaired):
            read(_lr_stage(name, GIVEN), True)
    if loaded.cells != "named":
        listed = [_lr_stage(*pair) for pair in product(loaded.corpora, loaded.degradations)]
        whole = dict.fromkeys([*listed, *listed_prior_stages(loaded)], True) | whole
    for stage, entry in priors.items():
        if stage in whole and entry.degradation:
            read(_lr_stage(entry.corpus, entry.degradation), whole[stage])
    stores: dict[str, Split | None] = {}
    for stage, corpus_name in possible.items():
        if stage in whole:
            stores[stage] = None if whole[stage] else _tested_split(loaded, corpus_name)
    return stores


def _tested_split(loaded: Params, corpus: str) -> Split | None:
    """The split on which a corpus is tested; None if it is not tested, or has no other split."""
    test = loaded.tests.corpora.get(corpus)
    return test.split if test and splits(loaded.corpora[corpus]) > {test.split} else None
