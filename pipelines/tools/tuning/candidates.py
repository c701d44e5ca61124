"""The pretrained networks that `vsr tune` ranks, of which the first is fine-tuned."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from models import Network
from pipelines import networks, weights
from pipelines.support.errors import VSRError
from pipelines.tools.diagnosis.candidates import STUDY
from pipelines.tools.footage.model import weights_file
from pipelines.weights.default import DEFAULT
from pipelines.workspace import studies

ON_CPU, ON_GPU = DEFAULT, "basicvsr_vimeo90k_bi_basicsr"
"""The weights that are fine-tuned unless others are named."""

ALWAYS = DEFAULT, "lite_blind"
"""The weights that are always ranked. `lite_blind` was trained on stronger blur."""


@dataclass(frozen=True)
class Candidate:
    """A pretrained network to rank, under its `name` in params.yaml.

    `registered` is true if that is also the name of its registered weights.
    """

    name: str
    path: Path
    network: Network
    registered: bool


def choose(
    named: Sequence[str], gpu: bool, taken: Collection[str]
) -> tuple[list[Candidate], list[str]]:
    """Load the networks to rank; the first is the one to fine-tune.

    They are those of --weights, followed by `ALWAYS` and the benchmark's networks whose weights are
    on this machine.

    Args:
        named: files, or names of registered weights, which are downloaded.
        gpu: whether the training will have a GPU, and can afford a large network.
        taken: names that no candidate may get.

    Returns:
        The candidates, and notes for the user.

    Raises:
        VSRError: named weights cannot be loaded, or belong to a network that needs priors or
            changes the frame rate.
    """
    notes = []
    if gpu and not named:
        if weights.local(ON_GPU):
            named = [ON_GPU]
        else:
            notes.append(
                f"{ON_CPU} is fine-tuned; `--weights {ON_GPU}` downloads a larger network."
            )
    offered = [
        entry["weights"]
        for entry in studies.shipped()[STUDY].tree["baselines"].values()
        if "weights" in entry
    ]
    candidates: dict[str, Candidate] = {}
    for text in dict.fromkeys([*named, *ALWAYS, *filter(weights.local, offered)]):
        path = weights_file(text)
        network = networks.restorer(networks.load(path))
        registered = path != Path(text) and weights.published(text) is not None
        if network.priors or network.time_scale > 1 or network.frozen:
            raise VSRError(
                f"--weights {text}: {network.name} needs priors or a pipeline, or adds frames: "
                f"compare it by `vsr repro`."
            )
        name = (
            text
            if registered
            else "file_" + re.sub("[^a-z0-9]+", "_", path.stem.lower()).strip("_")
        )
        while name in candidates or name in taken:
            name += "_2"
        candidates[name] = Candidate(name, path, network, registered)
    return list(candidates.values()), notes
