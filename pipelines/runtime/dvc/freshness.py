"""Decides whether a result is current: whether today's params, code and footage would give it.

A result is followed through dvc.lock to all that it was made from. No frames or weights are needed.
"""

from __future__ import annotations

import json
import logging
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import cache, reduce
from pathlib import Path
from typing import Any

from pipelines import params, results
from pipelines.external import inputs
from pipelines.priors import guides
from pipelines.results import Cell
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import cells_file, integrity, lineage, lockfile, sources
from pipelines.runtime.dvc.cache import Cache, has_md5
from pipelines.runtime.dvc.stage_name import StageName
from pipelines.support import digests
from pipelines.support.errors import VSRError
from pipelines.training import saved_network

log = logging.getLogger(__name__)


def load_results(root: Path) -> list[Cell]:
    """Load a workspace's results, each with the reason if it is `outdated`.

    Whatever shows or uses results loads them here. A current result loses an outdated cost, and
    gets a note instead. Results outside a workspace have nothing to be compared with.

    Raises:
        VSRError: a result, params.yaml or dvc.lock is damaged.
    """
    cells = results.load(root / "results")
    if not cells or not cells_file.is_used(root) or not (root / ".dvc").is_dir():
        return cells
    return list(map(Freshness(root.resolve()).mark, cells))


def current_results(root: Path, loaded: params.Params) -> list[Cell]:
    """The results of `load_results` that may be ranked. A warning names each of the others."""
    return without_outdated(load_results(root), loaded)


def without_outdated(cells: list[Cell], loaded: params.Params) -> list[Cell]:
    """Like `current_results`, for results that are loaded."""
    from pipelines.report.analysis import outdated

    for line in outdated.lines(loaded, cells):
        log.warning(line)
    return results.current(cells)


class Freshness:
    """Compares the stages of dvc.lock with a workspace as it is now. Each is compared once."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._loaded = params.load(root / "params.yaml")
        self.entries = lockfile.read(root)
        self._makers: dict[str, dict[str, str]] = defaultdict(dict)
        """The MD5 of each output by stage. A renamed stage leaves its entry, so there may be two."""
        for stage, entry in self.entries.items():
            for path, md5 in lockfile.hashes(entry, "outs").items():
                self._makers[path][stage] = md5
        self._reasons: dict[str, str | None] = {}
        self._yaml = cache(self._read_yaml)
        self._checksum = cache(
            lambda corpus: sources.checksums(root, self._loaded, [corpus]).get(corpus)
        )
        self._fingerprint = cache(lambda path: fingerprints.content(Path(path), root))
        self._record_external = cache(lambda name: inputs.record(self._loaded, name, root))
        fingerprints.recall(root)

    def mark(self, cell: Cell) -> Cell:
        """Return a result with its `outdated` set, or without its cost if only that is outdated."""
        folder = f"results/{cell.method}/{cell.corpus}"
        if reason := self._of_result(f"{folder}/{cell.degradation}"):
            return cell.model_copy(update={"outdated": reason})
        if (cell.cost or cell.timing) and (
            reason := self._of_result(f"{folder}/{results.MEASURED}")
        ):
            note = f"its cost is outdated ({reason}): run `vsr repro {cell.method}`"
            return cell.model_copy(
                update={"cost": None, "timing": None, "notes": (*cell.notes, note)}
            )
        return cell

    def reason(self, stage: str) -> str | None:
        """Why a stage of dvc.lock is outdated, as part of a sentence; None if it is current."""
        if stage not in self._reasons:
            self._reasons[stage] = f"{stage} was made from its own output"  # until it is known
            self._reasons[stage] = self.edit(stage) or next(
                filter(None, self._of_data(stage)), None
            )
        return self._reasons[stage]

    def edit(self, stage: str) -> str | None:
        """Like `reason`, but only for the stage's own params and code."""
        entry = self.entries[stage]
        for file, keys, old in lockfile.values(entry):
            try:
                new = reduce(lambda part, key: part[key], keys, self._yaml(file))
            except (KeyError, TypeError):
                return f"{file} has no {'.'.join(keys)} any more"
            before, now = ({file: {".".join(keys): lineage.effective(each)}} for each in (old, new))
            if change := next(lineage.param_changes(before, now), None):
                return change
        return self.code_edit(stage)

    def has_its_inputs(self, stage: str) -> bool:
        """Whether dvc.lock still has the outputs that a stage was made from."""
        deps = lockfile.hashes(self.entries[stage], "deps").items()
        return all(md5 in made.values() for path, md5 in deps if (made := self._makers.get(path)))

    def code_edit(self, stage: str) -> str | None:
        """Like `reason`, but only for the stage's own code."""
        for path, md5 in lockfile.hashes(self.entries[stage], "deps").items():
            if fingerprints.is_fingerprint(Path(path)) and (
                change := self._of_code(stage, path, md5)
            ):
                return change
        return None

    def _of_result(self, path: str) -> str | None:
        md5 = self._hash(path)
        if md5 not in self._makers[path].values():
            return "dvc.lock does not record it"
        return self._of_output(path, md5)

    def _of_output(self, path: str, md5: str | None = None) -> str | None:
        """Why an output that had this MD5, or any, is outdated."""
        reasons = [
            self.reason(stage) for stage, made in self._makers[path].items() if md5 in (None, made)
        ]
        if not reasons:
            return f"{path} changed"
        return reasons[-1] if all(reasons) else None

    def _of_data(self, stage: str) -> Iterator[str | None]:
        deps = lockfile.hashes(self.entries[stage], "deps")
        for path in sorted(deps, key=lambda path: path.startswith(guides.FOLDER)):
            md5 = deps[path]
            if path.startswith(guides.FOLDER):
                yield self._of_guide(path, md5)
            elif Path(path) == sources.checksum_file(corpus := Path(path).stem):
                # Footage that is on another machine counts as it was ingested.
                if (checksum := self._checksum(corpus)) and digests.md5(
                    sources.content(checksum)
                ) != md5:
                    yield f"the footage in {self._loaded.corpora[corpus].source} changed"
            elif self._makers.get(path):
                yield self._of_output(path, md5)
            elif not fingerprints.is_fingerprint(Path(path)) and self._hash(path) not in (
                None,
                md5,
            ):
                yield f"{path} changed"

    def _of_guide(self, path: str, md5: str) -> str | None:
        """Compare the guide itself, since every new corpus makes the stage `guide` stale."""
        method, *pair = guides.cell_of(path)
        if method in self._loaded.externals:
            self._record_external(method)
            return None if has_md5(self._root / path, md5) else f"the files of {method} changed"
        if method not in self._loaded.tested or pair[0] not in self._loaded.corpora:
            return f"params.yaml has no {method} on {pair[0]} any more"
        prior = guides.prior_of(self._loaded, method, *pair)
        if prior and self._makers.get(prior):
            if reason := self._of_output(prior):
                return reason
            if not (self._root / prior).is_dir():  # it was not fetched
                guide = self._loaded.stage("guide", method)
                return self.edit(guide) if guide in self.entries else None
        same = digests.md5(guides.content(self._root, self._loaded, method, *pair)) == md5
        return None if same else f"the prior or the prompt of {method} changed"

    def _of_code(self, stage: str, path: str, md5: str) -> str | None:
        try:
            content = self._fingerprint(path)
        except (FileNotFoundError, VSRError):
            return f"the code of {Path(path).stem} is missing or invalid"
        if digests.md5(content) == md5:
            return None
        stored = Cache(integrity.repository(self._root), pull=False)
        if not stored.check(md5):
            return f"the code of {Path(path).stem} changed"
        old = json.loads(stored.path(md5).read_bytes())
        files = sorted({file for file, _ in old.items() ^ json.loads(content).items()})
        if files == [params.FILES["methods"].as_posix()] and (change := self._of_recipe(stage)):
            return change
        more = f" and {len(files) - 2} more files" if len(files) > 3 else ""
        return f"{', '.join(files[:2] if more else files)}{more} changed"

    def _of_recipe(self, stage: str) -> str | None:
        """An inherited key that differs from the record of a trained network."""
        name = StageName(stage).key
        with suppress(KeyError, VSRError):
            experiment = self._loaded.experiments[name]
            training = experiment.training(
                self._loaded.methods[experiment.method][experiment.profile]
            )
            old = saved_network.read(self._root / "data" / "trained" / name)["params"]
            new = saved_network.flat({"training": training and training.model_dump(mode="json")})
            for key in sorted(old.keys() & new.keys()):
                if old[key] != new[key]:
                    return f"the inherited {key} was {old[key]!r} and now is {new[key]!r}"
        return None

    def _read_yaml(self, file: str) -> Any:
        from dvc.utils.serialize import load_path

        with suppress(FileNotFoundError):
            return load_path(str(self._root / file), integrity.repository(self._root).fs)

    def _hash(self, path: str) -> str | None:
        """DVC's hash of a local file or folder; None if it does not exist."""
        from dvc.dependency import Dependency
        from dvc.stage import Stage

        if not (self._root / path).exists():
            return None
        stage = Stage(integrity.repository(self._root), wdir=str(self._root))
        return str(Dependency(stage, path, hash_name="md5").get_hash().value)
