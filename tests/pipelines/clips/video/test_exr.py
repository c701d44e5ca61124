"""EXR frames as renderers write them, against the published matrices of their colour spaces."""

import numpy as np
import OpenEXR
import pytest

from pipelines.clips.video import exr
from pipelines.support.errors import VSRError

SRGB = np.random.default_rng(0).uniform(0.05, 0.95, (6, 8, 3))
LIGHT = ((SRGB + 0.055) / 1.055) ** 2.4

# From linear Rec. 709: ACES (with Bradford's adaptation), ITU-R BT.2087 and IEC 61966-2-1.
AP1 = [[0.61310, 0.33952, 0.04738], [0.07019, 0.91635, 0.01345], [0.02062, 0.10957, 0.86981]]
AP0 = [[0.43963, 0.38299, 0.17738], [0.08978, 0.81344, 0.09678], [0.01754, 0.11155, 0.87091]]
REC2020 = [[0.6274, 0.3293, 0.0433], [0.0691, 0.9195, 0.0114], [0.0164, 0.0880, 0.8956]]
XYZ = [[0.4124, 0.3576, 0.1805], [0.2126, 0.7152, 0.0722], [0.0193, 0.1192, 0.9505]]
AP1_CHROMATICITIES = (0.713, 0.293, 0.165, 0.830, 0.128, 0.044, 0.32168, 0.33767)


@pytest.fixture
def read(tmp_path):
    def read(*parts, **tags):
        """Each part is its name, the names of its channels, and its pixels."""
        OpenEXR.File(
            [
                OpenEXR.Part(
                    {"type": OpenEXR.scanlineimage, **tags},
                    {c: pixels[..., k].astype(np.float32) for k, c in enumerate(channels)},
                    name,
                )
                for name, channels, pixels in parts
            ]
        ).write(str(tmp_path / "a.exr"))
        return exr.read_frame((tmp_path / "a.exr").read_bytes(), "a.exr")

    return read


def layer(name, pixels=LIGHT, components="RGB"):
    return name, [f"{name}.{component}" for component in components], pixels


@pytest.mark.parametrize(
    ("tags", "pixels"),
    [
        ({"colorInteropID": "lin_rec709_scene"}, LIGHT),
        ({"colorInteropID": "unknown"}, LIGHT),
        ({"colorInteropID": "lin_ap1_scene"}, LIGHT @ np.transpose(AP1)),
        ({"colorInteropID": "lin_ap0_scene"}, LIGHT @ np.transpose(AP0)),
        ({"colorInteropID": "lin_rec2020_scene"}, LIGHT @ np.transpose(REC2020)),
        ({"colorInteropID": "ocio:lin_ciexyzd65_display"}, LIGHT @ np.transpose(XYZ)),
        ({"colorInteropID": "srgb_rec709_display"}, SRGB),
        ({"colorInteropID": "g22_ap1_scene"}, (LIGHT @ np.transpose(AP1)) ** (1 / 2.2)),
        ({"chromaticities": AP1_CHROMATICITIES}, LIGHT @ np.transpose(AP1)),
        ({"arnold/color_space": "ACEScg"}, LIGHT @ np.transpose(AP1)),
        ({"arnold/color_space": "scene-linear Rec.2020"}, LIGHT @ np.transpose(REC2020)),
        ({"arnold/color_space": "scene-linear Rec.709-sRGB"}, LIGHT),
        ({"arnold/color_space": "ACEScg", "colorInteropID": "lin_rec709_scene"}, LIGHT),
        ({"unreal/colorSpace/destination": "ACES - ACES2065-1"}, LIGHT @ np.transpose(AP0)),
    ],
)
def test_colour_spaces(read, tags, pixels):
    assert np.abs(read(("", "RGB", pixels), **tags) - SRGB).max() < 0.5 / 255


def test_an_infinite_highlight_is_white(read):
    frame = read(("", "RGB", np.full_like(LIGHT, np.inf)), colorInteropID="lin_ap1_scene")
    assert np.allclose(frame, 1)


@pytest.mark.parametrize(
    ("tags", "said"),
    [
        ({"colorInteropID": "ocio:acescct_ap1_scene"}, "acescct_ap1_scene', which cannot be"),
        ({"unreal/colorSpace/destination": "ACEScct"}, "'ACEScct', which cannot be"),
        ({"chromaticities": (0.0,) * 8}, "describe no colour space"),
    ],
)
def test_colours_that_cannot_be_converted(read, tags, said):
    with pytest.raises(VSRError, match=said):
        read(("", "RGB", LIGHT), **tags)


@pytest.mark.parametrize(
    "parts",
    [
        [layer("Composite.Combined"), layer("ViewLayer.Combined", 2 * LIGHT)],
        [
            layer("One.Combined", 0 * LIGHT),
            layer("Two.Combined", 0 * LIGHT),
            layer("Composite.Combined"),
        ],
        [layer("diffuse", 0 * LIGHT), layer("FinalImage")],
        [layer("rgba", components=("red", "green", "blue"))],
        [layer("C", components="rgb")],
        [layer("Ci", components="rgb"), layer("albedo", 0 * LIGHT, "rgb")],
        [("beauty", "RGB", LIGHT), ("albedo", "RGB", 0 * LIGHT)],
    ],
)
def test_the_image_among_other_layers(read, parts):
    assert np.abs(read(*parts) - SRGB).max() < 1e-5


def test_luminance_alone_is_a_grey_image(read):
    assert np.abs(read(("", "Y", LIGHT)) - SRGB[..., [0, 0, 0]]).max() < 1e-5


def test_two_view_layers_are_refused(read):
    with pytest.raises(VSRError, match="several images"):
        read(layer("One.Combined"), layer("Two.Combined"))
