"""Reads the G-buffer of one rendered frame from an EXR or an NPZ file.

Both hold four buffers of the same size, (H, W) or (H, W, channels), with the top row first:

========= ========================================== ============================ =====================
buffer    Blender's multilayer EXR                   plain EXR                    array of an NPZ
========= ========================================== ============================ =====================
depth     `<layer>.Depth.Z`                          `depth.Z`, or `Z` alone      `depth` (H, W)
normals   `<layer>.Normal.X/Y/Z`                     `normals.X/Y/Z`              `normals` (H, W, 3)
motion    `<layer>.Vector.X/Y`                       `motion.X/Y`                 `motion` (H, W, 2)
albedo    `<layer>.DiffCol.R/G/B`, since Blender 5   `albedo.R/G/B`               `albedo` (H, W, 3)
          `<layer>.Diffuse Color.R/G/B`
========= ========================================== ============================ =====================

Motion points back in time, in pixels: the position of a surface point in the previous frame minus
its position now, x right, y **up**. Blender's Vector pass is defined so: its manual says "motion
towards the next and previous frame position in pixel space" (Render > Layers and Passes > Passes).
X and Y are the previous minus the current raster position, measured from the bottom left corner
(Cycles, kernel/geom/primitive.h, `primitive_motion_vector`). Z and W, current minus next, are not
read. Flow in this project has y down, so flow_backward = (X, -Y). A point that moves 3 pixels right
and 2 down has motion (-3, 2) and flow_backward (-3, -2), and
frame_t(p) ~ frame_{t-1}(p + flow_backward(p)).
"""

from __future__ import annotations

import io
import zipfile
import zlib
from collections.abc import Mapping, Sequence

import numpy as np

from pipelines.clips.video import exr
from pipelines.support.errors import VSRError

READABLE = frozenset({".exr", ".npz"})

SCALES = {"normals": 1 / 32767}
"""Quantisation steps of the columns that a store keeps as int16.

Motion is not among them, because it is unbounded near the camera and at cuts.
"""

_COMPONENTS = {"depth": "Z", "normals": "XYZ", "motion": "XY", "albedo": "RGB"}
_PASSES = {
    "depth": {"depth", ""},
    "normals": {"normal", "normals"},
    "motion": {"vector", "motion"},
    "albedo": {"diffcol", "diffuse color", "albedo"},
}
_EXPECTED = {
    "depth": "Depth.Z",
    "normals": "Normal.X/Y/Z",
    "motion": "Vector.X/Y",
    "albedo": "DiffCol.R/G/B",
}

_HALF_STEP = 2**-10
"""Distance from 1 to the next larger float16.

The components of a unit vector that is stored as float16 may exceed 1 by this much.
"""


_LOSSY_ERROR = 0.25
"""How far lossy compression may take normals and albedo out of their range.

It still tells them from values in another unit.
"""


def read(data: bytes, name: str) -> dict[str, np.ndarray]:
    """Decode a G-buffer file into store columns, named as in the `parallax` corpus.

    Args:
        data: the whole file.
        name: the file's name in errors; its suffix, `.exr` or `.npz`, selects the format.

    Returns:
        depth: (H, W) float32, as in the file; in Blender the distance along the optical axis in
            scene units.
        normals: (H, W, 3) float32, unit vectors (0 for the background) in the renderer's axes, in
            Blender the world's.
        flow_backward: (H, W, 2) float32, pixels to the previous frame, x right, y down; see the
            module's docstring.
        albedo: (H, W, 3) uint8. Real values must be in 0..1; they are multiplied by 255 and rounded
            half up, without a transfer curve. uint8 is kept as it is. Any reflectance may be used;
            RDG mixes Blender's DiffCol and GlossCol.

    Raises:
        VSRError: the file is damaged or truncated, or lacks a buffer or has it twice; or a buffer
            differs in size from depth, is not finite, or is out of range.
    """
    buffers = _read_exr(data, name) if name.lower().endswith(".exr") else _read_npz(data, name)
    return columns(buffers, name)


def columns(buffers: Mapping[str, np.ndarray], name: str) -> dict[str, np.ndarray]:
    """Check a renderer's depth, normals, motion and albedo, and convert them as `read` does."""
    _check_shapes(buffers, name)
    # Values beyond float32 become infinite, which `_check_finite` reports.
    with np.errstate(over="ignore"):
        buffers = {buffer: _to_float32(buffer, array) for buffer, array in buffers.items()}
    _check_finite(buffers, name)
    return {
        "depth": buffers["depth"],
        "normals": _unit(buffers["normals"], name),
        "flow_backward": buffers["motion"] * np.array([1, -1], np.float32),
        "albedo": _to_uint8(buffers["albedo"], name),
    }


# ---------------------------------------------------------------- files


def _read_exr(data: bytes, name: str) -> dict[str, np.ndarray]:
    """Read the depth, normals, motion and albedo of an EXR file, less the overshoot of lossy ones."""
    header = exr.read_header(data, name)
    layers = _layers(header.channels, name)
    pixels = exr.read_channels(data, name)
    try:
        planes = {
            buffer: [pixels[layer + component] for component in _COMPONENTS[buffer]]
            for buffer, layer in layers.items()
        }
        buffers = {
            buffer: np.stack(parts, 2) if len(parts) > 1 else parts[0]
            for buffer, parts in planes.items()
        }
    except (KeyError, ValueError) as error:  # a part that cannot be decoded is missing
        raise exr.damaged(name) from error
    for buffer, least in ("normals", -1), ("albedo", 0):
        clipped = np.clip(buffers[buffer].astype(np.float32), least, 1)
        if header.lossy and np.allclose(buffers[buffer], clipped, rtol=0, atol=_LOSSY_ERROR):
            buffers[buffer] = clipped
    return buffers


def _layers(channels: Sequence[str], name: str) -> dict[str, str]:
    """Map each buffer to the name prefix of its EXR channels: `ViewLayer.Depth.` or empty."""
    candidates = {buffer: _candidates(buffer, channels) for buffer in _COMPONENTS}
    missing = [
        f"{buffer} ({_EXPECTED[buffer]} of a Blender layer, or {_plain(buffer)})"
        for buffer in candidates
        if not candidates[buffer]
    ]
    if missing:
        raise VSRError(
            f"{name} lacks the channels of {', '.join(missing)} and has only "
            f"{exr.summary(channels)}: enable these passes and render again."
        )
    for buffer, layers in candidates.items():
        if len(layers) > 1:
            first, second = (layer + _COMPONENTS[buffer] for layer in layers[:2])
            raise VSRError(
                f"{name} has {buffer} twice, as {first} and {second}: export one layer alone."
            )
    return {buffer: layers[0] for buffer, layers in candidates.items()}


def _candidates(buffer: str, channels: Sequence[str]) -> list[str]:
    """The name prefixes of the EXR layers that are named like a buffer and have its components."""
    components = _COMPONENTS[buffer]
    split = [
        (channel[: channel.rfind(".") + 1], channel[channel.rfind(".") + 1 :])
        for channel in channels
    ]
    return sorted(
        layer
        for layer, component in split
        if component == components[0]
        and layer[:-1].rpartition(".")[2].lower() in _PASSES[buffer]
        and all((layer, other) in split for other in components)
    )


def _plain(buffer: str) -> str:
    return f"{buffer}.{'/'.join(_COMPONENTS[buffer])}"


def _read_npz(data: bytes, name: str) -> dict[str, np.ndarray]:
    """Read the depth, normals, motion and albedo of an NPZ file, without converting them."""
    try:
        with zipfile.ZipFile(io.BytesIO(data)) as archive:
            members = {
                member.filename.removesuffix(".npy"): member for member in archive.infolist()
            }
            missing = [buffer for buffer in _COMPONENTS if buffer not in members]
            if missing:
                present = ", ".join(sorted(members)) or "none"
                raise VSRError(
                    f"{name} lacks the arrays {', '.join(missing)} and has only {present}: "
                    "save all four."
                )
            wanted = {buffer: members[buffer] for buffer in _COMPONENTS}
            # NumPy writes only these; other compressions may unpack to more than the stated size.
            if any(
                member.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)
                for member in wanted.values()
            ):
                raise VSRError(
                    f"{name} has a compression that NumPy does not write: "
                    "save it with `numpy.savez_compressed`."
                )
            if sum(member.file_size for member in wanted.values()) > exr.MAX_BYTES:
                raise exr.too_large(name)
            raw = {buffer: archive.read(member) for buffer, member in wanted.items()}
    # RuntimeError: the archive is encrypted. NotImplementedError, its subclass: a feature of ZIP
    # that Python lacks.
    except (zipfile.BadZipFile, zlib.error, EOFError, OSError, ValueError, RuntimeError) as error:
        raise exr.damaged(name) from error
    return {buffer: _array(buffer, content, name) for buffer, content in raw.items()}


def _array(buffer: str, content: bytes, name: str) -> np.ndarray:
    """Parse the bytes of a `.npy` file. Pickles are refused, because loading one can run code."""
    try:
        array = np.lib.format.read_array(io.BytesIO(content), allow_pickle=False)
    except (ValueError, EOFError, MemoryError, OverflowError, TypeError, SyntaxError) as error:
        if "allow_pickle" in str(error):
            raise VSRError(
                f"{name}: {buffer} holds Python objects, not numbers: "
                "save it as an array of float32."
            ) from error
        raise exr.damaged(name) from error
    if array.dtype.kind not in "fiu":
        raise VSRError(
            f"{name}: {buffer} has type {array.dtype}, not real numbers: save it as float32."
        )
    return array


# ---------------------------------------------------------------- values


def _check_shapes(buffers: Mapping[str, np.ndarray], name: str) -> None:
    if buffers["depth"].ndim != 2 or 0 in buffers["depth"].shape:
        raise VSRError(
            f"{name}: depth has the shape {buffers['depth'].shape}, not (H, W): "
            "save one value per pixel."
        )
    for buffer, components in _COMPONENTS.items():
        size = buffers["depth"].shape
        expected = size if buffer == "depth" else (*size, len(components))
        if buffers[buffer].shape != expected:
            raise VSRError(
                f"{name}: {buffer} has the shape {buffers[buffer].shape}, "
                f"but depth requires {expected}: export all buffers at one size."
            )


def _to_float32(buffer: str, array: np.ndarray) -> np.ndarray:
    """Convert a buffer to float32, except for uint8 albedo, which is returned unchanged."""
    return array if buffer == "albedo" and array.dtype == np.uint8 else array.astype(np.float32)


def _check_finite(buffers: Mapping[str, np.ndarray], name: str) -> None:
    for buffer, array in buffers.items():
        finite = np.isfinite(array)
        if not finite.all():
            row, column = np.argwhere(~finite)[0, :2]
            raise VSRError(
                f"{name}: {buffer} has {'NaN' if np.isnan(array).any() else 'infinite'} values, "
                f"the first at column {column}, row {row}: "
                "give the background finite values, or render the frame again."
            )


def _unit(normals: np.ndarray, name: str) -> np.ndarray:
    longest = float(np.abs(normals).max())
    if longest > 1 + _HALF_STEP:
        raise VSRError(
            f"{name}: normals reach {longest:g}, but unit vectors have components within ±1: "
            "export unit vectors, without loss."
        )
    return np.clip(normals, -1, 1)


def _to_uint8(albedo: np.ndarray, name: str) -> np.ndarray:
    if albedo.dtype == np.uint8:
        return albedo
    # float64 represents 255 times a 16- or 32-bit value plus 0.5 exactly.
    levels = np.floor(255 * albedo.astype(np.float64) + 0.5)
    if levels.min() < 0 or levels.max() > 255:
        low, high = float(albedo.min()), float(albedo.max())
        raise VSRError(
            f"{name}: albedo ranges from {low:g} to {high:g}, not within 0..1: "
            "divide it, or save it as uint8."
        )
    return levels.astype(np.uint8)
