"""Sources of the published figures: the papers, their quantities, degradations and test sets."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from pipelines.clips.corpora import reds, testsets, vimeo90k
from pipelines.clips.corpora.official_lists import Uniform


@dataclass(frozen=True)
class Source:
    """A paper, with `warnings` to read before quoting its figures.

    `through` names the secondary source that its tables were copied from, if any.
    """

    short: str
    citation: str
    warnings: tuple[str, ...] = ()
    through: str | None = None


_LECTURE = (
    "the slides of a lecture by Ling Haitao, Efficient Video Super-Resolution, "
    "Sun Yat-sen University, 30 March 2025"
)

SOURCES: Mapping[str, Source] = {
    "dcgu": Source(
        "Huang et al., AAAI 2024",
        "Cong Huang, Jiahao Li, Lei Chu, Dong Liu and Yan Lu. "
        "Arbitrary-Scale Video Super-Resolution Guided by Dynamic Context. "
        "AAAI Conference on Artificial Intelligence, 2024.",
        ("Tables 2 to 6 do not name their test set.",),
    ),
    "seem": Source(
        "Lu et al., 2023",
        "Zhihe Lu, Zeyu Xiao, Jiawang Bai, Zhiwei Xiong and Xinchao Wang. "
        "Can SAM Boost Video Super-Resolution? arXiv:2305.06524, 2023.",
        (
            "On REDS4 its EDVR is EDVR-M.",
            "Table 4 mixes protocols: the printed means of DRVSR, FRVSR, MMCNN, MTUDM, "
            "DUF and TDAN are not the means of their clips.",
            "The text reports a drop on fast motion, Table 3 shows a gain. With SEEM alone tuned, "
            "clip 015 loses (Table 2).",
            "Five of the gains printed in Tables 3 and 4 are one last digit off; "
            "gains are not kept here.",
        ),
    ),
    "slides_rdg": Source(
        "Zheng et al., CVPR 2025",
        "Mingjun Zheng, Long Sun, Jiangxin Dong and Jinshan Pan. Efficient Video Super-Resolution "
        "for Real-time Rendering with Decoupled G-buffer Guidance. IEEE/CVF Conference on "
        "Computer Vision and Pattern Recognition (CVPR), 2025.",
        (
            "BasicVSR* and BasicVSR++* are smaller than the published networks; "
            "what was changed is not said.",
        ),
        _LECTURE,
    ),
    "slides_dap": Source(
        "Fuoli et al., WACV 2023",
        "Dario Fuoli, Martin Danelljan, Radu Timofte and Luc Van Gool. Fast Online Video "
        "Super-Resolution with Deformable Attention Pyramid. IEEE/CVF Winter Conference on "
        "Applications of Computer Vision (WACV), 2023. arXiv:2202.01731.",
        (
            "Its Vimeo-90K figures are not those of BI: "
            "BasicVSR has 37.53 dB here and 37.18 dB under BI.",
        ),
        _LECTURE,
    ),
    "slides_star": Source(
        "Xie et al., 2025",
        "Rui Xie, Yinhong Liu, Penghao Zhou, Chen Zhao, Jun Zhou, Kai Zhang, Zhenyu Zhang, Jian "
        "Yang, Zhenheng Yang and Ying Tai. STAR: Spatial-Temporal Augmentation with Text-to-Video "
        "Models for Real-World Video Super-Resolution. arXiv:2501.02976, 2025.",
        (
            "Position (i) of LIEM is called the best, "
            "but (iii) has the better PSNR and warping error (Table 3).",
            "Tables 3, 4 and 6 do not name their test set.",
        ),
        _LECTURE,
    ),
    "adavsr": Source(
        "Gupta et al., ACM MM 2021",
        "Akash Gupta, Padmaja Jonnalagedda, Bir Bhanu and Amit K. Roy-Chowdhury. Ada-VSR: "
        "Adaptive Video Super-Resolution with Meta-Learning. 29th ACM International Conference on "
        "Multimedia (MM '21), 2021. doi:10.1145/3474085.3475320.",
        (
            "Tables 2 and 3 have different Vid4 figures for the same methods; "
            "the text uses those of Table 3.",
            "Only Table 3 says that it is blind. Table 2 takes its baselines from another paper.",
            "Three times faster than Zooming Slow-Mo, the text says; by Table 3 it is 2.93 times.",
        ),
    ),
    "sdatc": Source(
        "An et al., 2025",
        "Hongyu An, Xinfeng Zhang, Shijie Zhao, Li Zhang and Ruiqin Xiong. "
        "Spatial Degradation-Aware and Temporal Consistent Diffusion "
        "Model for Compressed Video Super-Resolution. arXiv:2502.07381, 2025.",
        (
            "The best in all perceptual metrics, the text says; in 17 of 54 cells it is not.",
            "Among generative methods it has the best PSNR or SSIM in 2 of 18 cells.",
        ),
    ),
    "iart": Source("IART's authors", "results.png in github.com/kai422/IART, at d2f7391784."),
    "mia_vsr": Source(
        "MIA-VSR's authors",
        "The README of github.com/LabShuHangGU/MIA-VSR, at 2f1b6ecffe. arXiv:2401.06312.",
    ),
    "nanovsr": Source(
        "Pawlicki et al., ECCV 2026",
        "The README of github.com/filippawlicki/nanovsr, at 25accb68ea. arXiv:2607.10495.",
    ),
    "qbasicvsr": Source(
        "Zhang et al., QBasicVSR",
        "Zhenwei Zhang, Fanhua Shang, Hongying Liu, Liang Wan, Wei Feng and Yanming Hui. "
        "QBasicVSR: Temporal Awareness Adaptation Quantization for Video Super-Resolution.",
        ("Only the figures of bicubic interpolation that the other papers lack are kept here.",),
    ),
}


@dataclass(frozen=True)
class Quantity:
    """A quantity that papers report: whether higher is better, its valid range and its units."""

    higher_is_better: bool
    low: float
    high: float
    units: tuple[str, ...] = ("",)


QUANTITIES: Mapping[str, Quantity] = {
    "psnr": Quantity(True, 0, 60, ("dB",)),
    "ssim": Quantity(True, 0, 1),
    "lpips": Quantity(False, 0, 1),
    "dists": Quantity(False, 0, 1),
    "fid": Quantity(False, 0, 1000),
    "niqe": Quantity(False, 0, 100),
    "ilniqe": Quantity(False, 0, 200),
    "maniqa": Quantity(True, 0, 1),
    "clipiqa": Quantity(True, 0, 1),
    "dover": Quantity(True, 0, 1),
    "vmaf": Quantity(True, 0, 100),
    "warping_error": Quantity(False, 0, 100, ("10⁻³",)),
    "perceptual_loss": Quantity(False, 0, 1),
    "parameters": Quantity(False, 0, 5000, ("M", "B")),
    "trainable_parameters": Quantity(False, 0, 5000, ("M",)),
    "runtime": Quantity(False, 0, 5000, ("ms", "s")),
    "fps": Quantity(True, 0, 1000, ("1/s",)),
    "memory": Quantity(False, 0, 100_000, ("MB",)),
    "flops": Quantity(False, 0, 1e6, ("G",)),
    "macs": Quantity(False, 0, 1e6, ("G",)),
}
"""The quantities in the papers' tables."""

FAMILIES = ("lpips", "niqe", "warping_error")
"""Quantities whose variant the papers do not state, e.g. `lpips_alex` or `lpips_vgg`.

Such a figure is shown beside any variant, and its `doubt` says so.
"""


@dataclass(frozen=True)
class Convention:
    """A degradation used in papers, and the same or nearest recipe of this project.

    `recipe` may contain `{scale}`, and `means` describes the degradation. `differs` says why
    figures are not comparable even under the nearest recipe. For comparable figures, `caveat` names
    the details that the papers do not state.
    """

    recipe: str
    means: str
    differs: str = ""
    caveat: str = ""


_COMPRESSION_CAVEAT = (
    "the paper states neither how frames were downscaled before compression nor "
    "the encoder's preset"
)

CONVENTIONS: Mapping[str, Convention] = {
    "bi": Convention(
        "bi_x{scale}", "MATLAB's imresize, bicubic with antialiasing, rounded to 8 bits"
    ),
    "bd": Convention(
        "bd_x{scale}", "Gaussian blur of sigma 1.6, then every fourth pixel, as for BasicVSR"
    ),
    "bd_duf": Convention(
        "bd_duf_x{scale}",
        "Gaussian blur of sigma 1.6, then every fourth pixel from the first, as for DUF",
    ),
    **{
        f"crf{crf}": Convention(
            f"crf{crf}_x4", f"downscaled, then H.264 at CRF {crf}", caveat=_COMPRESSION_CAVEAT
        )
        for crf in (15, 25, 35)
    },
    "aniso_blind": Convention(
        "aniso_x4_t2",
        "anisotropic Gaussian kernels and every second frame, unknown to the method",
        differs="the kernels are random, and those of the paper are not published",
    ),
    "rendered": Convention(
        "rendered",
        "LR and HR rendered separately",
        differs="LR frames are rendered, not made by a recipe",
    ),
    "synthetic": Convention(
        "realworld_x4",
        "the second-order degradation of RealBasicVSR",
        differs="the degradation is random, and the draws of the paper are not published",
    ),
    "real": Convention("real", "real footage without HR", differs="the footage has no HR"),
}
"""Degradations by their name in `published.csv`, where it is empty if the paper states none."""


@dataclass(frozen=True)
class TestSet:
    """A published test set.

    `clips` are the clip names, or the possible numbers of clips if copies use different names.
    `corpora` are its names in params.yaml, `frames` the frames of a clip that are scored, and
    `length` the total number of frames, if known.
    """

    title: str
    clips: frozenset[str] | tuple[int, ...] = ()
    corpora: tuple[str, ...] = ()
    frames: str = "all"
    length: int | None = None


def _clips(name: str) -> frozenset[str] | tuple[int, ...]:
    """The names of a published test set's clips, or only their number if they are not listed."""
    clips = testsets.RELEASES[name].clips
    return (clips.count,) if isinstance(clips, Uniform) else frozenset(clips)


def _length(name: str) -> int:
    """The number of frames in all clips of a published test set."""
    clips = testsets.RELEASES[name].clips
    if isinstance(clips, Uniform):
        return clips.count * clips.shape.frames
    return sum(shape.frames for shape in clips.values())


_VIMEO = vimeo90k.RELEASE

TEST_SETS: Mapping[str, TestSet] = {
    "reds4": TestSet("REDS4", frozenset(reds.REDS4), ("reds4", "reds"), length=_length("reds4")),
    "vid4": TestSet("Vid4", _clips("vid4"), ("vid4",), length=_length("vid4")),
    "udm10": TestSet("UDM10", _clips("udm10"), ("udm10",), length=_length("udm10")),
    # Nine test clips are missing from the lists by motion. The papers do not say which set they
    # score.
    "vimeo90k": TestSet(
        "Vimeo-90K-T",
        (_VIMEO.test, sum(_VIMEO.motion.values())),
        ("vimeo90k", "vimeo90k_t"),
        frames="centre",
    ),
    "rdg": TestSet("RDG's eight scenes", (8,), ("rdg",)),
    "reds4val": TestSet("REDS4val"),
    "reds30": TestSet("REDS30", (30,), ("reds30",)),
    "openvid30": TestSet("OpenVid30"),
    "videolq": TestSet("VideoLQ", (50,), ("videolq",)),
}


def test_set(corpus: str) -> str | None:
    """Return the `TEST_SETS` key of the test set that a corpus is named after, or None."""
    return next((key for key, entry in TEST_SETS.items() if corpus in entry.corpora), None)
