"""Checks that names used in params.yaml are defined there and fit where they are used."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import chain
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from pipelines.params import controls, faults, overlaps
from pipelines.params.comparisons.schema import Compared
from pipelines.params.comparisons.table import table
from pipelines.params.corpora import GIVEN, RENDERED, Pairs, Parallax, Unpaired
from pipelines.params.degradations import Choice, Step, scale_range
from pipelines.params.methods import (
    IN_STEP,
    MOST_HELD_OUT,
    MOST_READS,
    MOST_STORES,
    SCRATCH,
    Profile,
)
from pipelines.params.priors import NO_PRIOR, FlowModel, FramesPrior, MaskModel
from pipelines.params.side import GivenPrior
from pipelines.support.errors import VSRError, unknown

if TYPE_CHECKING:
    from pipelines.params import Baseline, Experiment, Params, Test

_OF_METHOD = re.compile(r"(params\.yaml: comparisons\.\w+: )(\w+)(: .*)", re.DOTALL)
"""A message that begins with the `place_of` a comparison's method."""


def check(params: Params) -> None:
    """Check that every name that params.yaml refers to is defined and fits its use.

    Raises:
        VSRError: a name is not defined, belongs to two networks, or does not fit where it is used.
            The message has one line per invalid entry.
    """
    errors: list[str] = []
    for part in (
        _check_recipes,
        _check_priors,
        _check_networks,
        _check_methods,
        _check_overrides,
        _check_experiments,
        _check_latents,
        _check_starts,
        _check_tests,
        _check_externals,
    ):
        with _collect_errors(errors):
            part(params, errors)
    scored = _metrics_of(params.tests.corpora.values())
    for metric in params.margins:
        with _collect_errors(errors):
            _check_known("metric of tests.corpora", metric, scored, "margins")
    # Searches and claims follow the initial checkpoints of experiments, so those must be valid.
    for key in () if errors else params.experiments:
        with _collect_errors(errors):
            _check_search(params, key)
    for key in () if errors else params.claims:
        with _collect_errors(errors):
            _check_claim(params, key)
    if errors:
        raise VSRError("\nerror: ".join(_merged(errors)))


def _merged(errors: Iterable[str]) -> list[str]:
    """Give each message once. Methods of a comparison with the same fault are named together."""
    methods: dict[tuple[str, str], dict[str, None]] = {}
    for error in errors:
        if of_method := _OF_METHOD.fullmatch(error):
            place, method, fault = of_method.groups()
            methods.setdefault((place, fault), {})[method] = None
        else:
            methods[error, ""] = {}
    return [f"{place}{', '.join(names)}{fault}" for (place, fault), names in methods.items()]


def _metrics_of(tests: Iterable[Test]) -> set[str]:
    """The metrics that any of these tests scores."""
    names: set[str] = set()
    for test in tests:
        names.update(test.metrics)
    return names


@contextmanager
def _collect_errors(errors: list[str]) -> Iterator[None]:
    """Catch a `VSRError` in the block and append its message to `errors`."""
    try:
        yield
    except VSRError as error:
        errors.append(str(error))
    except KeyError:
        # After an earlier error, a KeyError only follows from an unknown name that was reported.
        if not errors:
            raise


def _check_recipes(params: Params, errors: list[str]) -> None:
    """Check that the listed degradations have recipes, with no reserved name or range of scales."""
    for name in sorted(params.recipes.keys() & {RENDERED, GIVEN}):
        raise VSRError(
            f"params.yaml: recipes.{name}: {name!r} is reserved for LR clips that come with a "
            "corpus: rename the recipe."
        )
    for name in sorted({*params.degradations} & {RENDERED, GIVEN}):
        raise VSRError(
            f"params.yaml: degradations: no recipe makes {name!r}: list it only under "
            "tests.degradations."
        )
    for degradation in params.degradations:
        with _collect_errors(errors):
            _check_known("recipe", degradation, params.recipes, "degradations")
    for name, recipe in params.recipes.items():
        if scale_range(recipe):
            raise VSRError(
                f"params.yaml: recipes.{name}: only the `degradation` of a training can have a "
                "range of scales: give the bicubic step one."
            )


def _check_known(kind: str, name: str, names: Iterable[str], user: str) -> None:
    """Raise `VSRError` unless `name` is one of `names`.

    In the message, `kind` says what was expected, such as "corpus". `user` is the entry of
    params.yaml that uses the name, such as `experiments.tiny`.
    """
    known = list(names)
    if name not in known:
        raise VSRError(f"params.yaml: {user}: {unknown(kind, name, known)}")


def has_lr_clips(params: Params, corpus: str, degradation: str) -> bool:
    """Whether a corpus has stored LR clips under a degradation that methods can be tested on."""
    source = params.corpora[corpus]
    if degradation == GIVEN:
        return isinstance(source, Pairs | Unpaired)
    if degradation == RENDERED:
        renders = isinstance(source, Parallax) and source.rendered is not None
        return renders or source.kind in ("gbuffers", "rdg")
    return degradation != IN_STEP and not isinstance(source, Unpaired)


def why_not_given(params: Params, prior: str, corpus: str, degradation: str) -> str | None:
    """Say in a clause why a prior with `backend: given` does not exist on a pair.

    The result is None if it exists, and for all other priors.
    """
    model = params.priors.get(prior)
    if not isinstance(model, GivenPrior):
        return None
    supplied = params.corpora[corpus].side_names
    if lacking := [side for side in model.sides if side not in supplied]:
        return f"the corpus {corpus} has no {' and no '.join(lacking)} under `side`"
    if model.relates_frames and _drops_frames(params.recipes.get(degradation, [])):
        return f"the given {model.side} relates neighbouring frames, and {degradation} drops frames"
    return None


def _drops_frames(steps: Iterable[Step]) -> bool:
    """Whether a recipe can leave out frames between two that it keeps."""
    for step in steps:
        if isinstance(step, Choice):
            if any(_drops_frames(option.steps) for option in step.of):
                return True
        elif step.op == "temporal" and step.model_dump()["factor"] > 1:
            return True
    return False


def _known_degradation(params: Params, corpus: str, degradation: str, user: str) -> None:
    """Check that a corpus has LR clips under a degradation, from a recipe or of its own."""
    if degradation == GIVEN:
        if not has_lr_clips(params, corpus, GIVEN):
            raise VSRError(
                f"params.yaml: {user}: the corpus {corpus} has no LR clips of its own: use another "
                "degradation."
            )
        return None
    if degradation != RENDERED:
        return _check_known("degradation", degradation, params.degradations, user)
    if not has_lr_clips(params, corpus, RENDERED):
        raise VSRError(
            f"params.yaml: {user}: the corpus {corpus} has no rendered LR clips: use another "
            "degradation."
        )


def _network_maps(params: Params) -> dict[str, Mapping[str, object]]:
    """Return the sections of params.yaml whose entries are networks, keyed by section name."""
    return {
        "starts": params.starts,
        "joins": params.joins,
        "latents": params.latents,
        "experiments": params.experiments,
        "baselines": params.baselines,
    }


def _check_priors(params: Params, errors: list[str]) -> None:
    """Check that priors have valid names and frames, and that none is computed twice."""
    for reserved, use in (
        (NO_PRIOR, "methods without a prior"),
        (RENDERED, "the prior of rendered corpora"),
    ):
        if reserved in params.priors:
            raise VSRError(
                f"params.yaml: priors.{reserved}: {reserved!r} is reserved for {use}: rename the "
                "prior."
            )
    kinds: dict[str, tuple[Mapping[str, FramesPrior], Any]] = {
        "masks": (params.masks, MaskModel),
        "flows": (params.flows, FlowModel),
    }
    places: dict[tuple[str, str], str] = {}
    for kind, (entries, models) in kinds.items():
        fitting = [name for name, model in params.priors.items() if isinstance(model, models)]
        for key, entry in entries.items():
            with _collect_errors(errors):
                user = f"{kind}.{key}"
                if entry.prior in params.own_priors:
                    raise VSRError(
                        f"params.yaml: {user}: {entry.prior} is a prior of your own, which is "
                        "computed wherever a method needs it: remove this entry."
                    )
                _check_known(f"prior that computes {kind}", entry.prior, fitting, user)
                _check_known("corpus", entry.corpus, params.corpora, user)
                if entry.degradation is not None:
                    _known_degradation(params, entry.corpus, entry.degradation, user)
                if (entry.prior, entry.frames) in places:
                    raise VSRError(
                        f"params.yaml: {user} and {places[entry.prior, entry.frames]} are the "
                        "same: remove one."
                    )
                places[entry.prior, entry.frames] = user


def _check_networks(params: Params, errors: list[str]) -> None:
    """Check that no two networks have the same name: all are saved in one folder."""
    places: dict[str, str] = {}
    for place, names in {**_network_maps(params), "externals": params.externals}.items():
        for name in names:
            if name == SCRATCH:
                raise VSRError(
                    f"params.yaml: {place}.{name}: {SCRATCH!r} is reserved for training from "
                    "random weights: rename it."
                )
            if name in places:
                raise VSRError(
                    f"params.yaml: {name!r} is in both {places[name]} and {place}: rename one."
                )
            places[name] = place


def _check_methods(params: Params, errors: list[str]) -> None:
    """Check the methods, profiles and priors that experiments, baselines and starts name."""
    users: dict[str, Experiment | Baseline] = {}
    users |= {f"experiments.{key}": entry for key, entry in params.experiments.items()}
    users |= {f"baselines.{key}": entry for key, entry in params.baselines.items()}
    for user, entry in users.items():
        with _collect_errors(errors):
            _check_method(params, entry.method, user)
            _check_known(
                f"profile of {entry.method}", entry.profile, params.methods[entry.method], user
            )
            for prior in entry.prior_names:
                _check_known("prior", prior, {NO_PRIOR, RENDERED, *params.priors}, user)
    for key, start in params.starts.items():
        _check_known("corpus", start.corpus, params.corpora, f"starts.{key}")
        if start.profile:
            _check_known("method", start.network, params.methods, f"starts.{key}")
            profiles = params.methods[start.network]
            _check_known(f"profile of {start.network}", start.profile, profiles, f"starts.{key}")


def _check_method(params: Params, method: str, user: str) -> None:
    """Check that a method has profiles. For the word of a paper, the message names its network."""
    if method not in params.methods and (paper := table().methods.get(method)):
        raise VSRError(
            f"params.yaml: {user}: unknown method {method!r}: {paper.title}'s network is "
            f"{paper.published.stages[-1].method!r}, or list {method} under the `methods` of an "
            "entry of `comparisons`, which adds all that it needs."
        )
    _check_known("method", method, params.methods, user)


def _check_overrides(params: Params, errors: list[str]) -> None:
    """Check that the keys under each experiment's `training` give a valid recipe."""
    for key in params.experiments:
        with _collect_errors(errors):
            try:
                params.profile_of(key)
            except ValidationError as error:
                fault, row = faults.most_important(error), _row_of(params, key)
                sentence = faults.sentence(fault, Profile.model_json_schema())
                if row and fault["loc"] == ("training",):
                    sentence = sentence.removesuffix(".") + _remedy(params, key, row)
                raise VSRError(f"params.yaml: {place_of(params, key)}: {sentence}") from error


def _remedy(params: Params, key: str, row: Compared) -> str:
    """End the sentence about a recipe whose keys conflict, with those that the user can remove."""
    comparison, experiment = params.comparisons[row.comparison], params.experiments[key]
    written = dict.fromkeys(comparison.listed(row.method).training, "training")
    written |= dict.fromkeys(comparison.common_keys, "training")
    for name, section in (dict.fromkeys(comparison.grid, "tune") | written).items():
        others = {
            each: value for each, value in (experiment.overrides or {}).items() if each != name
        }
        with suppress(ValidationError):
            profile = params.methods[experiment.method][experiment.profile]
            experiment.model_copy(update={"overrides": others}).overridden(profile)
            return f"; remove `{name}` from `{section}`, or leave that method out."
    return "."


def _row_of(params: Params, experiment: str) -> Compared | None:
    """The row of a comparison that an experiment is a stage or a point of, if any."""
    for row in params.compared.values():
        if experiment in row.stages or experiment in row.preparing:
            return row
    return None


def place_of(params: Params, experiment: str) -> str:
    """The entry of params.yaml that defines an experiment, for messages."""
    if row := _row_of(params, experiment):
        return f"comparisons.{row.comparison}: {row.method}"
    return f"experiments.{experiment}"


def _check_experiments(params: Params, errors: list[str]) -> None:
    """Check that every experiment's training data exists and fits its profile."""
    for key in params.experiments:
        with _collect_errors(errors), suppress(ValidationError):  # `_check_overrides` names it
            _check_experiment(params, key)


def _check_experiment(params: Params, key: str) -> None:
    """Check that one experiment's corpora, degradations and priors fit each other and its profile."""
    user, experiment = place_of(params, key), params.experiments[key]
    for corpus in *experiment.corpora, *(experiment.overlaps or ()):
        _check_known("corpus", corpus, params.corpora, user)
    for name in experiment.tested_under or ():
        _check_known("tested degradation", name, params.tests.degradations, user)
    for corpus, degradation in experiment.pairs:
        _check_pair(params, key, corpus, degradation)
    if len(experiment.pairs) > 1:
        _check_mix(params, key)
    recipe = f"methods.{experiment.method}.{experiment.profile}.training"
    profile = params.profile_of(key)
    training = profile.training
    if training is None and experiment.start == SCRATCH:
        raise VSRError(
            f"params.yaml: {user}: methods.{experiment.method}.{experiment.profile} has no "
            "`training`: add it, or set `start` to a trained network to use as it is."
        )
    in_step = experiment.degradation == IN_STEP
    drops_frames = training is not None and training.drop_frames
    if profile.adaptation and not in_step and not drops_frames:
        raise VSRError(
            f"params.yaml: {user}: its profile adapts the network to every clip, which needs the "
            f"code of degradations: set its degradation to {IN_STEP}."
        )
    if training is not None and (training.degradation is not None) != in_step:
        raise VSRError(
            f"params.yaml: {user}: {recipe} has no `degradation`: add one, e.g. "
            f"[{{op: bicubic, scale: {{low: 1, high: 4}}}}]."
            if in_step
            else f"params.yaml: {user}: {recipe} has a `degradation`: set the one of {key} to "
            f"{IN_STEP}."
        )


def _check_pair(params: Params, key: str, corpus: str, degradation: str) -> None:
    """Check that one of an experiment's pairs has ground truth, LR clips and its priors."""
    user, priors = place_of(params, key), params.experiments[key].prior_names
    if isinstance(params.corpora[corpus], Unpaired):
        raise VSRError(
            f"params.yaml: {user}: the corpus {corpus} has no ground truth: train on another one."
        )
    if degradation != IN_STEP:
        _known_degradation(params, corpus, degradation, user)
    if RENDERED in priors and degradation != RENDERED:
        raise VSRError(
            f"params.yaml: {user}: the prior {RENDERED} exists only for rendered LR clips: set the "
            f"degradation to {RENDERED}, or choose another prior."
        )
    if priors and degradation == IN_STEP:
        raise VSRError(
            f"params.yaml: {user}: the prior {priors[0]} is computed of stored LR clips, and "
            f"{IN_STEP} has none: name a recipe as the degradation."
        )
    for prior in priors:
        if reason := why_not_given(params, prior, corpus, degradation):
            raise VSRError(
                f"params.yaml: {user}: {reason}: train on clips that have the prior {prior}, or "
                "choose another prior."
            )


def _check_mix(params: Params, key: str) -> None:
    """Check that one training can read all pairs of an experiment."""
    user, experiment = place_of(params, key), params.experiments[key]
    if IN_STEP in experiment.degradations and len(experiment.degradations) > 1:
        raise VSRError(
            f"params.yaml: {user}: {IN_STEP} cannot be mixed with stored LR clips: remove one."
        )
    if len({params.prompt_for(key, corpus) for corpus in experiment.corpora}) > 1:
        raise VSRError(
            f"params.yaml: {user}: its corpora have different prompts: give them the same "
            "`prompt`, or use `captions`."
        )
    stores = _stores(experiment)
    most = (MOST_STORES // len(experiment.corpora) - 1) // (1 + len(experiment.prior_names))
    if stores > MOST_STORES and most and _row_of(params, key):
        raise VSRError(
            f"params.yaml: {user}: one training can read its clips and priors under at most {most} "
            f"degradations, and it has {len(experiment.degradations)}: move the others to `curves`, "
            "which are only tested, or set `train: each`."
        )
    if stores > MOST_STORES:
        raise VSRError(
            f"params.yaml: {user}: {key} would read {stores} sets of HR clips, LR clips and priors, "
            f"and a stage can depend on {MOST_STORES}: list fewer corpora or degradations, or "
            "join some degradations in one recipe by a `choice`."
        )


def _check_search(params: Params, key: str) -> None:
    """Check that an experiment's points are judged on validation clips, and are not too many."""
    experiment = params.experiments[key]
    if not experiment.search:
        return
    user = place_of(params, key)
    if params.profile_of(key).training is None:
        raise VSRError(f"params.yaml: {user}: it has no `training` to tune: remove `search`.")
    for name, values in experiment.search.items():
        _check_known("experiment", name, params.experiments, user)
        point, recipe = params.experiments[name], params.profile_of(name).training
        if not (point.point and recipe and recipe.selects) or point.search:
            raise VSRError(
                f"params.yaml: {user}: {name} is no point of a search: give it `point: true`, no "
                "`search`, and `keep: best` or `patience`, with which it never sees test clips."
            )
        if lacking := values.keys() - (point.overrides or {}).keys():
            raise VSRError(
                f"params.yaml: {user}: its point {name} does not try `{min(lacking)}`: add that to "
                "the point's `training`."
            )
    others = set(overlaps.held_out_corpora(params, key)).difference(experiment.corpora)
    reads = _stores(experiment) - 1 + (experiment.start != SCRATCH)
    room = MOST_READS - reads - (len(others) if len(others) <= MOST_HELD_OUT else 1)
    if len(experiment.search) > room:
        raise VSRError(
            f"params.yaml: {user}: its search has {len(experiment.search)} points, and beside its "
            f"clips one training can read {max(room, 0)}: list fewer values under `tune`, or fewer "
            "`degradations`, or set `tune: false`."
        )


def _stores(experiment: Experiment) -> int:
    """The number of stores of HR clips, LR clips and priors that an experiment reads."""
    return len(experiment.corpora) + len(experiment.pairs) * (1 + len(experiment.prior_names))


def _check_latents(params: Params, errors: list[str]) -> None:
    """Check that each entry of `latents` has the same stored LR clips as its experiments.

    These are the experiment that samples the latents, and those that start from them.
    """
    for key, latents in params.latents.items():
        with _collect_errors(errors):
            _check_known("experiment", latents.start, params.experiments, f"latents.{key}")
            for name, experiment in params.experiments.items():
                reads_them = name == latents.start or experiment.start == key
                if reads_them and set(experiment.pairs) != set(latents.pairs):
                    raise VSRError(
                        f"params.yaml: latents.{key} are of "
                        f"{latents.sampled_on}, but experiments.{name} is "
                        f"trained on {experiment.trained_on}: give both the same corpus and "
                        "degradation."
                    )
            if any(degradation == IN_STEP for _, degradation in latents.pairs):
                raise VSRError(
                    f"params.yaml: latents.{key} need stored LR clips: choose another degradation "
                    f"than {IN_STEP}."
                )


def _check_starts(params: Params, errors: list[str]) -> None:
    """Check that every initial checkpoint names a network, and that they form no cycle."""
    networks = set(chain(*_network_maps(params).values()))
    needs: dict[str, tuple[str, ...]] = {
        key: (latents.start,) for key, latents in params.latents.items()
    }
    for key, join in params.joins.items():
        needs[key] = (join.first, join.second)
        for name in needs[key]:
            _check_known("network", name, networks - set(params.joins), f"joins.{key}")
    for key, experiment in params.experiments.items():
        needs[key] = (experiment.start,)
        _check_known("start", experiment.start, networks | {SCRATCH}, place_of(params, key))

    done: set[str] = set()

    def follow(name: str, path: tuple[str, ...]) -> None:
        if name in path:
            cycle = " from ".join([*path[path.index(name) :], name])
            raise VSRError(
                f"params.yaml: the starts form a cycle, {cycle}: give one of them another start, "
                f"e.g. {SCRATCH}."
            )
        if name not in done:
            for start in needs.get(name, ()):
                follow(start, (*path, name))
            done.add(name)

    for name in needs:
        follow(name, ())


def _check_tests(params: Params, errors: list[str]) -> None:
    """Check the corpora, degradations and methods that `tests` and `suites` name."""
    for corpus in params.tests.corpora:
        _check_known("corpus", corpus, params.corpora, "tests.corpora")
    for degradation in params.tests.degradations:
        if degradation not in (RENDERED, GIVEN):
            _check_known("degradation", degradation, params.degradations, "tests.degradations")
    tested = params.tested
    for key, suite in params.suites.items():
        with _collect_errors(errors):
            for method in suite.methods:
                _check_known("experiment or baseline", method, tested, f"suites.{key}")
            for corpus in suite.corpora:
                _check_known("tested corpus", corpus, params.tests.corpora, f"suites.{key}")
            for degradation in suite.degradations:
                _check_known(
                    "tested degradation", degradation, params.tests.degradations, f"suites.{key}"
                )


def _check_externals(params: Params, errors: list[str]) -> None:
    """Check that each external method's results belong to a definite corpus and degradation."""
    for key, external in params.externals.items():
        with _collect_errors(errors):
            for word, tested in (
                ("corpus", params.tests.corpora),
                ("degradation", params.tests.degradations),
            ):
                if restriction := getattr(external, word):
                    _check_known(f"tested {word}", restriction, tested, f"externals.{key}")
                elif external.results and f"{{{word}}}" not in external.results and len(tested) > 1:
                    raise VSRError(
                        f"params.yaml: externals.{key} does not say which {word} its results "
                        f"belong to: add `{word}` with one of {', '.join(tested)}, or write "
                        f"{{{word}}} in its path."
                    )


def _check_claim(params: Params, key: str) -> None:
    """Check that a claim's experiments are scored as it asks, and that its control is fair."""
    claim, user = params.claims[key], f"claims.{key}"
    if key in params.tested:
        raise VSRError(f"params.yaml: {key!r} is both a claim and a method: rename one.")
    for name in claim.experiments:
        if name in params.tested and name not in params.experiments:
            raise VSRError(
                f"params.yaml: {user}: {name} is not trained here, so its data and steps are "
                "unknown: name an experiment, or use `vsr compare`."
            )
        _check_known("experiment", name, params.experiments, user)
    _check_known("tested degradation", claim.degradation, params.tests.degradations, user)
    tests = params.tests.corpora
    if claim.corpus:
        _check_known("tested corpus", claim.corpus, tests, user)
        tests = {claim.corpus: tests[claim.corpus]}
    metrics = _metrics_of(tests.values())
    _check_known("metric of tests.corpora", claim.metric, metrics, user)
    controls.check(params, key)
    for corpus in params.suite_of(key).corpora if claim.protocol else ():
        _check_known(
            f"protocol of tests.corpora.{corpus}",
            str(claim.protocol),
            tests[corpus].protocols,
            user,
        )
