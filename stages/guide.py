"""Stage `guide`: records a method's prior and prompt on each pair it is trained or tested on."""

from __future__ import annotations

import hashlib
import json
from argparse import Namespace
from pathlib import Path

from pipelines import params
from pipelines.params.references import NO_PRIOR
from pipelines.support.atomic import atomic_folder
from stages.common import ROOT, begin, data, end, main, prior_store

MANIFEST = "manifest.parquet"


def run(arguments: Namespace) -> None:
    """Write `data/guides/<method>`: one JSON file per pair, with the prior and the prompt.

    Dependencies in DVC cannot be conditional. A stage that restores a pair therefore depends on
    this file, which changes only with the prior of that pair. The files cover all corpora, tested
    or not, so that editing a test does not make them stale. A file has a `prompt` only if its
    corpus has one and the network takes it.
    """
    method = arguments.method
    stage, loaded = begin(params.load().stage("guide", method))
    networks: dict[str, params.Experiment | params.Baseline] = {
        **loaded.baselines,
        **loaded.experiments,
    }
    entry = params.entry("method", networks, method)
    pairs = {
        (corpus, degradation)
        for corpus in loaded.corpora
        for degradation in loaded.tests.degradations
    }
    if isinstance(entry, params.Experiment):
        pairs.add((entry.corpus, entry.degradation))
    with atomic_folder(data("guides", method)) as building:
        for corpus, degradation in sorted(pairs):
            path = building / corpus / f"{degradation}.json"
            path.parent.mkdir(parents=True, exist_ok=True)
            content = guide(entry.prior, corpus, degradation)
            if (prompt := loaded.corpora[corpus].prompt) and takes_prompt(entry.method):
                content["prompt"] = prompt
            path.write_text(json.dumps(content, indent=2) + "\n")
    end(stage)


def takes_prompt(network: str) -> bool:
    """Return whether the named network takes a text prompt. Imports torch, which takes seconds."""
    from models.common.registry import network_class
    from models.diffusion.prompted import Prompted

    return issubclass(network_class(network), Prompted)


def guide(prior: str, corpus: str, degradation: str) -> dict[str, str | None]:
    """Return the guide entries that locate a pair's prior and identify its content.

    `prior` is the folder, relative to the workspace, and `sha256` the hash of its manifest. Both
    are None if the method takes no prior, or none was computed.
    """
    folder = prior_store(prior, f"lr/{corpus}/{degradation}")
    manifest: Path = folder / MANIFEST
    if prior == NO_PRIOR or not manifest.is_file():
        return {"prior": None, "sha256": None}
    return {
        "prior": str(folder.relative_to(ROOT)),
        "sha256": hashlib.sha256(manifest.read_bytes()).hexdigest(),
    }


if __name__ == "__main__":
    main(run, "method", about="Record which prior a method gets on each pair.")
