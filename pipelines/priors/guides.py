"""Guides: the small files through which a stage depends on a method's prior and prompt on a pair."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path

from pipelines.params import Params
from pipelines.params.references import NO_PRIOR

FOLDER = "data/guides/"
MANIFEST = "manifest.parquet"  # `clips.store` takes longer to import than the stage `guide` runs


def prior_of(loaded: Params, method: str, corpus: str, degradation: str) -> str | None:
    """The store of a method's prior on a pair, relative to the workspace; None if it takes none."""
    prior = (loaded.experiments.get(method) or loaded.baselines[method]).prior
    return None if prior == NO_PRIOR else f"data/priors/{prior}/lr/{corpus}/{degradation}"


def content(root: Path, loaded: Params, method: str, corpus: str, degradation: str) -> bytes:
    """The JSON of a method's guide on a pair.

    `prior` is the store and `sha256` the hash of its manifest. Both are null if the method takes
    no prior, or none was computed. There is a `prompt` if the corpus has one that the network takes.
    """
    guide: dict[str, str | None] = {"prior": None, "sha256": None}
    prior = prior_of(loaded, method, corpus, degradation)
    if prior and (manifest := root / prior / MANIFEST).is_file():
        guide = {"prior": prior, "sha256": hashlib.sha256(manifest.read_bytes()).hexdigest()}
    network = (loaded.experiments.get(method) or loaded.baselines[method]).method
    if (prompt := loaded.corpora[corpus].prompt) and takes_prompt(network):
        guide["prompt"] = prompt
    return f"{json.dumps(guide, indent=2)}\n".encode()


def cell_of(path: str) -> list[str]:
    """The method, corpus and degradation in the path of a guide."""
    return path.removeprefix(FOLDER).removesuffix(".json").split("/")


def takes_prompt(network: str) -> bool:
    """Return whether the named network takes a text prompt. Imports torch, which takes seconds."""
    from models.common.registry import network_class
    from models.diffusion.prompted import Prompted

    return issubclass(network_class(network), Prompted)
