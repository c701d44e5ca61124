"""The schema of params.yaml, which holds every choice that a result depends on.

The file is validated before any work starts. No default here changes a result: params.yaml states
every value that DVC has to track. Map keys become names of stages, folders and MLflow tags, so they
are lower-case words joined by `_`.

Read `Params` and `load` below first. `load` works in five steps:

1. `yaml_files.py` reads params.yaml and the recipe files.
2. `inheritance.py` completes the recipes that inherit from others.
3. pydantic validates each entry, and `faults.py` turns its errors into sentences.
4. `comparisons/` expands each comparison into ordinary entries.
5. `references.py` checks the names that entries use, and `controls.py` that claims are fair.

Most other files are the schema of one kind of entry, such as `corpora.py` or `methods.py`, built on
the types of `base.py`. `cells.py` and `splits.py` derive from valid params which work is needed.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from pathlib import Path
from typing import Any, Literal, TypeVar

from pydantic import PrivateAttr, ValidationError, field_validator

from pipelines.params import faults, inheritance, references, yaml_files
from pipelines.params.base import Name, Names, Split, Strict
from pipelines.params.claims import Claim, Margin
from pipelines.params.comparisons import expansion
from pipelines.params.comparisons.expanded import Expanded
from pipelines.params.comparisons.schema import Compared, Comparison
from pipelines.params.corpora import (
    GIVEN,
    RENDERED,
    Collage,
    Corpus,
    Embedded,
    Excerpts,
    Footage,
    OwnCorpus,
    Pairs,
    Parallax,
    Rdg,
    Reds,
    Rendered,
    TestSet,
    Unpaired,
    Vimeo90k,
)
from pipelines.params.degradations import Choice, Range, Recipe, Step
from pipelines.params.externals import EXTERNAL, External
from pipelines.params.methods import (
    Baseline,
    Experiment,
    Join,
    Latents,
    MethodProfile,
    Profile,
    Start,
)
from pipelines.params.optimisation import (
    L1,
    Adversarial,
    Charbonnier,
    Fft,
    FrameDifference,
    Huber,
    Learning,
    Loss,
    Mse,
    NetworkLoss,
    Optimiser,
    Perceptual,
    Period,
    Psnr,
    Texture,
    TrainingPrecision,
)
from pipelines.params.own_metrics import OwnMetric
from pipelines.params.priors import (
    Dis,
    Felzenszwalb,
    FlowModel,
    FramesPrior,
    MaskModel,
    OwnPrior,
    Prior,
    Raft,
    Sam,
)
from pipelines.params.side import GivenPrior
from pipelines.params.splits import splits
from pipelines.params.suites import Diagnosed, Passes, Suite, Test, Tests
from pipelines.params.training import Adaptation, BaseTraining, Training
from pipelines.support import checkout
from pipelines.support.errors import VSRError, unknown

VERSION = 3
"""The current format version of params.yaml, stated by its key `version`. A file without that key
has version 2, or 1 if it contains the recipes and methods itself."""

FILES = {"recipes": Path("recipes/degradations.yaml"), "methods": Path("recipes/methods.yaml")}
"""The maps of `Params` that have their own files next to params.yaml."""


ROOT = checkout.workspace_here() or checkout.SHIPPED
"""The workspace in which this process started, else the folder with the shipped params.yaml. Stages
run here, and paths of weights in params.yaml are relative to it; a Ray worker gets its driver's.
Other code takes the workspace as an argument, or from `workspace`."""


PROMPTED = ("star",)
"""The networks that take text. Asking their classes would import torch in every `dvc` command."""


class Params(Strict):
    """The validated content of params.yaml and of the recipe files next to it (`FILES`)."""

    corpora: dict[Name, Corpus]
    """Named sets of HR clips."""
    recipes: dict[Name, Recipe]
    """The content of `recipes/degradations.yaml`: lists of steps from HR to LR."""
    degradations: Names = []
    """The names of the degradations in `recipes/degradations.yaml` that experiments and tests may
    use."""
    priors: dict[Name, Prior] = {}
    """Models that compute masks, flow, or a prior of your own. Each is computed wherever a method
    with that `prior` is trained or tested."""
    masks: dict[Name, FramesPrior] = {}
    """Further frames to compute masks of, such as HR frames, each with an entry of `priors`. An
    entry for frames that a method reads only gives their stage a name."""
    flows: dict[Name, FramesPrior] = {}
    """Like `masks`, for optical flow."""
    methods: dict[Name, dict[Name, Profile]]
    """The content of `recipes/methods.yaml`: the profiles of each network."""
    comparisons: dict[Name, Comparison] = {}
    """Sets of methods that are trained alike. Each becomes experiments, tests and a suite."""
    starts: dict[Name, Start] = {}
    """Initial checkpoints of parts: flow networks, autoencoders and pretrained pipelines."""
    joins: dict[Name, Join] = {}
    """Pairs of networks that form one initial checkpoint."""
    latents: dict[Name, Latents] = {}
    """Trained denoisers with the latents of their training clips."""
    experiments: dict[Name, Experiment] = {}
    """Methods that are trained here."""
    baselines: dict[Name, Baseline] = {}
    """Methods that are tested without being trained here, such as bicubic interpolation or a
    network with pretrained weights."""
    externals: dict[Name, External] = {}
    """Other tools to compare with. Each gives a folder of its results, or a command to run."""
    metrics: dict[Name, OwnMetric] = {}
    """Your own metrics, which `tests` and `suites` name like the others."""
    tests: Tests
    """The corpora and degradations to test on, and how each corpus is restored and scored. With
    `comparisons`, the key is optional."""
    cells: Literal["all", "named"] | None = None
    """Which method is tested on which pair. By default, `all` methods are tested on all test pairs.
    With `named`, a method that a suite or claim lists is tested only on the pairs of those suites
    and claims. LR clips and priors that nothing reads are then not made. With `comparisons`, the
    default is `named`."""
    suites: dict[Name, Suite] = {}
    """The tables of the report."""
    claims: dict[Name, Claim] = {}
    """Ablations. Each compares experiments with and without some part, and the report gives it a
    verdict."""
    margins: dict[str, Margin] = {}
    """For each metric, how much worse than the best method a faster one may score and still be
    recommended. By default only `psnr` has a margin, of 0.2 dB."""

    _expanded: Expanded = PrivateAttr(default_factory=lambda: Expanded({}))

    @property
    def expanded(self) -> Expanded:
        """The entries as they are written, together with those that `comparisons` generate."""
        return self._expanded

    @property
    def compared(self) -> dict[str, Compared]:
        """The tested experiments that `comparisons` generate, each with its place in the table."""
        return self._expanded.compared

    @property
    def pretrainings(self) -> set[str]:
        """The experiments that stand in for shipped weights, for rows with `start: pretrained`."""
        return {place.pretrained for place in self.compared.values() if place.pretrained}

    @field_validator("methods", mode="before")
    @classmethod
    def _inherit(cls, methods: Any) -> Any:
        return inheritance.completed(methods) if isinstance(methods, dict) else methods

    def priors_of(self, kinds: Container[str]) -> dict[str, MaskModel | FlowModel | OwnPrior]:
        """Return the entries of `priors` that compute any of `kinds` (masks, flow, occlusion).

        A user's own prior can be of any kind, so it is always among them.
        """
        fitting: tuple[type[MaskModel | FlowModel | OwnPrior], ...] = (OwnPrior,)
        if "masks" in kinds:
            fitting += (Sam, Felzenszwalb)
        if "flow" in kinds or "occlusion" in kinds:
            fitting += (Raft, Dis)
        return {name: model for name, model in self.priors.items() if isinstance(model, fitting)}

    @property
    def own_priors(self) -> dict[str, OwnPrior]:
        """The entries of `priors` that a user's own code computes."""
        return {name: model for name, model in self.priors.items() if isinstance(model, OwnPrior)}

    @property
    def given_priors(self) -> dict[str, GivenPrior]:
        """The entries of `priors` that come with a corpus as its side information."""
        return {name: model for name, model in self.priors.items() if isinstance(model, GivenPrior)}

    def in_order_of_kinds(self, priors: Iterable[str]) -> list[str]:
        """Sort the names of priors: given ones, masks, flow, a renderer's buffers, then a user's own.

        Only the order of a user's own priors has a meaning, so it is kept. Other lists of the same
        priors thus give the same keys.
        """

        def rank(name: str) -> tuple[int, str]:
            model = self.priors.get(name)
            if isinstance(model, GivenPrior):
                return 0, model.side
            if isinstance(model, MaskModel):
                return 1, ""
            if isinstance(model, FlowModel):
                return 2, ""
            return 3 if name == RENDERED else 4, ""

        return sorted(priors, key=rank)

    def priors_for(self, method: str) -> list[str]:
        """The names of a tested method's priors, `in_order_of_kinds`. Other tools have none."""
        if method in self.externals:
            return []
        return self.in_order_of_kinds(self.networks_tested[method].prior_names)

    def profile_of(self, method: str) -> Profile:
        """The profile of a baseline, or that of an experiment with its keys under `training`."""
        chosen = self.experiments.get(method) or self.baselines[method]
        profile = self.methods[chosen.method][chosen.profile]
        return chosen.overridden(profile) if isinstance(chosen, Experiment) else profile

    def profile_name(self, method: str) -> str:
        """A name that only `profile_of(method)` has among the profiles of its network."""
        chosen = self.experiments.get(method) or self.baselines[method]
        is_overridden = isinstance(chosen, Experiment) and chosen.has_own_recipe
        return f"{chosen.profile}@{method}" if is_overridden else chosen.profile

    @property
    def networks_tested(self) -> dict[str, Experiment | Baseline]:
        """All baselines and experiments by name."""
        return {**self.baselines, **self.experiments}

    @property
    def tested(self) -> dict[str, Experiment | Baseline | External]:
        """All baselines, external methods and tested experiments by name."""
        tested = {name: each for name, each in self.experiments.items() if each.tested_under != []}
        return {**self.baselines, **tested, **self.externals}

    def suite_of(self, claim: str) -> Suite:
        """Return the methods, test pairs and metric that a claim needs, as a suite.

        A claim without a `corpus` is tested on all corpora that are scored by its metric.
        """
        entry = self.claims[claim]
        scored = [name for name, test in self.tests.corpora.items() if entry.metric in test.metrics]
        return Suite(
            title=entry.title or claim,
            methods=entry.experiments,
            corpora=[entry.corpus] if entry.corpus else scored,
            degradations=[entry.degradation],
            metrics=[entry.metric],
        )

    def prompt_for(self, method: str, corpus: str) -> str:
        """The prompt that a method gets on a corpus; empty if it takes no text, or there is none."""
        return (self._takes_text(method) and self.corpora[corpus].prompt) or ""

    def reads_captions(self, method: str, corpus: str) -> bool:
        """Whether a method takes text, and the clips of a corpus may have captions."""
        return self._takes_text(method) and self.corpora[corpus].may_have_captions

    def _takes_text(self, method: str) -> bool:
        return method not in self.externals and self.networks_tested[method].method in PROMPTED


def find() -> Path:
    """Return the path of the current workspace's params.yaml, or else of the one in `ROOT`."""
    return (checkout.workspace_here() or ROOT) / "params.yaml"


def workspace() -> Path:
    """Return the root folder of the current workspace, where results are read and written.

    Raises:
        VSRError: the project is installed as a package and the working directory is not inside a
            workspace.
    """
    root = find().parent
    if checkout.INSTALLED and root == checkout.SHIPPED:
        raise VSRError(
            f"{Path.cwd()} is not in a workspace: change to one, or make one with `vsr init DIR`."
        )
    return root


def load(path: Path | None = None) -> Params:
    """Read and validate params.yaml and the recipe files next to it (`FILES`).

    Raises:
        VSRError: a file is missing or not YAML, a key or value is invalid, or a name is not
            defined. The message has one line per invalid entry. It names the key, and suggests the
            closest valid key for a misspelt one.
    """
    path = path or find()
    tree = yaml_files.read(path)
    _check_version(tree, path)
    _check_no_externals(tree)
    for name, file in FILES.items():
        if name in tree:
            raise VSRError(f"{path.name}: {name!r} belongs in another file: move it to {file}.")
        tree[name] = yaml_files.read(path.parent / file)
    inheritance.add_defaults(tree["methods"], path.parent)
    if tree.get("comparisons"):
        tree["tests"] = _with_empty_defaults(tree.get("tests", {}))
    params = _validate(tree, path)
    _check_integers(params.model_dump(exclude=set(FILES)), path.name)
    expanded = Expanded(tree)
    if params.comparisons:
        expanded = Expanded.of(tree, expansion.expand(params, path.parent))
        params = _validate(expanded.tree, path)
    params._expanded = expanded
    references.check(params)
    return params


def _with_empty_defaults(tests: object) -> object:
    return {"corpora": {}, "degradations": [], **tests} if isinstance(tests, dict) else tests


def _validate(tree: dict[str, Any], path: Path) -> Params:
    try:
        return Params.model_validate(tree)
    except ValidationError as error:
        raise VSRError(_faults(error, path)) from error


def _check_integers(value: object, file: str, keys: tuple[str, ...] = ()) -> None:
    """Refuse a whole number beyond 64 bits, which libraries would meet only in a stage.

    The `options` of a user's own code may have any.
    """
    if isinstance(value, int) and not -(2**63) <= value < 2**63:
        raise VSRError(f"{file}: {'.'.join(keys)!r} is {value}: set it to a smaller number.")
    if isinstance(value, dict | list | tuple) and "options" not in keys:
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            _check_integers(inner, file, (*keys, str(key)))


def _check_version(tree: dict[str, object], path: Path) -> None:
    """Remove the key `version` from the parsed params.yaml, and check that it is supported.

    Raises:
        VSRError: the version is invalid, newer than this release, or needs `vsr migrate`.
    """
    version = tree.pop("version", 1 if FILES.keys() <= tree.keys() else 2)
    version = int(version) if isinstance(version, str) and version.isdecimal() else version
    if version == 1:
        raise VSRError(
            f"{path} has the format of an earlier release: run `vsr migrate` there, which keeps "
            "all that was trained."
        )
    if not isinstance(version, int) or version < 1:
        raise VSRError(
            f"{path.name}: 'version' is {version!r}: set it to {VERSION}, the version of this "
            "file's format."
        )
    if version > VERSION:
        raise VSRError(
            f"{path} has version {version} of its format, and this vsr reads up to {VERSION}: "
            "upgrade vsr."
        )


def _check_no_externals(tree: dict[str, Any]) -> None:
    """Reject external methods that are listed under `baselines` or `experiments`.

    The stages of those sections need a profile and a prior, which external methods lack.
    """
    for section in ("baselines", "experiments"):
        for name, definition in (
            tree[section].items() if isinstance(tree.get(section), dict) else ()
        ):
            if (
                isinstance(definition, dict)
                and definition.get("method") == EXTERNAL
                and definition.keys() & {"results", "command"}
            ):
                raise VSRError(
                    f"params.yaml: {section}.{name} is an external method: move its line under the "
                    "key `externals`."
                )


def _faults(error: ValidationError, path: Path) -> str:
    """Format a validation error as one line per invalid entry, prefixed with its file name."""
    schema, errors = Params.model_json_schema(), error.errors()
    lines = []
    for fault in faults.of_entries(error):
        section = str(fault["loc"][0]) if fault["loc"] else ""
        name, location = (
            (FILES[section], fault["loc"][1:])
            if section in FILES
            else (Path(path.name), fault["loc"])
        )
        unquoted = (
            yaml_files.typed(path.parent / name, location)
            if fault["type"] == "string_type"
            else None
        )
        sentence = faults.sentence(fault, schema, errors)
        if unquoted:
            sentence = (
                f"{unquoted[0]} in line {unquoted[1]} is not read as text: put it in quotes, "
                f"'{unquoted[0]}'."
            )
        lines.append(
            f"{name}: {sentence.replace(f'{section}.', '', 1) if section in FILES else sentence}"
        )
    return "\nerror: ".join(dict.fromkeys(lines))


def entry[T](kind: str, entries: dict[str, T], name: str) -> T:
    """Return `entries[name]` from a section of params.yaml.

    `kind` names such an entry in the error message, e.g. "corpus".

    Raises:
        VSRError: there is no entry of that name; the message suggests the closest one.
    """
    if name not in entries:
        raise unknown(kind, name, entries)
    return entries[name]
