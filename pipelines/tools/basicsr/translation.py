"""Translates a whole option file into entries of a workspace."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import PositiveInt

from pipelines import params
from pipelines.params.references import IN_STEP, NO_PRIOR, SCRATCH
from pipelines.support.errors import VSRError
from pipelines.tools.basicsr import datasets, known_classes, network, option_file, recipe, scoring
from pipelines.tools.basicsr.account import Account, Section
from pipelines.tools.basicsr.datasets import Dataset
from pipelines.tools.basicsr.draft import Draft, name_from
from pipelines.tools.basicsr.fork import Fork, root_of


@dataclass(frozen=True)
class Translation:
    """The result of `translate`.

    Attributes:
        name: that of the experiment, or of the baseline if the file is a test's.
        draft: the workspace's files with the new entries, not yet saved.
        loaded: the params that the workspace has once they are saved.
        account: what became of each key.
    """

    name: str
    draft: Draft
    loaded: params.Params
    account: Account


def translate(
    file: Path,
    workspace: Path,
    fork_root: Path | None = None,
    name: str | None = None,
    gpus: int | None = None,
) -> Translation:
    """Translate an option file, and check that the workspace would be valid with the entries.

    Args:
        file: the options of a training or of a test.
        workspace: the folder of params.yaml, which is not changed.
        fork_root: the top folder of the file's repository; by default it is found above the file.
        name: that of the new entries; by default it follows the file's.
        gpus: the number of GPUs on which BasicSR would train; by default `num_gpu`.

    Raises:
        VSRError: the file cannot be read or imported, or its name is taken by other entries.
    """
    values, repeated_keys = option_file.read(file)
    account = Account(str(file), values, notes=repeated_keys)
    options = Section(account)
    scale = _scale(options)
    fork = Fork(fork_root or root_of(file), workspace)
    if not fork.has_basicsr:
        account.to_do.append("BasicSR is not installed: run `pip install --no-deps basicsr`.")
    model = known_classes.model_class(options, fork)
    training_set, test_sets = datasets.read(options, fork, scale)
    profile, network_class = network.profile_of(
        options, fork, model, training_set or test_sets[0], scale
    )
    weights = network.weights_of(options, fork)
    if training_set:
        profile["training"] = recipe.training_of(
            options, fork, model, network_class, training_set, gpus
        )
    elif weights is None:
        raise options.section("path").refusal("pretrain_network_g", "is missing: name the weights")
    _ignore_the_rest(options, is_training=training_set is not None)
    scoring.ignore_unused(options, has_tests=bool(test_sets))

    name = name or _default_name(file, is_training=training_set is not None)
    draft = Draft(workspace)
    wanted_method = name_from(f"{fork.root.name} {network_class.name}")
    method = draft.add_profile(wanted_method, name, profile, origin=file.name)
    if training_set:
        _add_experiment(draft, name, method, training_set, weights)
    else:
        baseline = {"method": method, "profile": name, "prior": NO_PRIOR, **(weights or {})}
        draft.add("baselines", name, baseline)
    _add_tests(draft, name, options, test_sets, profile["network"])
    try:
        loaded = draft.check()
    except VSRError as error:
        raise VSRError(f"{file} would give invalid entries, so none was added: {error}") from error
    return Translation(name, draft, loaded, account)


def _scale(options: Section) -> int:
    if "network_g" not in options:
        raise options.refusal("network_g", "is missing: give an option file of BasicSR")
    if "scale" not in options:
        raise options.refusal("scale", "is missing: only super-resolution can be imported")
    return int(options.take("scale", PositiveInt, "network.scale"))


def _ignore_the_rest(options: Section, is_training: bool) -> None:
    options.ignore("logger", because="it only affects logs and checkpoints")
    options.ignore("save_img", "suffix", "crop_border", because="BasicSR reads it under `val`")
    options.ignore("name", because="it only names BasicSR's folders")
    options.ignore(
        "dist_params",
        "find_unused_parameters",
        "use_static_graph",
        "auto_resume",
        because="it only affects how the processes run",
    )
    if not is_training:
        options.ignore("num_gpu", "manual_seed", "train", "network_d", because="nothing is trained")


def _default_name(file: Path, is_training: bool) -> str:
    """The file's name without `train_` or `test_`. A test's gets an ending, since both may exist."""
    name = re.sub("^(train|test)_", "", name_from(file.stem)) or "imported"
    return name if is_training else f"{name}_pretrained"


def _add_experiment(
    draft: Draft, name: str, method: str, dataset: Dataset, weights: dict[str, Any] | None
) -> None:
    corpus = draft.add_corpus(name_from(f"{dataset.name} train"), dataset.corpus, None)
    start = SCRATCH
    if weights:
        start = f"{name}_start"
        draft.add(
            "starts", start, {"network": method, "profile": name, "corpus": corpus, **weights}
        )
    experiment = {
        "method": method,
        "profile": name,
        "corpus": corpus,
        "degradation": params.GIVEN if dataset.kind.has_lr else IN_STEP,
        "prior": NO_PRIOR,
        "start": start,
    }
    draft.add("experiments", name, experiment)


def _add_tests(
    draft: Draft, name: str, options: Section, test_sets: list[Dataset], tested: dict[str, Any]
) -> None:
    """Add the tested corpora, and a suite that has the method tested on these alone.

    `tested` is the profile's `network`.
    """
    if not test_sets:
        options.account.notes.append(
            "The file has no validation set, so the network is tested on the workspace's corpora."
        )
        return
    corpora = []
    metrics = []
    for dataset in test_sets:
        test = scoring.test_of(dataset, options, tested["takes"])
        if dataset.section.peek("num_frame", int, 0) != tested.get("frames", 0) > 0:
            dataset.section.differs("num_frame", f"A window has {tested['frames']} frames.")
        wanted = name_from(f"{dataset.name} x{options.peek('scale', int)}")
        corpora.append(draft.add_corpus(wanted, dataset.corpus, test))
        metrics += test["metrics"]
    draft.test_given_clips()
    suite = {
        "title": str(options.take("name", Any, "the suite's title", name)),
        "methods": [name],
        "corpora": list(dict.fromkeys(corpora)),
        "degradations": [params.GIVEN],
        "metrics": list(dict.fromkeys(metrics)),
    }
    draft.add("suites", name, suite)
