"""Methods and degradations have true names in words, and each method a colour, a gain and a rank."""

from __future__ import annotations

import inspect
from itertools import combinations

import numpy as np
import pytest
from PIL import ImageColor
from pydantic import TypeAdapter
from skimage.color import deltaE_ciede2000, rgb2lab

from models.common.registry import network_class
from pipelines.evaluation import results as reading
from pipelines.params.degradations import Recipe
from pipelines.report.analysis import colours, gains, recipes, titles
from tests.support import choices, fabricated


@pytest.fixture(scope="module")
def demo():
    return choices.systems()


def record(network, profile, weights=None):
    pair = {"corpus": "c", "degradation": "d", "split": "test", "applicable": True}
    return reading.Restored(method="m", network=network, profile=profile, weights=weights, **pair)


@pytest.mark.parametrize(
    ("network", "profile", "weights", "expected"),
    [
        ("dap_64", "claims", "dap_64_collage", "DAP-64 (miniature, reconstruction)"),
        ("dap_64", "published", None, "DAP-64 (reconstruction)"),
        ("basicvsr", "reduced", None, "BasicVSR (miniature)"),
        ("basicvsr", "published", "basicvsr_reds", "BasicVSR (pretrained)"),
        ("rdg_s", "claims", "rdg_s_parallax", "RDG-s"),
        ("star_mini", "claims", None, "STAR (miniature)"),
        ("lite", "small_tuned", None, "Lite"),
        ("seem_lite", "shipped", "seem_lite", "SEEM (built on Lite)"),
        ("cascade", "published", None, "Flow interpolation, then bicubic"),
        ("cascade", "lite_first", None, "Lite, then flow interpolation"),
        ("cascade", "small_basicvsr", None, "Flow interpolation, then BasicVSR (miniature)"),
        ("mine", "small", None, ""),
    ],
)
def test_a_title_says_how_a_network_differs_from_its_paper(
    demo, network, profile, weights, expected
):
    result = record(network, profile, weights)
    assert titles.title(result) == titles.title(result, demo) == expected


def test_the_options_make_a_miniature_whatever_the_profile_is_called(demo):
    profiles = demo.methods["basicvsr"]
    swapped = {"published": profiles["small"], "small": profiles["published"]}
    params = demo.model_copy(update={"methods": demo.methods | {"basicvsr": swapped}})
    assert titles.title(record("basicvsr", "published"), params) == "BasicVSR (miniature)"
    assert titles.title(record("basicvsr", "small"), params) == "BasicVSR"
    assert titles.of_method(demo, "basicvsr_bi") == "BasicVSR (miniature)"


def test_the_sizes_of_the_papers_are_the_defaults_of_the_networks():
    for network, sizes in titles.PAPER_SIZES.items():
        defaults = inspect.signature(network_class(network).__init__).parameters
        assert sizes == {option: defaults[option].default for option in sizes}, network
    unsized = {name for name in titles.NETWORKS.keys() - titles.PAPER_SIZES if "lite" not in name}
    assert unsized == {"cascade", "resized", "image", "star", "star_mini", "sdatc_mini"}


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        ("bi_x2_5", "Bicubic downscaling, ×2.5"),
        ("bd_x4", "Gaussian blur σ 1.6, ×4"),
        ("crf25_x4", "x264 at CRF 25, ×4"),
        ("bi_x4_t2", "Half the frames, ×4"),
        ("aniso_x4_t2_mean", "Half the frames, motion blur, anisotropic blur, ×4"),
        ("realworld_x4", "Random blur, noise and compression, ×4"),
        ("rendered", "Rendered at low resolution"),
    ],
)
def test_degradations_in_words(demo, key, expected):
    assert titles.of_degradation(demo, key) == expected


def test_a_users_degradation_gets_words_too():
    steps = [
        {"op": "poisson_noise", "scale": 2, "grey": 0},
        {"op": "bicubic", "scale": 3},
        {"op": "jpeg", "quality": {"low": 30, "high": 60}},
    ]
    recipe = TypeAdapter(Recipe).validate_python(steps)
    assert recipes.title(recipe) == "Noise, JPEG at quality 30 to 60, ×3"


def test_colours_are_distinct_and_stay_when_a_method_is_added(demo):
    before = colours.of_methods(demo)
    assert before["bicubic"] == colours.GREY
    lab = [rgb2lab(np.array(ImageColor.getrgb(colour)) / 255) for colour in before.values()]
    assert min(deltaE_ciede2000(one, other) for one, other in combinations(lab, 2)) > 15

    def with_more(section, like, count):
        entries = getattr(demo, section)
        more = {f"new_{index}": entries[like] for index in range(count)}
        return colours.of_methods(demo.model_copy(update={section: entries | more}))

    assert before.items() < with_more("experiments", "basicvsr_bi", 1).items()
    assert before.items() < with_more("baselines", "lite_clean", 1).items()
    many = with_more("experiments", "basicvsr_bi", 40)
    assert len(set(many.values())) == len(many)


def test_gains_are_over_bicubic_or_plain_interpolation_or_absent(demo, tmp_path):
    fabricated.results(tmp_path, {"bicubic": "bicubic", "lite_clean": "lite"}, ["bi_x4"])
    fabricated.results(tmp_path, {"lite_clean": "lite"}, ["bd_x4"])
    cascades = {"cascade_raft": "cascade", "cascade_flow": "cascade"}
    fabricated.results(tmp_path, cascades, ["bi_x4_t2"])
    fabricated.change(tmp_path, "cascade_raft", "bi_x4_t2", profile="lite")
    fabricated.change(tmp_path, "cascade_flow", "bi_x4_t2", profile="published")
    cells = reading.load(tmp_path)
    psnr = {(cell.method, cell.degradation): cell.lead.metrics["psnr"] for cell in cells}
    found = gains.of_cells(demo, cells)

    for method, degradation, base, name in (
        ("lite_clean", "bi_x4", "bicubic", "bicubic"),
        ("cascade_raft", "bi_x4_t2", "cascade_flow", "flow interpolation + bicubic"),
    ):
        value = psnr[method, degradation]
        lead = value - psnr[base, degradation]
        expected = gains.Gain(value, 1 if lead > 0 else 2, 2, lead, base, name)
        assert found[method, "parallax", degradation] == expected
    alone = gains.Gain(psnr["lite_clean", "bd_x4"], 1, 1, None, None, None)
    assert found["lite_clean", "parallax", "bd_x4"] == alone


def test_a_fine_tuned_baseline_says_what_it_was_tuned_for():
    demo = choices.systems()
    assert titles.of_method(demo, "lite_clean") == "Lite"
    assert titles.of_method(demo, "lite_tuned_bd") == "Lite, tuned for Gaussian blur σ 1.6"
