"""Refuses a study whose data would stop it later, because a list of clips is missing."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from pipelines import params
from pipelines.clips import places
from pipelines.clips.corpora import vimeo90k
from pipelines.clips.datasets import motion
from pipelines.clips.store import MANIFEST, Store
from pipelines.evaluation import protocols
from pipelines.graph.registry import needs_of
from pipelines.support import layout
from pipelines.support.errors import VSRError


def check(root: Path, loaded: params.Params, stages: Iterable[str]) -> None:
    """Check the data of the stages that are about to run. Missing lists are downloaded.

    Raises:
        VSRError: see `motions`.
    """
    entries = {needs_of(loaded, stage) for stage in stages}
    for corpus in loaded.tests.corpora:
        if ("tests.corpora", corpus) not in entries:
            continue
        try:
            motions(root, loaded, corpus)
        except VSRError as error:
            raise VSRError(f"params.yaml: tests.corpora.{corpus}: {error}") from error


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
    hr = root / layout.HR / name
    if (hr / MANIFEST).is_file() and any(
        "motion" in clip.attributes.parameters for clip in Store(hr).split("test")
    ):
        return {}
    return {} if vimeo90k.has_motion_lists(places.find(corpus.source, root)) else motion.published()
