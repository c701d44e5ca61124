"""The schema of params.yaml, which holds every choice that a result depends on. It is checked before any work starts.

No default here changes a result: params.yaml states every value that DVC has to track. Map keys become names of stages, folders
and MLflow tags, so they are lower-case words joined by `_`.
"""

from __future__ import annotations

from collections.abc import Container
from pathlib import Path
from typing import Any, TypeVar

import yaml
from pydantic import ValidationError

from pipelines import checkout
from pipelines.errors import VSRError, unknown
from pipelines.params import faults, references
from pipelines.params.base import Name, Names, Split, Strict
from pipelines.params.corpora import (
    GIVEN,
    RENDERED,
    Corpus,
    Footage,
    Pairs,
    Parallax,
    Reds,
    Rendered,
    TestSet,
    Unpaired,
    Vimeo90k,
)
from pipelines.params.degradations import (
    X264,
    Anisotropic,
    Bicubic,
    Blur,
    Choice,
    Drawn,
    Fit,
    Gaussian,
    GaussianNoise,
    Jpeg,
    Mpeg4,
    PoissonNoise,
    Range,
    Recipe,
    Resize,
    Sharpen,
    Step,
    Temporal,
)
from pipelines.params.externals import EXTERNAL, External
from pipelines.params.learning import (
    L1,
    Adversarial,
    Charbonnier,
    Discriminator,
    Fft,
    FrameDifference,
    Huber,
    Learning,
    Loss,
    Mse,
    NetworkLoss,
    Optimiser,
    OutputLoss,
    Perceptual,
    Period,
    Precision,
)
from pipelines.params.methods import (
    Adaptation,
    Baseline,
    Diagnosed,
    Experiment,
    Join,
    Meta,
    MethodProfile,
    ParameterGroup,
    Passes,
    Profile,
    Schedule,
    Start,
    Suite,
    Test,
    Tests,
    Training,
)
from pipelines.params.priors import Dis, Felzenszwalb, FlowModel, FramesPrior, MaskModel, Prior, Raft, Sam
from pipelines.params.splits import splits

T = TypeVar("T")

VERSION = 3
"""The version of the format of params.yaml, which its key `version` states. Without that key it is 2, or 1 if it has the `recipes`."""

FILES = {"recipes": Path("recipes/degradations.yaml"), "methods": Path("recipes/methods.yaml")}
"""The maps of `Params` that have their own files next to params.yaml."""


ROOT = checkout.workspace_here() or checkout.SHIPPED
"""The workspace in which this process started, else the folder with the shipped params.yaml. Stages run here."""


class Params(Strict):
    """The content of params.yaml and of `FILES`."""

    corpora: dict[Name, Corpus]
    recipes: dict[Name, Recipe]
    degradations: Names
    priors: dict[Name, Prior]
    masks: dict[Name, FramesPrior]
    flows: dict[Name, FramesPrior]
    methods: dict[Name, dict[Name, Profile]]
    starts: dict[Name, Start]
    joins: dict[Name, Join]
    experiments: dict[Name, Experiment]
    baselines: dict[Name, Baseline]
    externals: dict[Name, External] = {}
    tests: Tests
    suites: dict[Name, Suite]

    def priors_of(self, kinds: Container[str]) -> dict[str, Prior]:
        """The models that compute any of these kinds of priors, by name."""
        masks, flow = "masks" in kinds, "flow" in kinds or "occlusion" in kinds
        return {name: model for name, model in self.priors.items() if (masks if isinstance(model, MaskModel) else flow)}

    @property
    def tested(self) -> dict[str, Experiment | Baseline | External]:
        """All baselines, experiments and external methods by name."""
        return {**self.baselines, **self.experiments, **self.externals}

    def stage(self, group: str, method: str, *keys: str) -> str:
        """The name of the DVC stage that restores, scores or measures a method: `restore@<method>-<key>-…`."""
        suffix = "_baseline" if method in self.baselines else "_external" if method in self.externals else ""
        return f"{group}{suffix}@{'-'.join((method, *keys))}"


def find() -> Path:
    """The params.yaml of the workspace that the working directory lies in, else the one in `ROOT`."""
    return (checkout.workspace_here() or ROOT) / "params.yaml"


def workspace() -> Path:
    """The folder of `find`, to read results from or write to.

    Raises:
        VSRError: there is none, since the project is installed and the working directory lies in no workspace.
    """
    root = find().parent
    if checkout.INSTALLED and root == checkout.SHIPPED:
        raise VSRError(f"{Path.cwd()} is not in a workspace: change to one, or make one with `vsr init DIR`.")
    return root


def load(path: Path | None = None) -> Params:
    """Read and check params.yaml and the files next to it (`FILES`).

    Raises:
        VSRError: a file is missing or not YAML, a key or value is invalid, or a name is not defined. The message names the key, and
            for a misspelt one the closest valid one.
    """
    path = path or find()
    tree = _read(path)
    _check_version(tree, path)
    _check_no_externals(tree)
    for name, file in FILES.items():
        if name in tree:
            raise VSRError(f"{path.name}: {name!r} belongs in another file: move it to {file}.")
        tree[name] = _read(path.parent / file)
    try:
        params = Params.model_validate(tree)
    except ValidationError as error:
        raise VSRError(_fault(error, path.name)) from error
    references.check(params)
    return params


def _check_version(tree: dict[str, Any], path: Path) -> None:
    """Take the key `version` out of the content of params.yaml.

    Raises:
        VSRError: this release cannot read that version as it is.
    """
    version = tree.pop("version", 1 if FILES.keys() <= tree.keys() else 2)
    if version == 1:
        raise VSRError(f"{path} has the format of an earlier release: run `vsr migrate` there, which keeps all that was trained.")
    if not isinstance(version, int) or version < 1:
        raise VSRError(f"{path.name}: 'version' is {version!r}: set it to {VERSION}, the version of this file's format.")
    if version > VERSION:
        raise VSRError(f"{path} has version {version} of its format, and this vsr reads up to {VERSION}: upgrade vsr.")


def _check_no_externals(tree: dict[str, Any]) -> None:
    """Check that no external method stands among the networks, whose stages need a profile and a prior."""
    for place in ("baselines", "experiments"):
        for name, chosen in tree[place].items() if isinstance(tree.get(place), dict) else ():
            if isinstance(chosen, dict) and chosen.get("method") == EXTERNAL and chosen.keys() & {"results", "command"}:
                raise VSRError(f"params.yaml: {place}.{name} is an external method: move its line under the key `externals`.")


class _Loader(yaml.CSafeLoader):
    """A YAML loader that rejects duplicate keys, of which PyYAML silently takes the last.

    It parses by libyaml, ten times as fast as PyYAML's default.
    """

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        keys = [key.value for key, _ in node.value if isinstance(key, yaml.ScalarNode)]
        for index, (key, _) in enumerate(node.value):
            if isinstance(key, yaml.ScalarNode) and key.value in keys[:index]:
                raise yaml.constructor.ConstructorError(None, None, f"the key {key.value!r} appears twice", key.start_mark)
        return super().construct_mapping(node, deep)


def _read(path: Path) -> dict[str, Any]:
    try:
        tree = yaml.load(path.read_text(encoding="utf-8"), _Loader)
    except FileNotFoundError as error:
        raise VSRError(f"{path} does not exist: restore it, e.g. from a new workspace that `vsr init DIR` makes.") from error
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        raise VSRError(f"{path} is not UTF-8 at line {line}: save it as UTF-8, e.g. with `iconv -f latin1 -t utf-8`.") from error
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        where = f" at line {mark.line + 1}, column {mark.column + 1}" if mark else ""
        raise VSRError(
            f"{path} is not valid YAML{where} ({getattr(error, 'problem', None) or error}): correct that line."
        ) from error
    if not isinstance(tree, dict):
        raise VSRError(f"{path} is not a mapping: it needs the same top-level keys as the one that `vsr init` writes.")
    return tree


def _fault(error: ValidationError, name: str) -> str:
    """The message of the most important fault, with the name of its file."""
    schema = Params.model_json_schema()
    fault = faults.most_important(error)
    place = str(fault["loc"][0]) if fault["loc"] else ""
    sentence = faults.sentence(fault, schema)
    return f"{FILES[place]}: {sentence.replace(f'{place}.', '', 1)}" if place in FILES else f"{name}: {sentence}"


def entry(kind: str, entries: dict[str, T], name: str) -> T:
    """An entry of a map of params.yaml by name. `kind` is the word for such an entry in the error message.

    Raises:
        VSRError: there is no entry of that name; the message suggests the closest one.
    """
    if name not in entries:
        raise unknown(kind, name, entries)
    return entries[name]
