"""The schemas of corpora in params.yaml.

`source` is a folder, absolute or relative to the workspace, or `s3://bucket/prefix`.
"""

from __future__ import annotations

from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, PositiveFloat, PositiveInt, model_validator

from pipelines.params.alignment import Aligned
from pipelines.params.base import Seed, Split, Strict, optional
from pipelines.params.own_code import OwnCode, check_reference
from pipelines.params.side import SideName, SidePatterns

RENDERED = "rendered"
"""The degradation name, and the prior name, of LR clips that are rendered with a corpus instead of
being made by a recipe."""

GIVEN = "given"
"""The degradation name of the LR clips that the user supplies with `Pairs` and `Unpaired`."""

BESIDE = "beside"
"""The value of `captions` for text files that lie beside the clips."""


class Rendered(Strict):
    """Settings for LR frames and G-buffers that are rendered directly, not derived from HR.

    `scale` is the HR size divided by the LR size. `noise` imitates a path tracer with few samples:
    the light of each LR pixel is multiplied by Gaussian noise around 1, and the buffers stay clean.
    Its standard deviation is drawn for each clip, between 0 and `noise`.

    `varied` is the fraction of clips whose depth, normals and albedo follow the conventions of a
    random other renderer; 0 by default. Their frames and motion vectors do not change. The normals
    are then in arbitrary axes, so a training on them must be `upright`.
    """

    scale: Annotated[float, Field(ge=1)]
    noise: Annotated[float, Field(ge=0, le=1)] | None = optional()
    varied: Annotated[float, Field(ge=0, le=1)] | None = optional()


class Described(Strict):
    """The keys of every corpus."""

    prompt: str | None = None
    """Describes the clips, for text-guided networks. A clip's own caption replaces it."""

    @property
    def may_have_captions(self) -> bool:
        """Whether its clips can have a `caption` of their own."""
        return False

    @property
    def side_names(self) -> list[str]:
        """The names of the side information that comes with the clips, such as `depth`."""
        return []


class CaptionColumns(Strict):
    """The headings of the two columns that are read from a table of captions."""

    clip: str
    """The column that names a clip or its file."""
    caption: str
    """The column with the text."""


class Captioned(Described):
    """The keys of corpora whose clips can each have a caption."""

    captions: Annotated[str, Field(min_length=1)] | None = optional()
    """A table with a caption for each clip, such as OpenVid's CSV, or `beside` for a text file
    beside each clip. A path is absolute, relative to the workspace, or in the corpus's bucket."""
    caption_columns: CaptionColumns | None = optional()
    """The columns of that table, if their headings are not usual ones like `video` and `caption`."""

    @property
    def may_have_captions(self) -> bool:
        """Whether its clips can have a `caption` of their own."""
        return self.captions is not None

    @property
    def caption_table(self) -> str | None:
        """The path of its table of captions, if it has one."""
        return None if self.captions == BESIDE else self.captions

    @model_validator(mode="after")
    def _check_captions(self) -> Self:
        if self.caption_columns and not self.caption_table:
            raise ValueError("`caption_columns` needs a table: give its path in `captions`")
        return self


class Embedded(Described):
    """A synthetic corpus that is generated from a seed (`pipelines/clips/synthetic`)."""

    source: str
    """The file with the fingerprint of the code that generates the clips, such as
    `data/code/parallax.json`."""
    seed: Seed
    height: Annotated[int, Field(ge=32)]
    width: Annotated[int, Field(ge=32)]
    frames: Annotated[int, Field(ge=2)]
    """The number of frames in each clip."""
    clips: Annotated[dict[Split, PositiveInt], Field(min_length=1)]
    """The number of clips per split."""


class Parallax(Embedded):
    """A synthetic corpus of 3D scenes with exact flow; `rendered` adds rendered LR frames."""

    kind: Literal["parallax"]
    rendered: Rendered | None = None


class Collage(Embedded):
    """A synthetic corpus of moving layers of photographs and textures.

    It is quick to generate in the quantity that training needs. `soft` is the fraction of clips
    that are blurred as a whole, as by a cheap lens. `restless` is the fraction with fast, non-rigid
    motion, like that of people and hand-held cameras. `edited` is the fraction with fades,
    dissolves, titles, held frames or pans over still images. `crisp` is the fraction that is
    instead sharp, finely textured and slow, from which a network learns soonest to use neighbouring
    frames. All are 0 by default.
    """

    kind: Literal["collage"]
    soft: Annotated[float, Field(ge=0, le=1)] | None = optional()
    restless: Annotated[float, Field(ge=0, le=1)] | None = optional()
    edited: Annotated[float, Field(ge=0, le=1)] | None = optional()
    crisp: Annotated[float, Field(ge=0, le=1)] | None = optional()


class WithSide(Captioned):
    """The keys of corpora whose frames can come with side information."""

    side: SidePatterns | None = optional()
    """The files of side information by its name, as in `{depth: "depth/{clip}/{frame}.png"}`. They
    lie inside `source`, and end in `.png`, `.npy` or `.flo`. Without `{frame}`, one NPY file holds
    a whole clip. A prior with `backend: given` takes them to a network."""

    @property
    def side_names(self) -> list[str]:
        return list(self.side or ())


class OwnClips(WithSide):
    """The keys of corpora that are read from your own folders, in whatever layout."""

    images: bool | None = optional()
    """Take every image, at any depth, as a clip of one frame, as for DIV2K or Set5."""
    listed_in: str | None = optional()
    """A text file that names the clips to take, one at the start of each line, such as BasicSR's
    `meta_info_file`. Its path is absolute or relative to the workspace. Every listed clip must
    exist, or be excluded."""
    keep_fields: bool | None = optional()
    """Store interlaced videos as they are, with their combing. Without it they are refused, unless
    the corpus takes `excerpts`, which are always deinterlaced."""


_ALL_EXCERPTS = 10**18
"""Stands for any larger `per_video`, which means no limit too, but may not fit 64 bits."""


class Excerpts(Strict):
    """Short clips to take from each video of a corpus, instead of the whole video.

    An excerpt lies inside one shot, and its frames are all different and evenly spaced. Fades,
    dissolves, and flat, frozen and repeated material are left out, and black bars are cropped.
    Soft, noisy and blocky footage is downscaled until it is sound, or left out.
    """

    frames: Annotated[int, Field(ge=2)]
    """The number of frames in each excerpt."""
    per_video: Annotated[PositiveInt, AfterValidator(lambda count: min(count, _ALL_EXCERPTS))]
    """The most excerpts that one video gives. They are spread over its shots."""
    height: Annotated[int, Field(ge=32)] | None = optional()
    """Larger frames are downscaled to this height, or to this width if they are upright."""
    width: Annotated[int, Field(ge=32)] | None = optional()
    """The longer side is then cropped to this length, around its centre."""
    min_side: Annotated[int, Field(ge=32)] | None = optional()
    """The least shorter side of an excerpt. By default, footage is downscaled for its quality to no
    less than half of `height`, or 128 without it, and a video under 96 pixels is left out unless
    `height` or all videos are small too."""
    min_sharpness: Annotated[float, Field(ge=0)] | None = optional()
    """The least amplitude of fine detail over that of the edges; by default 0.45. Sharp footage has
    0.5 or more, and under 0.35 once it is upscaled by 2. With 0, nothing is soft."""
    max_noise: Annotated[float, Field(ge=0)] | None = optional()
    """The highest standard deviation of noise, in 8-bit levels; by default 4."""
    max_blockiness: Annotated[float, Field(ge=0)] | None = optional()
    """By what share the steps between a codec's blocks may exceed the other steps; by default
    0.25."""
    min_contrast: Annotated[float, Field(ge=0)] | None = optional()
    """The least standard deviation of a frame's luma, in 8-bit levels; by default 3. With 0, flat
    frames and titles are kept."""
    min_motion: Annotated[float, Field(ge=0)] | None = optional()
    """A picture is frozen if no part of it changes by so many 8-bit levels in 14 frames; by default
    4. The limits for copies of a frame move with it. With 0, frozen frames and copies are kept."""
    max_jitter: Annotated[float, Field(ge=0)] | None = optional()
    """By what share the time between two frames may differ from its mean in the excerpt; by default
    0.3."""


class Footage(OwnClips):
    """A corpus of your own clips.

    `source` is a folder. With `kind: videos`, it holds video files. With `frames`, it holds one
    folder of PNG frames per clip. With `gbuffers`, each frame also has a G-buffer next to it, as
    EXR or NPZ.
    """

    kind: Literal["videos", "frames", "gbuffers"]
    source: str
    split: Split
    """The split of all clips that `splits` and `hold_out` do not put elsewhere."""
    splits: dict[str, Split] = {}
    """The splits of single clips, by the clip's name."""
    hold_out: dict[Split, PositiveInt] | None = optional()
    """How many further clips to move into other splits, as in `{validation: 2, test: 4}`. They are
    chosen evenly spaced in the order of their names. They stay in their splits when clips are added
    or removed."""
    fps: PositiveFloat | None = None
    """The frame rate of PNG frames; 25 by default. Videos have their own."""
    normals: Literal["world", "camera"] | None = None
    """The coordinate system of the normals in G-buffers: `world`, the default, as Blender writes
    them, or `camera` (x right, y down, z forward). Only normals in camera coordinates can be
    flipped together with a training crop."""
    trust_motion: bool | None = optional()
    """Take motion vectors of G-buffers that fit the frames in no known convention. Right ones can
    look so, as where a mirror fills the frame. Without it they are refused."""
    exclude: list[str] = []
    """The names of clips to leave out."""
    excerpts: Excerpts | None = optional()
    """Take short excerpts instead of whole videos or folders of frames. `splits`, `hold_out` and
    `exclude` then name and count videos, and all excerpts of a video are in one split."""

    @model_validator(mode="after")
    def _check_excerpts(self) -> Self:
        if self.excerpts and (self.kind == "gbuffers" or self.images):
            raise ValueError("`excerpts` needs videos or plain folders of frames: remove it")
        if self.excerpts and self.keep_fields:
            raise ValueError("excerpts are always deinterlaced: remove `keep_fields`")
        if self.side and (self.excerpts or self.kind == "gbuffers"):
            raise ValueError("`side` cannot be combined with `excerpts` or G-buffers: remove one")
        return self


class Pairs(OwnClips, Aligned):
    """A corpus of HR clips with matching LR clips, in the subfolders `hr` and `lr` of `source`.

    Both hold videos or folders of frames with the same names. The LR clips are the degradation
    `given`. `split` is `test` by default; `splits` and `fps` are as for `Footage`. If the two sides
    differ in length or size, or are shifted, `frames`, `size` and `offset` cut both to what they
    share.
    """

    kind: Literal["pairs"]
    source: str
    hr: str
    lr: str
    split: Split | None = None
    splits: dict[str, Split] = {}
    fps: PositiveFloat | None = None
    exclude: list[str] | None = optional()
    """The names of HR clips to leave out."""
    lr_name: Annotated[str, Field(pattern=r"\{\}")] | None = optional()
    """The name of an LR clip, in which `{}` stands for that of its HR clip, as in `"{}x4"`. Without
    it, names that differ are paired by similarity."""
    trust_alignment: bool | None = optional()
    """Take pairs whose LR frames seem to be shifted, or to show something else than their HR frames.
    Footage of two cameras can look so. Without it they are refused."""

    @model_validator(mode="after")
    def _check_side(self) -> Self:
        if self.side and (self.frames or self.size or self.offset or self.offsets):
            raise ValueError(
                "`side` is not cut as `frames`, `size` and offsets cut the clips: cut the files "
                "themselves, and remove those keys"
            )
        return self


class Unpaired(OwnClips):
    """A corpus of LR footage without ground truth: videos or folders of frames.

    It is restored at `scale`, under the degradation `given`. All its clips are test clips.
    """

    kind: Literal["unpaired"]
    source: str
    scale: PositiveInt
    fps: PositiveFloat | None = None


class OwnCorpus(OwnCode, Described):
    """A corpus in any format, which two functions of your own list and read.

    `code` gets the path of `source`, and gives a dict for each clip with its `name`, `split` and
    `files`, and optionally its `fps` and `caption`. Any other keys are keyword arguments of `read`.
    """

    kind: Literal["own"]
    source: str
    """A local folder with all files that the functions read."""
    read: Annotated[str, AfterValidator(check_reference)] | None = optional()
    """The function that reads one clip; by default `read` in the file of `code`. It gets the clip's
    `files`, and returns a dict with the `frames`, (T, H, W, 3) uint8 RGB."""
    side: list[SideName] | None = optional()
    """The further keys of that dict, such as `[depth]`. Each holds one array per frame. A prior
    with `backend: given` takes them to a network."""
    captions: bool | None = optional()
    """Set it if `code` gives clips a `caption`."""

    @model_validator(mode="after")
    def _check(self) -> Self:
        if "://" in self.source:
            raise ValueError("your functions read from a folder: copy or mount `source` here")
        if "frames" in self.side_names:
            raise ValueError("the frames are no side information: remove them from `side`")
        return self

    @property
    def may_have_captions(self) -> bool:
        """Whether its clips can have a `caption` of their own."""
        return bool(self.captions)

    @property
    def side_names(self) -> list[str]:
        return list(dict.fromkeys(self.side or ()))

    @property
    def reader(self) -> OwnCode:
        """The function that reads one clip."""
        place = self.code.removesuffix(self.code_name)[:-1]
        return OwnCode(code=self.read or f"{place}:read")


class Reds(WithSide):
    """The REDS data set.

    `partition` selects the test clips: `reds4`, four clips of the original training set, which
    leaves 266 clips for training; or `official`, the publisher's validation set, which leaves 240.
    """

    kind: Literal["reds"]
    source: str
    partition: Literal["reds4", "official"]


class Vimeo90k(WithSide):
    """The Vimeo-90K septuplets, with the publisher's splits.

    `exclude` names training septuplets to leave out.
    """

    kind: Literal["vimeo90k"]
    source: str
    exclude: list[str] = []


class Rdg(Captioned):
    """The rendered data set of RDG's authors, with its LR frames and their G-buffers.

    `source` holds `TrainData_sub`, `Testdata` or both.
    """

    kind: Literal["rdg"]
    source: str


class TestSet(WithSide):
    """A published test set. All its clips are test clips."""

    kind: Literal["vid4", "udm10", "spmcs", "reds4"]
    source: str


Corpus = Annotated[
    Parallax
    | Collage
    | Footage
    | Pairs
    | Unpaired
    | OwnCorpus
    | Reds
    | Vimeo90k
    | Rdg
    | TestSet,
    Field(discriminator="kind"),
]  # fmt: skip
