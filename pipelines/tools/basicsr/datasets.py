"""Translates the sections under `datasets` into corpora."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pipelines.tools.basicsr import known_classes
from pipelines.tools.basicsr.account import Section
from pipelines.tools.basicsr.fork import Fork
from pipelines.tools.basicsr.known_classes import DatasetClass, Takes

_LOADER_KEYS = (
    "num_worker_per_gpu",
    "dataset_enlarge_ratio",
    "prefetch_mode",
    "num_prefetch_queue",
    "pin_memory",
    "persistent_workers",
    "cache_data",
)

_TRAINING_KEYS = ("gt_size", "use_hflip", "use_flip", "use_rot", "batch_size_per_gpu")

_HELD_OUT_OF_REDS = {
    "REDS4": ["000", "011", "015", "020"],
    "official": [str(number) for number in range(240, 270)],
}


@dataclass(frozen=True)
class Dataset:
    """A section under `datasets`, with the name and the keys of its corpus in params.yaml."""

    section: Section
    kind: DatasetClass
    name: str
    corpus: dict[str, Any]


def read(
    options: Section, fork: Fork, scale: int, takes: Takes
) -> tuple[Dataset | None, list[Dataset]]:
    """Return the training set, which a test's file lacks, and the validation or test sets.

    Raises:
        VSRError: the file has no data set, or one cannot be imported.
    """
    sections = options.section("datasets")
    training = None
    tested = []
    for key in sections:
        phase = key.partition("_")[0]
        if key == "train":
            training = _dataset(sections.section(key), fork, scale, takes, "train")
        elif phase in ("val", "test") and sections.section(key):
            tested.append(_dataset(sections.section(key), fork, scale, takes, "test"))
    if training is None and not tested:
        raise options.refusal("datasets", "has no `train`, `val` or `test`: add one")
    return training, tested


def _dataset(section: Section, fork: Fork, scale: int, takes: Takes, split: str) -> Dataset:
    kind = known_classes.dataset_class(section, fork, takes, is_training=split == "train")
    _check_pixels(section)
    section.ignore(*_LOADER_KEYS, because="it only affects how fast data is loaded")
    section.ignore("use_shuffle", "phase", "scale", because="BasicSR sets or ignores it")
    if split == "test":
        section.unread(*_TRAINING_KEYS, because="BasicSR reads it only for training")
    is_lmdb = _is_lmdb(section)
    corpus = _folders(section, kind, fork, scale, split)
    if kind.takes == "image":
        corpus["images"] = True
    template = section.take("filename_tmpl", str, "the corpus's lr_name", "{}")
    if template != "{}" and not is_lmdb and corpus["kind"] == "pairs":
        corpus["lr_name"] = template
    list_key = "meta_info" if "meta_info" in section else "meta_info_file"
    if is_lmdb and kind.takes == "image":
        section.ignore(list_key, because="BasicSR takes all images of an LMDB")
    elif section.take(list_key, str, "the corpus's listed_in", None):
        listing = fork.path(section, list_key, "the corpus's listed_in")
        corpus["listed_in"] = fork.from_workspace(listing)
    if split == "train" and (kind.family == "reds" or "val_partition" in section):
        corpus["exclude"] = _held_out(section)
    name = section.take("name", Any, "the corpus's name", split)
    return Dataset(section, kind, str(name), corpus)


def _folders(
    section: Section, kind: DatasetClass, fork: Fork, scale: int, split: str
) -> dict[str, Any]:
    """The keys of a corpus that say of which kind it is, and where its clips are."""
    if not kind.has_hr:
        lr = fork.path(section, "dataroot_lq", "the corpus's source")
        return {"kind": "unpaired", "source": fork.from_workspace(lr), "scale": scale}
    if not kind.has_lr:
        hr = fork.path(section, "dataroot_gt", "the corpus's source")
        return {"kind": "frames", "source": fork.from_workspace(hr), "split": split}
    if "dataroot_lq" not in section:
        raise section.refusal(
            "type",
            "makes its LR frames in code, which is not run: save them and add `dataroot_lq`, or "
            f"bring that code as a degradation ({known_classes.MANUAL})",
        )
    hr = fork.path(section, "dataroot_gt", "the corpus's source and hr")
    lr = fork.path(section, "dataroot_lq", "the corpus's source and lr")
    if hr == lr:
        raise section.refusal(
            "dataroot_lq", "is the same as `dataroot_gt`: name the folder of the LR frames alone"
        )
    source = Path(os.path.commonpath([hr.parent, lr.parent]))
    if source == source.parent:
        raise section.refusal(
            "dataroot_lq", "and `dataroot_gt` share no folder: move or mount both below one"
        )
    if source not in (hr.parent, lr.parent, hr.parent.parent, lr.parent.parent):
        section.account.notes.append(
            f"The HR and LR clips of `{section.name('name')}` share only the folder {source}. "
            "Every run checks all files in it for changes, so move both to a folder of their own."
        )
    corpus = {
        "kind": "pairs",
        "source": fork.from_workspace(source),
        "hr": hr.relative_to(source).as_posix(),
        "lr": lr.relative_to(source).as_posix(),
    }
    # BasicSR trains on the pairs as they are.
    return corpus if split == "test" else corpus | {"split": split, "trust_alignment": True}


def _check_pixels(section: Section) -> None:
    """Account for the keys that change what the network gets, which is always RGB in [0, 1] here."""
    if section.peek("color", str, None) == "y":
        raise section.refusal(
            "color",
            "is y, but vsr trains and tests networks on RGB: import a file for 3 channels, or wrap "
            "the network in a class that converts them",
        )
    section.unread("color", because="only the value y changes the frames")
    for key in "mean", "std":
        section.expect(
            key, None, "Frames are not normalised: do that in a class around the network."
        )
    section.expect("dataroot_flow", None, "Stored flow is not read; docs/priors.md has vsr's own.")
    section.expect(
        "use_duf_downsampling",
        False,
        "The LR frames are read from `dataroot_lq`, instead of being made from the HR frames.",
    )


def _is_lmdb(section: Section) -> bool:
    backend = section.section("io_backend")
    name = backend.take("type", str, "the corpus, which recognises an LMDB", "disk")
    if name in ("memcached", "petrel"):
        backend.differs("type", f"The files are read from the disk, not through {name}.")
    elif name not in ("disk", "lmdb"):
        raise backend.refusal(
            "type",
            f"is {name}, which only the fork's own code reads: save the frames as images, with a "
            "folder for each clip, and write `disk`",
        )
    return bool(name == "lmdb")


def _held_out(section: Section) -> list[str]:
    """The clips of REDS that are not trained on."""
    section.expect("test_mode", False, "The training clips are used, not the held-out ones.")
    partition = section.take("val_partition", str, "the corpus's exclude")
    if partition not in _HELD_OUT_OF_REDS:
        raise section.refusal("val_partition", f"is {partition}: write REDS4 or official")
    return _HELD_OUT_OF_REDS[partition]
