"""Translates a whole option file into entries of a workspace."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import PositiveInt

from pipelines import params
from pipelines.params.methods import IN_STEP, SCRATCH
from pipelines.params.priors import NO_PRIOR
from pipelines.support.errors import VSRError
from pipelines.tools.basicsr import (
    custom_code,
    datasets,
    known_classes,
    network,
    network_inputs,
    option_file,
    recipe,
    scoring,
)
from pipelines.tools.basicsr.account import Account, Fate, Section
from pipelines.tools.basicsr.datasets import Dataset
from pipelines.tools.basicsr.draft import Draft, name_from
from pipelines.tools.basicsr.fork import Fork, root_of
from pipelines.tools.basicsr.known_classes import ModelClass

_OF_TRAINNER = ("use_amp", "amp_bf16", "use_channels_last", "fast_matmul")
"""Keys at the top of traiNNer-redux's files, which have no `model_type`."""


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
    _check_format(options)
    scale = int(options.take("scale", PositiveInt, "network.scale"))
    fork = Fork(fork_root or root_of(file), workspace)
    if not fork.has_basicsr:
        account.to_do.append("BasicSR is not installed: run `pip install --no-deps basicsr`.")
    model = known_classes.model_class(options, fork)
    takes = network_inputs.takes_of(options, model, fork)
    training_set, test_sets = datasets.read(options, fork, scale, takes)
    profile, network_class = network.profile_of(
        options, fork, model, training_set or test_sets[0], scale, takes
    )
    weights = network.weights_of(options, fork)
    if training_set:
        profile["as_published"] = True
        profile["training"] = recipe.training_of(
            options, fork, model, network_class, training_set, takes, gpus
        )
    elif weights is None:
        raise network.missing_weights(options)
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
    if test_sets:
        _add_tests(draft, name, options, test_sets, profile["network"])
        scoring.check_code(options, test_sets, fork)
    else:
        _add_suite_of_workspace(draft, name, options)
    _check_unread(account, model, [*test_sets, training_set] if training_set else test_sets)
    for class_name, doubt in fork.doubts.items():
        account.record((class_name,), Fate.DIFFERS, doubt)
    try:
        loaded = draft.check()
    except VSRError as error:
        raise VSRError(f"{file} would give invalid entries, so none was added: {error}") from error
    return Translation(name, draft, loaded, account)


def _check_format(options: Section) -> None:
    """Refuse a file that is not BasicSR's, or not for super-resolution."""
    if "network_g" not in options:
        raise options.refusal("network_g", "is missing: give an option file of BasicSR")
    if "model_type" not in options and any(key in options for key in _OF_TRAINNER):
        raise VSRError(
            f"{options.account.file} has the format of traiNNer-redux, which differs from BasicSR's "
            "and cannot be imported: name its network in a profile (docs/own-code.md)."
        )
    if "scale" not in options:
        raise options.refusal("scale", "is missing: only super-resolution can be imported")


def _check_unread(account: Account, model: ModelClass, data_sets: list[Dataset]) -> None:
    """Turn the keys that BasicSR would not read, but the fork's own methods do, into differences."""
    for path in account.unread:
        holder = next((each for each in data_sets if each.section.holds(path)), None)
        readers = custom_code.readers(holder.kind.custom if holder else model.custom, path[-1])
        if readers and account.is_without_effect(path):
            account.record(
                path, Fate.DIFFERS, f"It is not carried over, but {readers[0]} reads it."
            )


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
    """Name an import after its file, without `train_` or `test_`.

    A test's name gets a suffix, because a training of the same name may exist.
    """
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


def _add_suite_of_workspace(draft: Draft, name: str, options: Section) -> None:
    """For a file without a validation set, add a suite of the tests that the workspace has."""
    tests = draft.before.tests
    if not tests.corpora or not tests.degradations:
        options.account.notes.append(
            "Neither the file nor the workspace has a test set, so the network gets no score."
        )
        return
    options.account.notes.append(
        "The file has no validation set, so the network is tested on the workspace's corpora."
    )
    if name in draft.before.suites and name in draft.before.suites[name].methods:
        return  # from an earlier import, since which the workspace may have got more tests
    metrics = [metric for test in tests.corpora.values() for metric in test.metrics]
    suite = {
        "title": str(options.take("name", Any, "the suite's title", name)),
        "methods": [name],
        "corpora": list(tests.corpora),
        "degradations": list(tests.degradations),
        "metrics": list(dict.fromkeys(metrics)),
    }
    draft.add("suites", name, suite)
