"""The schema of params.yaml, which holds every choice that a result depends on. It is checked before any work starts.

No default here changes a result: params.yaml states every value that DVC has to track. Map keys become names of stages, folders
and MLflow tags, so they are lower-case words joined by `_`.
"""

from __future__ import annotations

from collections.abc import Container
from pathlib import Path
from typing import Any, TypeVar

from pydantic import ValidationError

from pipelines.params import faults, references, yaml_files
from pipelines.params.base import Name, Names, Split, Strict
from pipelines.params.corpora import (
    GIVEN,
    RENDERED,
    Collage,
    Corpus,
    Embedded,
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
from pipelines.params.methods import (
    Adaptation,
    Baseline,
    Diagnosed,
    Experiment,
    Join,
    Latents,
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
from pipelines.params.optimisation import (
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
    Psnr,
)
from pipelines.params.priors import (
    Dis,
    Felzenszwalb,
    FlowModel,
    FramesPrior,
    MaskModel,
    Prior,
    Raft,
    Sam,
)
from pipelines.params.splits import splits
from pipelines.support import checkout
from pipelines.support.errors import VSRError, unknown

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
    latents: dict[Name, Latents] = {}
    experiments: dict[Name, Experiment]
    baselines: dict[Name, Baseline]
    externals: dict[Name, External] = {}
    tests: Tests
    suites: dict[Name, Suite]

    def priors_of(self, kinds: Container[str]) -> dict[str, Prior]:
        """The models that compute any of these kinds of priors, by name."""
        masks, flow = "masks" in kinds, "flow" in kinds or "occlusion" in kinds
        return {
            name: model
            for name, model in self.priors.items()
            if (masks if isinstance(model, MaskModel) else flow)
        }

    @property
    def tested(self) -> dict[str, Experiment | Baseline | External]:
        """All baselines, experiments and external methods by name."""
        return {**self.baselines, **self.experiments, **self.externals}

    def stage(self, group: str, method: str, *keys: str) -> str:
        """The name of the DVC stage that restores, scores or measures a method: `restore@<method>-<key>-…`."""
        suffix = (
            "_baseline"
            if method in self.baselines
            else "_external"
            if method in self.externals
            else ""
        )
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
        raise VSRError(
            f"{Path.cwd()} is not in a workspace: change to one, or make one with `vsr init DIR`."
        )
    return root


def load(path: Path | None = None) -> Params:
    """Read and check params.yaml and the files next to it (`FILES`).

    Raises:
        VSRError: a file is missing or not YAML, a key or value is invalid, or a name is not defined. The message has a line for each
            entry with a fault. It names the key, and for a misspelt one the closest valid one.
    """
    path = path or find()
    tree = yaml_files.read(path)
    _check_version(tree, path)
    _check_no_externals(tree)
    for name, file in FILES.items():
        if name in tree:
            raise VSRError(f"{path.name}: {name!r} belongs in another file: move it to {file}.")
        tree[name] = yaml_files.read(path.parent / file)
    try:
        params = Params.model_validate(tree)
    except ValidationError as error:
        raise VSRError(_faults(error, path)) from error
    references.check(params)
    return params


def _check_version(tree: dict[str, object], path: Path) -> None:
    """Take the key `version` out of the content of params.yaml.

    Raises:
        VSRError: this release cannot read that version as it is.
    """
    version = tree.pop("version", 1 if FILES.keys() <= tree.keys() else 2)
    version = int(version) if isinstance(version, str) and version.isdecimal() else version
    if version == 1:
        raise VSRError(
            f"{path} has the format of an earlier release: run `vsr migrate` there, which keeps all that was trained."
        )
    if not isinstance(version, int) or version < 1:
        raise VSRError(
            f"{path.name}: 'version' is {version!r}: set it to {VERSION}, the version of this file's format."
        )
    if version > VERSION:
        raise VSRError(
            f"{path} has version {version} of its format, and this vsr reads up to {VERSION}: upgrade vsr."
        )


def _check_no_externals(tree: dict[str, Any]) -> None:
    """Check that no external method stands among the networks, whose stages need a profile and a prior."""
    for place in ("baselines", "experiments"):
        for name, chosen in tree[place].items() if isinstance(tree.get(place), dict) else ():
            if (
                isinstance(chosen, dict)
                and chosen.get("method") == EXTERNAL
                and chosen.keys() & {"results", "command"}
            ):
                raise VSRError(
                    f"params.yaml: {place}.{name} is an external method: move its line under the key `externals`."
                )


def _faults(error: ValidationError, path: Path) -> str:
    """One message for every entry that has a fault, each with the name of its file."""
    schema, said = Params.model_json_schema(), []
    for fault in faults.of_entries(error):
        place = str(fault["loc"][0]) if fault["loc"] else ""
        name, location = (
            (FILES[place], fault["loc"][1:]) if place in FILES else (Path(path.name), fault["loc"])
        )
        typed = (
            yaml_files.typed(path.parent / name, location)
            if fault["type"] == "string_type"
            else None
        )
        sentence = faults.sentence(fault, schema)
        if typed:
            sentence = f"{typed[0]} in line {typed[1]} is not read as text: put it in quotes, '{typed[0]}'."
        said.append(
            f"{name}: {sentence.replace(f'{place}.', '', 1) if place in FILES else sentence}"
        )
    return "\nerror: ".join(dict.fromkeys(said))


def entry(kind: str, entries: dict[str, T], name: str) -> T:
    """An entry of a map of params.yaml by name. `kind` is the word for such an entry in the error message.

    Raises:
        VSRError: there is no entry of that name; the message suggests the closest one.
    """
    if name not in entries:
        raise unknown(kind, name, entries)
    return entries[name]
