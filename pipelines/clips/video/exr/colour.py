"""Converts the colours of an EXR image to linear Rec. 709, by the tags in its header.

`colorInteropID` names a curve and primaries, as in `lin_ap1_scene` (ASWF Color Interop Forum, "An ID
for Color Interop"). The older `chromaticities` states primaries alone. Arnold and Unreal may only name
the space as their OpenColorIO configuration does. A file without any of these is Rec. 709, as
OpenEXR specifies.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

import numpy as np

from pipelines.support.errors import VSRError

_D65, _ACES_WHITE = (0.3127, 0.3290), (0.32168, 0.33767)
_PRIMARIES = {
    "rec709": (0.64, 0.33, 0.30, 0.60, 0.15, 0.06, *_D65),
    "ap1": (0.713, 0.293, 0.165, 0.830, 0.128, 0.044, *_ACES_WHITE),
    "ap0": (0.7347, 0.2653, 0.0, 1.0, 0.0001, -0.0770, *_ACES_WHITE),
    "p3d65": (0.680, 0.320, 0.265, 0.690, 0.150, 0.060, *_D65),
    "rec2020": (0.708, 0.292, 0.170, 0.797, 0.131, 0.046, *_D65),
    "adobergb": (0.64, 0.33, 0.21, 0.71, 0.15, 0.06, *_D65),
    "ciexyzd65": (1.0, 0.0, 0.0, 1.0, 0.0, 0.0, 1 / 3, 1 / 3),
}
"""CIE x and y of red, green, blue and white, in the order of `chromaticities`."""

_ID = re.compile(rf"(?:\w+:)?(lin|srgb|g\d\d)_({'|'.join(_PRIMARIES)})(?:_scene|_display)?")

_RENDERERS = ("arnold/color_space", "unreal/colorSpace/destination")
_NAMED = {
    "acescg|linap1": "lin_ap1",
    "aces2065|linap0": "lin_ap0",
    "lin.*2020": "lin_rec2020",
    "lin.*(p3d65|displayp3)": "lin_p3d65",
    "lin.*adobergb": "lin_adobergb",
}
"""Interop IDs by a pattern of OpenColorIO's names, in lower case and without punctuation."""

_BRADFORD = np.array(
    [[0.8951, 0.2664, -0.1614], [-0.7502, 1.7135, 0.0367], [0.0389, -0.0685, 1.0296]]
)
"""From XYZ to the cone responses in which one white is scaled to another (ICC.1, annex E)."""


def stated_id(header: Mapping[str, object]) -> str | None:
    """The interop ID that the attributes of an EXR part state or imply; None if they do not."""
    if (own := str(header.get("colorInteropID", ""))) not in ("", "data", "unknown"):
        return own
    if "chromaticities" in header:
        return None
    for name in (str(header[key]) for key in _RENDERERS if key in header):
        plain = re.sub("[^a-z0-9]", "", name.lower())
        if "acescc" in plain:  # logarithmic, which `to_rec709` refuses by this name
            return name
        for pattern, interop_id in _NAMED.items():
            if re.search(pattern, plain):
                return interop_id
    return None


def to_rec709(
    colour: np.ndarray, interop_id: str | None, chromaticities: Sequence[float] | None, name: str
) -> np.ndarray:
    """Convert (H, W, 3) float32 with straight alpha to linear Rec. 709, not clipped.

    `interop_id` takes precedence. `name` identifies the file in errors.

    Raises:
        VSRError: the colour space is unknown, or the chromaticities span none.
    """
    curve, primaries = "lin", chromaticities or _PRIMARIES["rec709"]
    if interop_id and (match := _ID.fullmatch(interop_id)):
        curve, primaries = match[1], _PRIMARIES[match[2]]
    elif interop_id:
        raise VSRError(
            f"{name} is in the colour space {interop_id!r}, which cannot be converted: export it "
            "in linear Rec. 709 or ACEScg."
        )
    colour = _linear(colour, curve)
    if np.allclose(primaries, _PRIMARIES["rec709"], atol=1e-3):
        return colour
    try:
        with np.errstate(all="raise"):
            matrix = np.linalg.solve(_to_cones(_PRIMARIES["rec709"]), _to_cones(primaries))
    except np.linalg.LinAlgError, FloatingPointError:
        matrix = np.array(np.nan)
    if not np.isfinite(matrix).all():
        raise VSRError(
            f"{name} has chromaticities that describe no colour space: export it in linear "
            "Rec. 709 or ACEScg."
        )
    # Infinite highlights would cancel to NaN.
    return np.clip(colour, -1e30, 1e30) @ matrix.T.astype(np.float32)


def _linear(colour: np.ndarray, curve: str) -> np.ndarray:
    if curve == "lin":
        return colour
    colour = np.clip(colour, 0, 1e6)
    if curve == "srgb":
        return np.where(colour <= 0.04045, colour / 12.92, ((colour + 0.055) / 1.055) ** 2.4)
    return np.power(colour, int(curve[1:]) / 10, dtype=np.float32)


def _to_cones(primaries: Sequence[float]) -> np.ndarray:
    """The matrix from RGB to cone responses, each relative to that of the space's own white."""
    if np.allclose(primaries, _PRIMARIES["ciexyzd65"], atol=1e-3):  # XYZ has no white of its own
        white = np.array([*_D65, 1 - sum(_D65)]) / _D65[1]
        return np.divide(_BRADFORD, (_BRADFORD @ white)[:, None], dtype=float)
    x, y = np.reshape(primaries, (4, 2)).T
    xyz = np.stack([x, y, 1 - x - y])
    rgb, white = xyz[:, :3], xyz[:, 3]
    cones: np.ndarray = _BRADFORD @ (rgb * np.linalg.solve(rgb, white))
    return cones / (_BRADFORD @ white)[:, None]
