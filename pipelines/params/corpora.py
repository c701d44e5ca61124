"""Corpora. `source` is a folder, absolute or relative to the workspace, or `s3://bucket/prefix`."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field, PositiveFloat, PositiveInt

from pipelines.params.base import Seed, Split, Strict, optional

RENDERED = "rendered"
"""The name of the degradation, and of the prior, of LR clips that come with a corpus instead of being made by a recipe."""

GIVEN = "given"
"""The name of the degradation of the LR clips of `Pairs` and `Unpaired`."""

PROMPTED = ("star",)  # for programs written against 0.3; networks now subclass `Prompted`


class Rendered(Strict):
    """LR frames and G-buffers rendered at LR resolution, not derived from HR. `scale` is HR size / LR size."""

    scale: Annotated[float, Field(ge=1)]


class Described(Strict):
    """Any corpus. `prompt` says in words what its clips show, for the networks that are guided by text."""

    prompt: str | None = None


class Embedded(Described):
    """A corpus that is generated from a seed (`pipelines/clips/parallax`). `clips` is the number of clips per split."""

    source: str
    seed: Seed
    height: Annotated[int, Field(ge=32)]
    width: Annotated[int, Field(ge=32)]
    frames: Annotated[int, Field(ge=2)]
    clips: Annotated[dict[Split, PositiveInt], Field(min_length=1)]


class Parallax(Embedded):
    """Rendered 3D scenes with exact flow. With `rendered`, LR frames are rendered, too."""

    kind: Literal["parallax"]
    rendered: Rendered | None = None


class Collage(Embedded):
    """Moving layers of photographs and textures, which are quick to generate in the numbers that a training needs.

    `soft` is the share of the clips that are blurred as a whole, as by a cheap lens. `restless` is the share that move fast and not
    rigidly, as people and hand-held cameras do. Both are 0 by default.
    """

    kind: Literal["collage"]
    soft: Annotated[float, Field(ge=0, le=1)] | None = optional()
    restless: Annotated[float, Field(ge=0, le=1)] | None = optional()


class Footage(Described):
    """Your own clips: a folder of video files (`videos`), of folders of PNG frames (`frames`), or of such folders with a G-buffer next
    to every frame, as EXR or NPZ (`gbuffers`).

    `splits` maps names of clips to splits; all others are in `split`. `fps` is the frame rate of PNG frames, 25 by default; videos have their
    own. `normals` is the coordinate system of the normals in G-buffers: `world`, the default, as Blender writes them, or `camera` (x right,
    y down, z forward). Only normals in camera coordinates can follow a flipped crop. `exclude` names clips to leave out.
    """

    kind: Literal["videos", "frames", "gbuffers"]
    source: str
    split: Split
    splits: dict[str, Split] = {}
    fps: PositiveFloat | None = None
    normals: Literal["world", "camera"] | None = None
    exclude: list[str] = []


class Pairs(Described):
    """HR clips with their LR clips, in the folders `hr` and `lr` of the source: videos or folders of frames with the same names.

    The LR clips are the degradation `given`. `split` is `test` unless it is stated; `splits` and `fps` are as for `Footage`.
    """

    kind: Literal["pairs"]
    source: str
    hr: str
    lr: str
    split: Split | None = None
    splits: dict[str, Split] = {}
    fps: PositiveFloat | None = None


class Unpaired(Described):
    """Footage without ground truth: videos or folders of frames, to be restored at `scale` under the degradation `given`. All its clips
    are test clips."""

    kind: Literal["unpaired"]
    source: str
    scale: PositiveInt
    fps: PositiveFloat | None = None


class Reds(Described):
    """REDS. `partition` selects the test clips: `reds4`, four clips of the original training set, which leaves 266 clips for training; or
    `official`, the publisher's validation set, which leaves 240."""

    kind: Literal["reds"]
    source: str
    partition: Literal["reds4", "official"]


class Vimeo90k(Described):
    """The septuplets of Vimeo-90K, with the publisher's splits. `exclude` names training septuplets to leave out."""

    kind: Literal["vimeo90k"]
    source: str
    exclude: list[str] = []


class TestSet(Described):
    """A published test set. All its clips are test clips."""

    kind: Literal["vid4", "udm10", "spmcs", "reds4"]
    source: str


Corpus = Annotated[
    Parallax
    | Collage
    | Footage
    | Pairs
    | Unpaired
    | Reds
    | Vimeo90k
    | TestSet,
    Field(discriminator="kind"),
]  # fmt: skip
