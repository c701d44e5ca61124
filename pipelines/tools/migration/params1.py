"""Converts a version 1 params.yaml, which also held recipes and methods, to version 2's files."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from itertools import count
from pathlib import Path

from ruamel.yaml.comments import CommentedMap

from pipelines import params
from pipelines.params.methods import IN_STEP
from pipelines.params.priors import NO_PRIOR
from pipelines.support.errors import VSRError
from pipelines.workspace import yaml_editor
from pipelines.workspace.yaml_editor import inline, replace

PARAMS = Path("params.yaml")

MAPS = (
    "corpora",
    "recipes",
    "masks",
    "flows",
    "methods",
    "starts",
    "joins",
    "experiments",
    "guided",
    "any_scale",
    "baselines",
    "suites",
)

_METRICS = ["psnr", "ssim"]
_FIXED = {"optimiser": {"kind": "adam", "betas": [0.9, 0.99], "decay": 0}, "precision": "float32"}
"""Training settings that were hard-coded in version 1."""


def is_version_1(tree: Mapping[str, object]) -> bool:
    """Whether a parsed params.yaml has the format of version 1."""
    return "version" not in tree and "guided" in tree


def convert(text: str, taken: Collection[str] = ()) -> dict[Path, str]:
    """Convert a version 1 params.yaml to the texts of params.yaml and the recipe files, by path.

    Every comment is preserved in one of them.

    Args:
        text: the old params.yaml.
        taken: names in use, which the new `priors` entries must avoid.

    Raises:
        VSRError: the text is not valid in version 1.
    """
    # ruamel.yaml attaches a comment to the line above it, so a section's heading would move with
    # the previous section.
    headings = {
        key: lines for lines, key in re.findall(r"^((?:#.*\n|\n)+)(?=(\w+):)", text, re.MULTILINE)
    }
    document = yaml_editor.load(re.sub(r"^(?:#.*\n|\n)+(?=\w+:)", "", text, flags=re.MULTILINE))
    try:
        _trainings(document)
        _options(document["methods"])
        _priors(document, taken)
        _tests(document)
        _experiments(document)
    except (KeyError, TypeError, AttributeError) as error:
        raise VSRError(
            f"params.yaml is not valid in version 1 ({error!r}): correct that, "
            "and run `vsr migrate` again."
        ) from error
    texts = {
        file: headings.get(key, "").lstrip() + yaml_editor.dump(document.pop(key)).lstrip()
        for key, file in params.FILES.items()
    }
    rest = re.sub(
        r"^(\w+):",
        lambda key: headings.get(key[1], "\n") + key[0],
        yaml_editor.dump(document),
        flags=re.MULTILINE,
    )
    written = rest + "".join(texts.values())
    if lost := [comment for comment in yaml_editor.comments(text) if comment not in written]:
        rest += "\n".join(["", "# Comments on keys of version 1 that have moved:", *lost, ""])
    return {PARAMS: rest, **texts}


def _trainings(document: CommentedMap) -> None:
    profiles = [profile for method in document["methods"].values() for profile in method.values()]
    trainings = [profile["training"] for profile in profiles if profile.get("training")]
    for training in (
        part
        for each in trainings
        for part in yaml_editor.parts(each)
        if isinstance(part, CommentedMap)
    ):
        keys = yaml_editor.own(training)
        if "parts" in keys:
            replace(training, "parts", "groups", training["parts"])
        if "reduction" in keys and "kind" not in keys:
            replace(
                training,
                "reduction",
                "losses",
                inline(
                    [{"kind": "charbonnier", "weight": 1, "reduction": str(training["reduction"])}]
                ),
            )
        if "scales" in keys:
            steps = inline([{"op": "bicubic"}])
            steps[0]["scale"] = training["scales"]
            replace(training, "scales", "degradation", steps if training["scales"] else None)
    for training in trainings:
        _write_out(training, {**_FIXED, "mirror": False, "recompute": False})
    for start in document["starts"].values():
        if start.get("training"):
            _write_out(start["training"], {**_FIXED, "ema": None})


def _options(methods: CommentedMap) -> None:
    all_options = [
        profile.get("options") for method in methods.values() for profile in method.values()
    ]
    for options in (
        part
        for each in all_options
        for part in yaml_editor.parts(each)
        if isinstance(part, CommentedMap)
    ):
        if "tbfm" in yaml_editor.own(options):
            replace(options, "tbfm", "range_filter", "similarity" if options["tbfm"] else "none")
        if "lps" in yaml_editor.own(options):
            replace(options, "lps", "points", "searched" if options["lps"] else "square")
            if options["points"] == "square":
                options["range_filter"] = "none"
    # LTE did not clamp the cell. Its profiles are copied because other methods share them.
    for name in ("basicvsr_lte", "basicvsr_plusplus_lte"):
        if name in methods:
            methods[name] = CommentedMap(
                {key: CommentedMap(profile.items()) for key, profile in methods[name].items()}
            )
            for profile in methods[name].values():
                profile["options"] = CommentedMap(
                    {**profile.get("options", {}), "clip_cell": False}
                )
                profile["options"].fa.set_flow_style()


def _priors(document: CommentedMap, taken: Collection[str]) -> None:
    """Move the models of `masks` and `flows` entries into a new `priors` section, under new names.

    Entries with the same model share one prior, because version 1 tested a network with all masks
    from the model that it was trained with.
    """
    priors = CommentedMap()
    computed = set()
    entries = [
        (entry, entry["model"])
        for entry in (*document["masks"].values(), *document["flows"].values())
    ]
    for entry, model in entries:
        if model["backend"] in ("sam", "sam2"):
            _write_out(model, {"masks_per_point": 3})
        for number in count(1):
            name = f"{model['backend']}_{number}".removesuffix("_1")
            if (
                name not in taken
                and dict(priors.get(name, model)) == dict(model)
                and (name, entry["frames"]) not in computed
            ):
                break
        priors[name] = model
        computed.add((name, entry["frames"]))
        if "model" in yaml_editor.own(entry):
            replace(entry, "model", "prior", name)
        else:
            entry["prior"] = name
    document.insert(list(document).index("masks"), "priors", priors)


def _tests(document: CommentedMap) -> None:
    tests = document["tests"]
    passes = [
        (test, {key: int(test[key]) for key in ("window", "overlap")})
        for test in tests["corpora"].values()
    ]
    for test, values in passes:
        if "window" in yaml_editor.own(test):
            replace(test, "window", "passes", inline(values))
        elif "overlap" in yaml_editor.own(test):
            test["passes"] = inline(values)
        if "overlap" in yaml_editor.own(test):
            del test["overlap"]
    for each in (*tests["corpora"].values(), *document["suites"].values()):
        _write_out(each, {"metrics": _METRICS})
    # Baselines were tested under all degradations in use.
    degradations = [
        *tests["degradations"],
        *tests.pop("guided"),
        *tests.pop("any_scale"),
        *document["degradations"],
    ]
    tests["degradations"] = inline(list(dict.fromkeys(map(str, degradations))))


def _experiments(document: CommentedMap) -> None:
    experiments = document["experiments"]
    for entry in (*experiments.values(), *document["baselines"].values()):
        _write_out(entry, {"prior": NO_PRIOR})
    for entry in document["guided"].values():
        if "masks" in yaml_editor.own(entry):
            replace(entry, "masks", "prior", document["masks"][entry["masks"]]["prior"])
    for entry in document["any_scale"].values():
        _write_out(entry, {"degradation": IN_STEP, "prior": NO_PRIOR})
    for section in (document.pop("guided"), document.pop("any_scale")):
        for name, entry in section.items():
            experiments[name] = entry
            experiments.fa.set_block_style()
        experiments.ca.items.update(section.ca.items)


def _write_out(mapping: CommentedMap, defaults: Mapping[str, object]) -> None:
    for key, value in defaults.items():
        if not yaml_editor.has(mapping, key):
            # Moved to the front: at the end it would follow the comment on the next entry.
            mapping[key] = inline(value) if isinstance(value, (list, dict)) else value
            if not mapping.fa.flow_style():
                mapping.move_to_end(key, last=False)
