"""Refuses a study whose data would stop it later: a missing list of clips, or too small a disk."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from pipelines import params
from pipelines.clips import places
from pipelines.clips.corpora import vimeo90k
from pipelines.clips.store import MANIFEST, Store
from pipelines.datasets import motion
from pipelines.evaluation import protocols
from pipelines.runtime.dvc.stage_name import StageName
from pipelines.runtime.storage.cache_copies import copies
from pipelines.runtime.trial import ledger
from pipelines.support.disk import downloads
from pipelines.support.errors import VSRError

_REDS_PIXELS = 270 * 100 * 720 * 1280


def check(root: Path, loaded: params.Params, stages: Iterable[str]) -> None:
    """Check the data of the stages that are about to run. Missing lists are downloaded.

    Raises:
        VSRError: see `motions` and `_check_disk`.
    """
    names = [StageName(stage) for stage in sorted(stages)]
    for corpus in dict.fromkeys(name.keys[1] for name in names if name.kind == "score"):
        try:
            motions(root, loaded, corpus)
        except VSRError as error:
            raise VSRError(f"params.yaml: tests.corpora.{corpus}: {error}") from error
    _check_disk(root, loaded, [name.key for name in names if name.kind == "ingest"])


def motions(root: Path, loaded: params.Params, name: str) -> dict[str, str]:
    """Return each clip's class of motion by the clip's name.

    It is only looked up if a protocol needs it and the corpus does not provide it.

    Raises:
        VSRError: the corpus is not Vimeo-90K, or see `motion.published`.
    """
    test, corpus = loaded.tests.corpora.get(name), loaded.corpora[name]
    if not test:
        return {}
    needing = [protocol for protocol in test.protocols if protocols.get(protocol).motion]
    if not needing:
        return {}
    if not isinstance(corpus, params.Vimeo90k) or test.split != "test":
        raise VSRError(
            f"the protocol {needing[0]!r} selects test clips of Vimeo-90K by their motion: "
            "choose another protocol."
        )
    hr = root / "data" / "hr" / name
    if (hr / MANIFEST).is_file() and any(
        "motion" in clip.attributes.parameters for clip in Store(hr).split("test")
    ):
        return {}
    return {} if vimeo90k.has_motion_lists(places.find(corpus.source, root)) else motion.published()


def _check_disk(root: Path, loaded: params.Params, corpora: Iterable[str]) -> None:
    """Check that the disk has room to ingest those of the corpora whose size is known.

    This is the least that the study needs; a trial forecasts all of it.

    Raises:
        VSRError: the disk has too little free space.
    """
    sizes = {}
    for name in corpora:
        is_ingested = (root / "data" / "hr" / name).is_dir()
        if not is_ingested and (pixels := _pixels(loaded.corpora[name], root)):
            sizes[name] = 3 * pixels  # bytes of RGB
    if sizes and not ledger.is_trial():
        needed = copies(root) * sum(sizes.values())
        downloads.check_room(root, needed, f"ingesting {' and '.join(sizes)}")


def _pixels(corpus: params.Corpus, root: Path) -> int:
    """The pixels of all HR frames; 0 if they are unknown, or the footage is missing."""
    if isinstance(corpus, params.Embedded):
        return sum(corpus.clips.values()) * corpus.frames * corpus.height * corpus.width
    folder = root / corpus.source
    if isinstance(corpus, params.Vimeo90k) and folder.is_dir():
        release, shape = vimeo90k.RELEASE, vimeo90k.RELEASE.shape
        clips = release.test + release.train * (folder / vimeo90k.TRAIN_LIST).is_file()
        return clips * shape.frames * shape.height * shape.width
    return _REDS_PIXELS if isinstance(corpus, params.Reds) and folder.is_dir() else 0
