"""The published data sets by name. The sources of these facts are in docs/datasets.md."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Any

from pydantic import TypeAdapter

from pipelines import params

LINKS = PurePosixPath("datasets")
"""The folder of a workspace that links to data sets."""


@dataclass(frozen=True)
class Archive:
    """A ZIP or TAR file to download: its URL, its local file name, and its sha256 if known."""

    url: str
    file: str
    sha256: str | None = None


@dataclass(frozen=True)
class Dataset:
    """A published data set.

    Args:
        folder: the name of its folder in `VSR_DATA`.
        size, licence: descriptions to show to the user.
        page: the web page from which it can be downloaded by hand.
        archives: the files to download, which are all unpacked into one folder.
        entry: its entry of `corpora` in params.yaml, without `source`.
        clips: the number of clips.
        part: the subfolder of the archives that holds the data set, if there is one.
    """

    folder: str
    size: str
    licence: str
    page: str
    archives: tuple[Archive, ...]
    entry: Mapping[str, Any]
    clips: int
    part: str | None = None

    @property
    def source(self) -> str:
        """The data set's `source` in params.yaml: `datasets/<folder>`."""
        return str(LINKS / self.folder)

    def corpus(self, source: str) -> params.Corpus:
        """Build the corpus parameters for a copy of this data set in the folder `source`."""
        return TypeAdapter(params.Corpus).validate_python({**self.entry, "source": source})


def _drive(identifier: str, file: str) -> tuple[Archive]:
    return (Archive(f"https://drive.google.com/uc?export=download&id={identifier}", file),)


def _vrt(name: str) -> tuple[Archive]:
    file = f"testset_{name}.tar.gz"
    return (Archive(f"https://github.com/JingyunLiang/VRT/releases/download/v0.0/{file}", file),)


def _reds(file: str, sha256: str) -> Archive:
    return Archive(
        f"https://huggingface.co/datasets/snah/REDS/resolve/62dc25d16e6f43d2214f1b365023abda86f7a0ae/{file}",
        file,
        sha256,
    )


_OF_VIMEO = "for non-commercial use, according to a copy of its readme"
_UNSTATED = "no licence is stated"
_TOFLOW = "http://data.csail.mit.edu/tofu/"

DATASETS: dict[str, Dataset] = {
    "vid4": Dataset(
        "Vid4",
        "171 frames, about 0.1 GB",
        _UNSTATED,
        "https://github.com/JingyunLiang/VRT/releases",
        _vrt("Vid4"),
        {"kind": "vid4"},
        4,
    ),
    "reds4": Dataset(
        "REDS4",
        "400 frames, about 0.5 GB",
        "CC BY 4.0",
        "https://github.com/JingyunLiang/VRT/releases",
        _vrt("REDS4"),
        {"kind": "reds4"},
        4,
    ),
    "reds": Dataset(
        "REDS",
        "27,000 frames, 38.5 GB",
        "CC BY 4.0",
        "https://seungjunnah.github.io/Datasets/reds.html",
        (
            _reds(
                "train_sharp.zip",
                "620294c1c3f23ed26c5ea228633770469c0b28e57d31eb41dc77deb401c6681b",
            ),
            _reds(
                "val_sharp.zip", "53f6ce4791ed3cfca747ff8982ba29b6e8b7cc1927eed742458f45ed93a1a279"
            ),
        ),
        {"kind": "reds", "partition": "reds4"},
        270,
    ),
    "udm10": Dataset(
        "UDM10",
        "320 frames, about 0.5 GB",
        _UNSTATED,
        "https://github.com/psychopa4/PFNL",
        _drive("1G4V4KZZhhfzUlqHiSBBuWyqLyIOvOs0W", "udm10.zip"),
        {"kind": "udm10"},
        10,
    ),
    "spmcs": Dataset(
        "SPMCS",
        "930 frames, about 0.7 GB",
        _UNSTATED,
        "https://github.com/jiangsutx/SPMC_VideoSR",
        _drive("1b2uktCFPKS-R1fTecWcLFcOnmUFIBNWT", "SPMCS.zip"),
        {"kind": "spmcs"},
        30,
    ),
    "vimeo90k": Dataset(
        "vimeo_septuplet",
        "91,701 septuplets, 82 GB",
        _OF_VIMEO,
        "http://toflow.csail.mit.edu",
        (Archive(f"{_TOFLOW}dataset/vimeo_septuplet.zip", "vimeo_septuplet.zip"),),
        {"kind": "vimeo90k"},
        72_436,
    ),
    "vimeo90k_t": Dataset(
        "vimeo_test_clean",
        "7,824 septuplets, 15 GB",
        _OF_VIMEO,
        "http://toflow.csail.mit.edu",
        (Archive(f"{_TOFLOW}testset/vimeo_test_clean.zip", "vimeo_test_clean.zip"),),
        {"kind": "vimeo90k"},
        7_824,
    ),
    "youhq40": Dataset(
        "YouHQ40",
        "40 clips of about 32 frames",
        "its project is under the NTU S-Lab License 1.0",
        "https://github.com/sczhou/Upscale-A-Video",
        _drive("1rkeBQJMqnRTRDtyLyse4k6Vg2TilvTKC", "YouHQ40-Test.zip"),
        {"kind": "frames", "split": "test"},
        40,
        part="GT",
    ),
    # VideoLQ is published as a folder, which cannot be downloaded as one file. This archive is
    # from the authors of DOVE.
    "videolq": Dataset(
        "VideoLQ",
        "50 clips of 33 to 100 frames",
        "see its page",
        "https://github.com/ckkelvinchan/RealBasicVSR",
        _drive("1lh0vkU_llxE0un1OigJ0DWPQwt1i68Vn", "VideoLQ.zip"),
        {"kind": "unpaired", "scale": 4},
        50,
        part="LQ",
    ),
}
