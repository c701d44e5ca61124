"""Notices edits of a user's network and priors between two commands on single files."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from pipelines import params
from pipelines.graph.run import hashes
from pipelines.own_code import observed
from pipelines.runtime.dependencies import fingerprints, snapshots
from pipelines.runtime.dvc import lockfile
from pipelines.support import checkout, layout
from pipelines.support.console.notes import briefly
from pipelines.support.errors import VSRError


def digests_of(network: str, priors: Collection[str]) -> dict[str, str]:
    """The digest of each of the user's files behind a network and some priors, by its name."""
    root = params.find().parent
    paths = [fingerprints.PRIORS / f"{prior}.json" for prior in priors]
    if not (checkout.CODE / "models" / f"{network}.py").is_file():
        paths.append(fingerprints.NETWORKS / f"{network}.json")
    entries: dict[str, str] = {}
    for path in paths:
        with suppress(FileNotFoundError):  # it is not defined in this workspace
            entries |= snapshots.of_user(fingerprints.of(path, root))
    return observed.significant(observed.all_first_states(root), entries)


def check_prior_unedited(weights: Path, prior: str) -> None:
    """Check that a user's prior has the code that computed it for the training of `weights`.

    Only the networks in the workspace's `data/trained` can be traced to that code.

    Raises:
        VSRError: the code, or a file that it reads, has changed.
    """
    from pipelines.runtime.reuse.workspace import FinishedWork  # it imports DVC

    root = params.find().parent
    folder = f"{layout.TRAINED}/{weights.parent.name}"
    if weights.parent.resolve() != (root / folder).resolve():
        return
    stores = []
    for entry in lockfile.read(root).values():
        if folder in hashes(entry, "outs"):
            inputs = hashes(entry, "deps")
            stores = [inputs[path] for path in inputs if path.startswith(f"{layout.PRIORS}/")]
    path = fingerprints.PRIORS / f"{prior}.json"
    first = observed.all_first_states(root)
    today = observed.significant(first, fingerprints.of(path, root))
    for store in stores:
        contents = FinishedWork(root).contents
        maker = contents.maker(store)
        if maker is None or path.as_posix() not in maker.deps:
            continue
        recorded = contents.fingerprint(maker.deps[path.as_posix()])
        if recorded is None:  # DVC's cache has lost it
            continue
        differences = observed.significant(first, recorded).items() ^ today.items()
        if edited := sorted({name for name, _ in differences}):
            raise VSRError(
                f"{briefly(edited)} changed after {weights.parent.name} was trained with the prior "
                f"{prior}: run `vsr repro`, or undo the edit."
            )
