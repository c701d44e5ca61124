"""Lists the clips of a corpus and reads their frames, for every layout, on disk and in S3."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from pipelines import params
from pipelines.clips import places, synthetic, video
from pipelines.clips.captions.sources import with_captions
from pipelines.clips.corpora import (  # noqa: F401  # importing a layout registers it
    own_footage,
    pairs,
    rdg,
    reds,
    selection,
    testsets,
    vimeo90k,
)
from pipelines.clips.corpora.registry import LAYOUTS
from pipelines.clips.corpora.source_clips import (
    FRAMES_FPS,
    Frames,
    LrRender,
    SourceClip,
    Video,
    check_first_frames,
)
from pipelines.clips.side import paths as side_paths
from pipelines.clips.store import Frame
from pipelines.clips.synthetic import collage
from pipelines.params.corpora import WithSide
from pipelines.support.errors import VSRError


@dataclass(frozen=True)
class OpenClip:
    """A clip that is being read.

    `frames` yields `rgb` (H, W, 3) uint8, and the G-buffer columns of a rendered clip; `fps` is the
    frame rate, the mean rate of a video whose rate varies. For a video, `parameters` has `notes` if
    there are warnings about it, and `timestamps` if its rate varies: the time of every frame, in
    seconds from the first.
    """

    fps: float
    frames: Iterator[Frame]
    parameters: dict[str, object] = field(default_factory=dict)


def list_clips(corpus: params.Corpus, root: Path) -> list[SourceClip]:
    """List the clips of a corpus, sorted by name, after checking file names and first frames.

    Args:
        corpus: an entry of `corpora` in params.yaml.
        root: the folder that a relative `source` is resolved against.

    Raises:
        VSRError: the source is missing, unreachable, or has no clips; or see the module of the
            corpus's layout.
    """
    if isinstance(corpus, params.Parallax):
        clips = [
            SourceClip(name, split, name, synthetic.FPS, corpus)
            for name, split in synthetic.clips(corpus)
        ]
    elif isinstance(corpus, params.Collage):
        clips = [
            SourceClip(name, split, name, synthetic.FPS, corpus)
            for name, split in collage.clips(corpus)
        ]
    elif isinstance(corpus, params.OwnCorpus):
        from pipelines.clips.corpora import by_code  # it loads a user's code

        clips = by_code.clips(corpus, root)
    else:
        place = places.find(corpus.source, root)
        clips = LAYOUTS[type(corpus)](selection.located(corpus, root), place)
        check_first_frames(clips)
        if isinstance(corpus, WithSide) and corpus.side:
            clips = side_paths.attach(clips, place, corpus.side)
    if not clips:
        raise VSRError(f"{corpus.source} has no clips: give a `source` that has some.")
    return with_captions(sorted(clips, key=lambda clip: clip.name), corpus, root)


def list_rendered(corpus: params.Corpus, root: Path) -> list[SourceClip]:
    """List the clips that a corpus renders at LR size with G-buffers, sorted by name.

    Most corpora have none. Each clip's `parameters` hold the provenance of its buffers, as for a
    prior, and `crop`, the (height, width) of the HR region that it shows.

    Args:
        corpus, root: see `list_clips`.

    Raises:
        VSRError: they do not match the clips of `list_clips`; see the module of the corpus's
            layout.
    """
    if isinstance(corpus, params.Footage | params.Rdg):
        place = places.find(corpus.source, root)
        if isinstance(corpus, params.Rdg):
            clips = rdg.rendered(corpus, place)
        else:
            clips = own_footage.rendered(selection.located(corpus, root), place)
        check_first_frames(clips)
        return sorted(clips, key=lambda clip: clip.name)
    if not isinstance(corpus, params.Parallax) or corpus.rendered is None:
        return []
    provenance: dict[str, object] = {
        "backend": "rendered",
        "normals": "world" if corpus.rendered.varied else "camera",
        "crop": list(synthetic.covered(corpus)),
    }
    clips = [
        SourceClip(name, split, name, synthetic.FPS, LrRender(corpus), provenance)
        for name, split in synthetic.clips(corpus)
    ]
    return sorted(clips, key=lambda clip: clip.name)


def list_given_with_truth(
    corpus: params.Corpus, root: Path
) -> list[tuple[SourceClip, SourceClip | None]]:
    """List the (LR, HR) clips of a corpus of pairs or of unpaired footage, sorted by name.

    HR is None for unpaired footage. Other corpora have no such clips.

    Raises:
        VSRError: see `pairs.with_truth`.
    """
    if not isinstance(corpus, params.Pairs | params.Unpaired):
        return []
    clips = pairs.with_truth(selection.located(corpus, root), places.find(corpus.source, root))
    check_first_frames([lr for lr, _ in clips])
    return sorted(clips, key=lambda pair: pair[0].name)


@contextlib.contextmanager
def open_clip(clip: SourceClip) -> Iterator[OpenClip]:
    """Open a clip for reading.

    Raises:
        VSRError: a file is missing or damaged, or a frame has the wrong size; also while frames are
            read.
    """
    if isinstance(clip.location, params.Parallax):
        yield OpenClip(synthetic.FPS, synthetic.render(clip.location, clip.name), clip.parameters)
    elif isinstance(clip.location, params.Collage):
        yield OpenClip(
            synthetic.FPS, collage.render(clip.location, clip.name, clip.split), clip.parameters
        )
    elif isinstance(clip.location, LrRender):
        yield OpenClip(
            synthetic.FPS, synthetic.rendered(clip.location.corpus, clip.name), clip.parameters
        )
    elif isinstance(clip.location, Video):
        with clip.location.place.local(clip.location.name) as path:
            info = video.with_colours(video.probe(path), clip.location.matrix, clip.location.levels)
            kept = clip.location.kept or range(info.frames)
            extras: dict[str, object] = {"notes": notes} if (notes := video.notes_of(info)) else {}
            if info.variable:
                times = info.times()[kept.start : kept.stop]
                extras["timestamps"] = [round(float(time - times[0]), 6) for time in times]
            frames = (
                {"rgb": rgb}
                for rgb in video.decode(path, info, kept=None if len(kept) == info.frames else kept)
            )
            yield OpenClip(float(info.fps), _crop_to_region(frames, clip), clip.parameters | extras)
    else:
        assert isinstance(clip.location, Frames)  # `by_code.ReadOwn` reads a user's own files
        yield OpenClip(
            clip.fps or FRAMES_FPS, _crop_to_region(clip.location.read(), clip), clip.parameters
        )


def _crop_to_region(frames: Iterator[Frame], clip: SourceClip) -> Iterator[Frame]:
    """Crop each frame to the clip's `region`, if it has one."""
    if clip.region is None:
        return frames
    top, left, height, width = clip.region
    return (
        {"rgb": frame["rgb"][top : top + height, left : left + width].copy()} for frame in frames
    )
