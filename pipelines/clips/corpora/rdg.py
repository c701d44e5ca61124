"""The data set of RDG (Zheng et al., CVPR 2025): scenes that Blender's Cycles rendered at two sizes.

    Testdata/GT/Bistro/Image/000.png …
    Testdata/X4LR/Bistro/Image/000.png …, and Depth/, Normal/, Motion/ and BRDF/ with 000.exr …
    TrainData_sub/GT/000/Image/000_s000.png …, and X4LR/ likewise

Training scenes are cut into tiles, `_s000` and so on; each tile is a clip. Source: the loaders and
options in the authors' repository, sunny2109/RDG.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import PurePosixPath

import numpy as np

from pipelines import params
from pipelines.clips import gbuffers
from pipelines.clips.corpora.registry import register
from pipelines.clips.corpora.source_clips import (
    Frames,
    SourceClip,
    for_each,
    numbering_fault,
    png_names,
)
from pipelines.clips.places import Place
from pipelines.clips.store import Frame
from pipelines.clips.video import exr
from pipelines.support.errors import VSRError

FPS = 24.0
HR, LR, IMAGE = "GT", "X4LR", "Image"
SPLITS: dict[str, params.Split] = {"TrainData_sub": "train", "Testdata": "test"}
BUFFERS = {"depth": "Depth", "normals": "Normal", "motion": "Motion", "albedo": "BRDF"}
"""The folder of each buffer."""

_TILE = re.compile(r"(_s\d+)?$")


class SeparateBuffers(Frames):
    """Frames in a scene's folder, where each of `buffers` names a file in every folder of `BUFFERS`."""

    def read_buffers(self, name: str, size: tuple[int, int]) -> Frame:
        """See `Frames`. The albedo is scaled to [0, 1] by its range in the frame, as the authors do."""
        depth, normals, motion, albedo = (
            _channels(self.place / folder, name, size) for folder in BUFFERS.values()
        )
        buffers = {
            "depth": depth[..., 0],
            "normals": normals,
            "motion": motion[..., :2],
            "albedo": (albedo - albedo.min()) / (np.ptp(albedo) or 1),
        }
        return gbuffers.columns(buffers, f"{self.place}/*/{name}")


def _channels(place: Place, name: str, size: tuple[int, int]) -> np.ndarray:
    """Read the channels R, G and B of an EXR file, or its only one: (*size, 3 or 1) float32."""
    data, path = place.read(name), str(place / name)
    channels = exr.read_header(data, path).channels
    wanted = channels if len(channels) == 1 else "RGB"
    planes = exr.read_channels(data, path)
    if any(channel not in planes or planes[channel].shape != size for channel in wanted):
        raise VSRError(
            f"{path} is not an RGB image of {size[1]}x{size[0]} like its frame: "
            "unpack the data set again."
        )
    return np.stack([planes[channel] for channel in wanted], 2).astype(np.float32)


@register(params.Rdg)
def clips(corpus: params.Rdg, place: Place) -> list[SourceClip]:
    """List the HR clips of those splits whose folders exist.

    Raises:
        VSRError: there is no such folder, or a scene has no frames or a gap in their numbers.
    """
    present = [folder for folder in place.entries().folders if folder in SPLITS]
    if not present:
        raise VSRError(
            f"{place} has neither {' nor '.join(SPLITS)}: give the folder that holds them."
        )
    return [
        SourceClip(scene + tile, SPLITS[folder], f"{folder}/{HR}/{scene}", FPS, frames)
        for folder in present
        for scene in (place / folder / HR).entries().folders
        for tile, frames in _tiles(place / folder / HR / scene)
    ]


def _tiles(scene: Place) -> Iterator[tuple[str, Frames]]:
    """The suffix and the frames of each tile of a scene; an uncut scene has the suffix ""."""
    tiles: dict[str, list[str]] = {}
    for name in png_names((scene / IMAGE).entries().files):
        tiles.setdefault(_TILE.findall(PurePosixPath(name).stem)[0], []).append(name)
    for tile, names in (tiles or {"": []}).items():
        if fault := numbering_fault(names):
            raise VSRError(f"{scene / IMAGE} {fault}: unpack the data set again.")
        yield tile, Frames(scene, tuple(f"{IMAGE}/{name}" for name in names))


def rendered(corpus: params.Rdg, place: Place) -> list[SourceClip]:
    """List the LR clips with their G-buffers.

    Raises:
        VSRError: an HR frame lacks its LR frame or one of its buffers; or see `clips`.
    """
    files: dict[str, set[str]] = {}  # the tiles of a scene share one listing

    def lr_clip(clip: SourceClip) -> SourceClip:
        hr = clip.location
        assert isinstance(hr, Frames)
        source = clip.source.replace(f"/{HR}/", f"/{LR}/", 1)
        scene = place / source
        if source not in files:
            tree = scene.tree()
            files[source] = {f"{folder}/{name}" for folder in tree for name in tree[folder]}
        buffers = tuple(f"{PurePosixPath(name).stem}.exr" for name in hr.names)
        needed = {f"{folder}/{name}" for folder in BUFFERS.values() for name in buffers}
        if missing := needed.union(hr.names) - files[source]:
            raise VSRError(f"{scene} lacks {min(missing)}: unpack the data set again.")
        return replace(
            clip,
            source=source,
            location=SeparateBuffers(scene, hr.names, buffers=buffers),
            parameters={"backend": "rendered", "normals": "world", "crop": list(hr.first_size())},
        )

    return for_each(lr_clip, clips(corpus, place))
