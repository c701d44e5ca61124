"""The schemas of a method's profiles, and of the experiments, baselines and starts that use them."""

from __future__ import annotations

from collections.abc import Container
from itertools import product
from typing import Annotated, Any, Literal, Self

from pydantic import (
    AfterValidator,
    ConfigDict,
    Field,
    PositiveInt,
    model_validator,
)

from pipelines.params.base import (
    Name,
    Names,
    OneOrMore,
    Seed,
    Strict,
    as_list,
    check_sha256,
    optional,
)
from pipelines.params.own_code import WorkspacePath, check_reference
from pipelines.params.priors import NO_PRIOR, PriorNames, TakenPriors, names_in
from pipelines.params.training import Adaptation, BaseTraining, Training

PIPELINE = "pipeline"
"""The `network` of entries in `starts` that are pretrained diffusion pipelines."""

IN_STEP = "in_step"
"""The degradation of experiments that degrade HR crops in every training step."""

SCRATCH = "scratch"
"""The `start` of experiments that begin with random weights."""

DOUBLING = ("ada_lite", "ada_tsr", "ada_vsr", "cascade", "temporal_profile", "zooming_slowmo")
"""Our networks that double the frame rate. The others keep it."""

MOST_STORES = 20
"""The most clip stores of one training. In dvc.yaml, a stage has a fixed number of dependencies."""
MOST_HELD_OUT = 5
"""The most further corpora that a training depends on one by one, to leave out their clips."""
MOST_READS = MOST_STORES + MOST_HELD_OUT
"""The most inputs of a training beside its first HR clips, with its initial checkpoint and points."""


class Tiles(Strict):
    """Restores a clip in overlapping tiles, as VRT's authors do.

    `size` and `overlap` are each [frames, LR pixels]. Where tiles overlap, their results are
    averaged. Each tile first drops `overlap` / 2 restored pixels at the edges that face another
    tile.
    """

    size: Annotated[list[PositiveInt], Field(min_length=2, max_length=2)]
    overlap: Annotated[list[Annotated[int, Field(ge=0)]], Field(min_length=2, max_length=2)]

    @model_validator(mode="after")
    def _check_overlap(self) -> Self:
        if any(overlap >= size for size, overlap in zip(self.size, self.overlap, strict=True)):
            raise ValueError("set `overlap` below `size`")
        return self


class ExistingNetwork(Strict):
    """An existing `nn.Module` that is used unchanged. It maps RGB in [0, 1] to the same range.

    It keeps the weights that its constructor draws, unless its recipe has `initial: near_base` and
    it has a layer `last`. All that a call changes on `self` while restoring is undone when the call
    returns, and it must not change parameters. Its state dict must hold only tensors.
    """

    model_config = ConfigDict(serialize_by_alias=True)

    class_: Annotated[str, AfterValidator(check_reference)] = Field(alias="class")
    """`package.module.Class`, or `file.py:Class` with a path from the workspace. A function that
    returns the module works too. It is called with the profile's `options`."""
    scale: PositiveInt
    """The upscaling factor: the size of the output divided by that of the input."""
    takes: Literal["image", "window", "clip"]
    """The input of the network. An `image` is (N, 3, H, W). A `clip` is (N, T, 3, H, W), and the
    network restores all its frames. A `window` has the same axes, but the network restores only its
    middle frame."""
    frames: PositiveInt | None = None
    """With `takes: window`, the number of frames in the window, which must be odd. With
    `takes: clip`, the fewest frames that the network accepts."""
    pad_to: PositiveInt | None = None
    """Pad frames by reflection until their sides are multiples of this, and crop the output."""
    output: Annotated[int, Field(ge=0)] | str | None = None
    """If the network returns several tensors with the shape of the restored frames: the index or
    key of the right one."""
    tiles: Tiles | None = optional()
    """Restore clips in these tiles, each padded by `pad_to`."""
    priors: TakenPriors | None = optional()
    """The priors that `forward` takes as keyword arguments, with the same leading axes as the
    frames. List our kinds by name, as in `[masks]`. For a prior of your own, state its shape, as in
    `{features: {channels: 384, stride: 4}}`."""

    @model_validator(mode="after")
    def _check_frames(self) -> Self:
        if self.takes == "window" and (self.frames or 0) % 2 == 0:
            raise ValueError("set `frames` to the length of the window, an odd number")
        if self.tiles and self.takes != "clip":
            raise ValueError("`tiles` are for `takes: clip`: remove them")
        if self.tiles and self.priors:
            raise ValueError("a network with `priors` cannot have `tiles`: remove one of them")
        if self.takes == "image" and self.frames not in (None, 1):
            raise ValueError("an image is one frame: remove `frames`")
        return self


class Profile(Strict):
    """One configuration of a method: the options of `models.create`, and how it is trained.

    `published` is the paper's profile; networks that no paper has, such as `star_mini`, lack it.
    `vimeo` is the paper's profile for Vimeo-90K, if it differs. Without `training`, an experiment
    uses its initial checkpoint unchanged. With `adaptation`, the network adapts to each clip before
    restoring it.
    """

    network: ExistingNetwork | None = optional()
    """An existing `nn.Module` to use as this method, if the method is not built in or registered by
    your code. A method has only one class. Profiles without this key take it from the method's
    first profile that has it."""
    options: dict[str, Any] = {}
    """The keyword arguments of the network's class."""
    files: list[WorkspacePath] | None = optional()
    """Files or folders that your network reads through a library that bypasses Python, such as
    OpenCV. Other files are noticed without this key."""
    as_published: bool | None = optional()
    """Train as the authors' code does, even where that harms the result: the moving average has its
    full decay from the first step, and `flips` may turn an anisotropic blur. The papers' profiles
    and imports from BasicSR set it. A profile that inherits their `training` does not get it."""
    training: Training | None = None
    adaptation: Adaptation | None = None

    @model_validator(mode="after")
    def _tell_the_recipe(self) -> Self:
        # The key is not one of the recipe's, so that neither `inherits` nor YAML's `<<` copies it.
        if self.training is not None and self.as_published:
            self.training._as_published = True
        return self

    @property
    def arguments(self) -> dict[str, Any]:
        """The keyword arguments that `models.create` needs to build this profile's network.

        For an existing `network`, they include its settings but not its class. Checkpoints store
        these arguments, and must not name code to import.
        """
        if self.network is None:
            return self.options
        return {"options": self.options, **self.network.model_dump(exclude={"class_"})}


def published_profile(profiles: Container[str], corpus: str | None) -> str:
    """Return the name of the profile that reproduces the paper's training on a corpus.

    Args:
        profiles: the profiles of the method.
        corpus: the training corpus; None for a method without training.
    """
    return "vimeo" if corpus == "vimeo90k" and "vimeo" in profiles else "published"


class MethodProfile(Strict):
    """A method and one of its profiles."""

    method: Name
    profile: Name


class GivenWeights(Strict):
    """Optional pretrained weights."""

    weights: str | None = None
    """The name of published weights, or a path, which has a `/` or begins with `.` or `~`."""
    sha256: Annotated[str, Field(pattern="^[0-9a-f]{8,64}$")] | None = None
    """The SHA-256 checksum of the file `weights`, or at least its first 8 digits. A path requires
    it, because it ties every result to the file's content."""
    key: str | None = optional()
    """The entry of the checkpoint file to load, such as BasicSR's `params_ema`. Without `key` and
    `strict`, averaged (EMA) weights are preferred."""
    strict: bool | None = optional()
    """With `false`, tensors that the file lacks or has in another shape are skipped with a warning.
    By default they are an error."""

    @model_validator(mode="after")
    def _check_sha256(self) -> Self:
        # A pipeline is a folder, whose checksum `pipelines.weights.pretrained` checks.
        if getattr(self, "network", None) != PIPELINE:
            check_sha256(self.weights, self.sha256)
        return self


class Start(GivenWeights):
    """A network that experiments use as their initial checkpoint. It is not tested itself.

    A flow network is either given as `weights`, or trained here by `training` on a `corpus` with
    exact flow. The autoencoder of latent diffusion is trained here on the HR clips of `corpus`.

    `network: pipeline` is a pretrained diffusion pipeline. Its `weights` are `owner/name@revision`
    on huggingface.co, or a folder with its `sha256`.

    With `profile`, `network` names a whole method, which is loaded from `weights`.
    """

    network: Name
    options: dict[str, Any] = {}
    profile: Name | None = optional()
    """A profile of the method `network`, whose options apply in place of `options`."""
    corpus: Name
    training: BaseTraining | None = None


class Join(Strict):
    """Two trained networks that together form the initial checkpoint of an experiment.

    IconVSR, for example, has parts of both.
    """

    first: Name
    second: Name


class Latents(Strict):
    """The initial checkpoint for the second training stage of latent diffusion.

    It is the trained experiment `start`, with the latents that it samples for the training clips of
    `corpus` under `degradation`. Both may be lists, and must be those of the experiment.
    """

    start: Name
    corpus: OneOrMore
    degradation: OneOrMore

    @property
    def pairs(self) -> list[tuple[str, str]]:
        """Each (corpus, degradation) that it has latents of."""
        return list(product(as_list(self.corpus), as_list(self.degradation)))

    @property
    def sampled_on(self) -> str:
        """Its pairs as text, like `Experiment.trained_on`."""
        return "/".join("+".join(as_list(names)) for names in (self.corpus, self.degradation))


class Experiment(MethodProfile):
    """A method trained here on a corpus.

    `degradation` names the LR clips to train on, or is `in_step` to degrade HR crops in every step
    by the `degradation` of the profile. `prior` names a prior that the network reads, or several
    as in `[sam, raft]`. `start` names the initial checkpoint (a start, join, latents, baseline or
    another experiment), or is `scratch` for random weights. `seed` replaces the seed of the
    profile. Experiments that differ only in their seed count as repetitions of one experiment.

    `corpus` and `degradation` may be lists. The network then learns every clip under every
    degradation. Each sample has one degradation, and all are equally likely.

    A corpus is drawn in proportion to its frames, and the degradations must have one scale and one
    frame rate. `training` replaces keys of the profile's recipe for this experiment alone.
    """

    model_config = ConfigDict(serialize_by_alias=True)

    corpus: OneOrMore
    degradation: OneOrMore
    prior: PriorNames = NO_PRIOR
    start: Name = SCRATCH
    seed: Seed | None = None
    strict: bool | None = optional()
    """With `false`, a module that differs from that of `start` gets the tensors that fit in name and
    shape, and the others are listed. By default such a module is an error."""
    overlaps: list[Name] | None = optional()
    """Corpora whose test and validation clips it may be trained on, if a paper's protocol needs that.
    Its scores on them get no rank and no verdict, nor do those of networks that start from it. By
    default, each training clip that repeats a test or validation clip is left out."""
    overrides: dict[str, Any] | None = Field(
        default=None, alias="training", exclude_if=lambda value: value is None
    )
    """Keys that replace those of the profile's `training`, as in `{iterations: 500}`."""
    tested_under: Names | None = optional()
    """The only degradations under which it is tested. With `[]`, it is not tested at all, which
    suits a first stage of training."""
    search: Annotated[dict[Name, dict[str, Any]], Field(min_length=1)] | None = optional()
    """The points of a search, each with the keys of its recipe in which it differs from the others.
    This experiment gets the keys of the point with the best PSNR on the validation clips. `tune` of
    a comparison generates this."""
    point: bool | None = optional()
    """Whether it is a point of a search, or a stage of one. If it diverges, no run stops."""

    @property
    def has_own_recipe(self) -> bool:
        """Whether its `training` or its `search` changes the recipe of its profile."""
        return bool(self.overrides or self.search)

    @property
    def searched_keys(self) -> list[str]:
        """The keys of its recipe that its `search` chooses."""
        return sorted({key for values in (self.search or {}).values() for key in values})

    @property
    def corpora(self) -> list[str]:
        """The names under `corpus`."""
        return as_list(self.corpus)

    @property
    def degradations(self) -> list[str]:
        """The names under `degradation`."""
        return as_list(self.degradation)

    @property
    def pairs(self) -> list[tuple[str, str]]:
        """Each (corpus, degradation) that it is trained on."""
        return list(product(self.corpora, self.degradations))

    @property
    def trained_on(self) -> str:
        """Its pairs as text, such as `reds/bi_x4` or `reds+own/bd_x4+bi_x4`."""
        return f"{'+'.join(self.corpora)}/{'+'.join(self.degradations)}"

    def overridden(self, profile: Profile) -> Profile:
        """Return a profile with the keys of this experiment's `training`.

        It is then no longer `as_published`. Raises pydantic's `ValidationError` for an invalid key.
        """
        if not self.overrides:
            return profile
        recipe = dict(profile.training or {}) | self.overrides
        return Profile.model_validate(dict(profile) | {"training": recipe, "as_published": None})

    @property
    def prior_names(self) -> list[str]:
        """The names of its priors; empty if it has none."""
        return names_in(self.prior)

    def training(self, profile: Profile) -> Training | None:
        """Return the profile's training settings with this experiment's seed; None without any."""
        training = profile.training
        return (
            training
            if training is None or self.seed is None
            else training.model_copy(update={"seed": self.seed})
        )


class Baseline(MethodProfile, GivenWeights):
    """A method that is tested without being trained here.

    It has pretrained `weights`, or needs none, like bicubic. `prior` is as for an experiment.
    """

    prior: PriorNames = NO_PRIOR

    @property
    def prior_names(self) -> list[str]:
        """The names of its priors; empty if it has none."""
        return names_in(self.prior)
