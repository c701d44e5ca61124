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


def prompt_of(loaded: Params, method: str, corpus: str) -> str:
    """The prompt that a method gets on a corpus; empty if the corpus or the network has none."""
    network = (loaded.experiments.get(method) or loaded.baselines[method]).method
    prompt = loaded.corpora[corpus].prompt
    return prompt if prompt and takes_prompt(network) else ""


def content(root: Path, loaded: Params, method: str, corpus: str, degradation: str) -> bytes:
    """The JSON of a method's guide on a pair, see `encode`."""
    prior = prior_of(loaded, method, corpus, degradation)
    prompt = prompt_of(loaded, method, corpus)
    if prior and (manifest := root / prior / MANIFEST).is_file():
        return encode(prior, manifest.read_bytes(), prompt)
    return encode(None, None, prompt)


def encode(prior: str | None, manifest: bytes | None, prompt: str) -> bytes:
    """The JSON of a guide: the store `prior`, the `sha256` of its manifest, and any `prompt`.

    The first two are null if the method takes no prior, or none was computed.
    """
    sha256 = None if manifest is None else hashlib.sha256(manifest).hexdigest()
    guide = {"prior": prior, "sha256": sha256}
    if prompt:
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
