"""Evaluation protocols of papers: which channel, border, frames and clips they score.

Scores of different protocols are not comparable: the border and the skipped frames alone change the
PSNR of a Vid4 clip by 0.8 dB.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Literal, get_args

import numpy as np

from pipelines.evaluation import metrics
from pipelines.evaluation.metrics import luma
from pipelines.params import Params, Unpaired
from pipelines.params.protocols import OwnProtocol
from pipelines.params.suites import Sparsity
from pipelines.support.errors import VSRError, unknown

Motion = Literal["slow", "medium", "fast"]
MOTIONS: tuple[Motion, ...] = get_args(Motion)
Frames = Literal["all", "centre", "given", "made"]


@dataclass(frozen=True)
class Protocol:
    """The channel, border, frames and clips that a paper scores.

    Args:
        name: its name in params.yaml and in results.
        channel: "y", unrounded BT.601 luma, or "rgb", all three channels together.
        border: pixels to ignore along every side of a frame.
        skip: frames to ignore at each end of a clip.
        frames: "all", or only the "centre" frame. For methods that interpolate frames, "given"
            selects the frames that have an LR frame and "made" the interpolated ones.
        motion: score only the clips whose HR clip has this parameter `motion`; None for all clips.
        mirrored: networks get the clip forwards and then backwards, see `restore`.
        source: the papers that use this protocol.
        sparse: metrics that take only every n-th of the scored frames, each with its n or `middle`.
        keeps_flat: count the frames whose ground truth has no detail, as the papers do.

    Raises:
        VSRError: the channel, choice of frames or motion is unknown, or a number is negative.
    """

    name: str
    channel: Literal["y", "rgb"]
    border: int = 0
    skip: int = 0
    frames: Frames = "all"
    motion: Motion | None = None
    mirrored: bool = False
    source: str = ""
    sparse: tuple[tuple[str, Sparsity], ...] = ()
    keeps_flat: bool = False

    def __post_init__(self) -> None:
        if self.channel not in ("y", "rgb"):
            raise unknown("channel", self.channel, ("y", "rgb"))
        if self.frames not in get_args(Frames):
            raise unknown("choice of frames", self.frames, get_args(Frames))
        if self.motion is not None and self.motion not in MOTIONS:
            raise unknown("motion", self.motion, MOTIONS)
        if self.border < 0 or self.skip < 0:
            raise VSRError(
                f"protocol {self.name!r} has a border of {self.border} px and skips {self.skip} "
                "frames: use 0 or more."
            )

    def applies_to(self, parameters: Mapping[str, Any], listed: str | None = None) -> bool:
        """Whether the protocol scores a clip. A protocol with a `motion` scores only such clips.

        The clip's motion is the entry `motion` in the `parameters` of its HR clip. If they have
        none, `listed` is used instead.
        """
        return self.motion is None or parameters.get("motion", listed) == self.motion

    def scored_frames(self, frames: int, time_scale: int = 2) -> list[int]:
        """Return the indices of the frames that the protocol scores, possibly none.

        Args:
            frames: number of frames of the clip.
            time_scale: every `time_scale`-th frame was given as an LR frame, the others were
                interpolated.
        """
        if time_scale < 1:
            raise VSRError(f"`time_scale` is {time_scale}: give a positive whole number.")
        if self.frames == "centre":
            return list(range(frames // 2, min(frames, frames // 2 + 1)))
        inner = range(self.skip, frames - self.skip)
        return [
            frame
            for frame in inner
            if self.frames == "all" or (frame % time_scale == 0) == (self.frames == "given")
        ]

    def parts(self) -> list[Protocol]:
        """Return the sub-protocols that score given and interpolated frames separately.

        They are named `<name>_given` and `<name>_made`. Only a protocol that scores all frames has
        them.
        """
        if self.frames != "all":
            return []
        parts: dict[Frames, str] = {
            "given": "only the frames that were given",
            "made": "only the interpolated frames",
        }
        return [
            replace(
                self, name=f"{self.name}_{part}", frames=part, source=f"{self.source}; {frames}"
            )
            for part, frames in parts.items()
        ]

    def select(
        self, frame: np.ndarray, channel: Literal["protocol", "rgb", "luma"] = "protocol"
    ) -> np.ndarray:
        """Crop the protocol's border from a frame and convert it to the channel that is scored.

        Args:
            frame: (H, W, 3) uint8 RGB.
            channel: "protocol" for the protocol's own, or the one that a metric always uses.

        Returns:
            Luma (H - 2 border, W - 2 border) or RGB (…, 3), float64 in 8-bit levels.
        """
        height, width = frame.shape[:2]
        inside = frame[self.border : height - self.border, self.border : width - self.border]
        grey = self.channel == "y" if channel == "protocol" else channel == "luma"
        return luma(inside) if grey else inside.astype(np.float64)


def _vimeo90k(
    channel: Literal["y", "rgb"], name: str, motion_name: str, source: str
) -> Iterator[Protocol]:
    """Yield the Vimeo-90K-T protocols: one for all clips, and one per motion class."""
    shared: dict[str, Any] = {"channel": channel, "frames": "centre", "mirrored": True}
    scored = "the fourth of seven frames, which recurrent networks see forwards and then backwards"
    yield Protocol(f"vimeo90k_{name}", **shared, source=f"Vimeo-90K-T as {source}, {scored}")
    for motion in MOTIONS:
        clips = f"the {motion} clips of Vimeo-90K-T as RBPN lists them (Haris et al., CVPR 2019)"
        yield Protocol(
            f"vimeo90k_{motion_name.format(motion)}",
            **shared,
            motion=motion,
            source=f"{clips}, as {source}, {scored}",
        )


_OF_PAPERS = {
    protocol.name: replace(protocol, keeps_flat=True)
    for protocol in (
        Protocol(
            "reds4",
            "rgb",
            source="REDS4 as EDVR and its successors score it (Wang et al., CVPRW 2019)",
        ),
        Protocol(
            "vid4",
            "y",
            source="Vid4 as BasicVSR and its successors score it (Chan et al., CVPR 2021)",
        ),
        Protocol(
            "vid4_duf", "y", border=8, skip=2, source="Vid4 as DUF scores it (Jo et al., CVPR 2018)"
        ),
        *_vimeo90k(
            "y",
            "t",
            "{}",
            "EDVR and BasicVSR score it (Wang et al., CVPRW 2019; Chan et al., CVPR 2021)",
        ),
        *_vimeo90k("rgb", "rgb", "{}_rgb", "SEEM scores it: RGB"),
        Protocol(
            "udm10",
            "y",
            source="UDM10 as BasicVSR and its successors score it (Chan et al., CVPR 2021)",
        ),
        Protocol(
            "compressed",
            "y",
            source="H.264 at CRF 15, 25 and 35 as SDATC scores it: luma on REDS4 too",
        ),
        Protocol("rendering", "rgb", source="rendered scenes as RDG scores them: RGB, all frames"),
        Protocol(
            "space_time",
            "y",
            source="space-time super-resolution as Zooming Slow-Mo scores it (Xiang et al., CVPR "
            "2020): luma of all restored frames, given and interpolated",
        ),
        *(
            Protocol(
                f"space_time_{motion}",
                "y",
                motion=motion,
                source=f"the {motion} clips of Vimeo-90K-T as RBPN lists them (Haris et al., CVPR "
                "2019), from frames 1, 3, 5 and 7, as Zooming Slow-Mo scores them (Xiang et al., "
                "CVPR 2020): luma of all seven frames, but with the few clips that have black "
                "frames, which it leaves out",
            )
            for motion in MOTIONS
        ),
        Protocol(
            "arbitrary_scale", "rgb", source="REDS4 at any scale as DCGU scores it: RGB, all frames"
        ),
    )
}

PROTOCOLS = {
    "y": Protocol("y", "y", source="luma, whole frame, all frames"),
    "rgb": Protocol("rgb", "rgb", source="RGB, whole frame, all frames"),
    **_OF_PAPERS,
}


def get(name: str) -> Protocol:
    """Look up a protocol by name: a paper's, a workspace's own, or one of their `Protocol.parts`.

    A workspace's own protocol needs no params.yaml here, because its name spells out its keys.

    Raises:
        VSRError: there is no protocol of that name.
    """
    whole_name = name.removesuffix("_given").removesuffix("_made")
    whole = PROTOCOLS.get(whole_name) or _own(whole_name)
    if whole is not None:
        for protocol in (whole, *whole.parts()):
            if protocol.name == name:
                return protocol
    raise VSRError(
        f"{unknown('protocol', name, PROTOCOLS)} A test can also define its own: "
        "{channel: y, border: 4} has the name y_border4."
    )


def _own(name: str) -> Protocol | None:
    """Return the protocol that a name such as `y_border4` spells out; None for any other name."""
    definition = OwnProtocol.from_name(name)
    if definition is None:
        return None
    phrases = ["luma" if definition.channel == "y" else "RGB"]
    if definition.border:
        phrases.append(f"without a border of {definition.border} px")
    else:
        phrases.append("whole frame")
    if definition.frames == "centre":
        phrases.append("only the centre frame")
    elif definition.skip:
        phrases.append(f"all frames but {definition.skip} at each end")
    else:
        phrases.append("all frames")
    if definition.mirrored:
        phrases.append("restored forwards and then backwards")
    return Protocol(name, **definition.model_dump(exclude_none=True), source=", ".join(phrases))


def with_parts(protocols: Sequence[Protocol], time_scale: int) -> list[Protocol]:
    """List the protocols, each followed by its `Protocol.parts` if frames were interpolated."""
    variants = []
    for protocol in protocols:
        variants.append(protocol)
        if time_scale > 1:
            variants += protocol.parts()
    return variants


def check(params: Params) -> None:
    """Check that the protocols and metrics in params.yaml exist and suit their tests.

    Raises:
        VSRError: a name is unknown, the protocols of a test are incompatible, or a corpus without
            ground truth has no no-reference metric. The message names the entry.
    """
    for name in params.metrics.keys() & metrics.METRICS:
        raise VSRError(f"params.yaml: metrics.{name} is one of vsr's metrics: choose another name.")
    for corpus, test in params.tests.corpora.items():
        with _prefix_errors(f"tests.corpora.{corpus}"):
            check_mirrored(
                [get(name) for name in test.protocols],
                test.passes.mirrored,
                f"tests.corpora.{corpus}",
            )
            no_reference = [name for name in test.metrics if _needs_no_reference(params, name)]
            if isinstance(params.corpora[corpus], Unpaired) and not no_reference:
                raise VSRError(
                    "the corpus has no ground truth: add a metric that needs none, such as niqe."
                )
    for key, experiment in params.experiments.items():
        training = params.profile_of(key).training
        if training and training.validate_by and training.validate_by not in params.metrics:
            with _prefix_errors(f"`validate_by` of {experiment.method}.{experiment.profile}"):
                metrics.get(training.validate_by)
    for key, suite in params.suites.items():
        with _prefix_errors(f"suites.{key}"):
            for name in suite.metrics:
                if name not in params.metrics:
                    metrics.get(name)


def _needs_no_reference(params: Params, name: str) -> bool:
    """Whether a metric judges restored frames alone. Raises `VSRError` if it is unknown."""
    if name in params.metrics:
        return not params.metrics[name].reference
    metric = metrics.get(name)
    return not metric.reference and not metric.degraded


@contextmanager
def _prefix_errors(place: str) -> Iterator[None]:
    """Prefix errors with the entry of params.yaml that they are about."""
    try:
        yield
    except VSRError as error:
        raise VSRError(f"params.yaml: {place}: {error}") from error


def check_mirrored(protocols: Sequence[Protocol], mirrored: bool, test: str) -> None:
    """Check that a test and all its protocols agree on whether clips are restored mirrored.

    Args:
        protocols: the protocols of the test.
        mirrored: whether the test has clips restored forwards and then backwards.
        test: the entry of params.yaml, for the message.

    Raises:
        VSRError: they disagree.
    """
    names = {protocol.mirrored: protocol.name for protocol in protocols}
    if len(names) > 1:
        raise VSRError(
            f"the protocols {names[True]!r} and {names[False]!r} cannot score the same restored "
            "clips: the first needs clips that were restored forwards and then backwards, the "
            "second does not; leave one of them out of the test."
        )
    if mirrored not in names:
        needed = "only forwards" if mirrored else "forwards and then backwards"
        is_own = names[not mirrored] not in PROTOCOLS
        alternative = f", or the protocol's `mirrored` to {str(mirrored).lower()}" if is_own else ""
        raise VSRError(
            f"the protocol {names[not mirrored]!r} of '{test}' scores clips that were restored "
            f"{needed}: set its `passes.mirrored` to {str(not mirrored).lower()}{alternative}."
        )
