"""The graph of DVC's stages, and which of them are outdated."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import patch

from pipelines.errors import VSRError
from pipelines.runtime import sources
from pipelines.runtime.dvc_params import cached_params


class StageGraph:
    """The stages of a repository, read once.

    Raises:
        VSRError: this is not a DVC repository, or its dvc.yaml, params.yaml or dvc.lock cannot be read.
    """

    def __init__(self, root: Path) -> None:
        from dvc.repo import Repo

        self._root = root
        with self._translate_errors():
            self._repo = Repo(str(root), _wait_for_lock=True)  # waits for other commands of DVC
            index = self._repo.index
            self._stages = {_name(stage): stage for stage in index.stages}
            self.needs = {_name(stage): {*map(_name, index.graph.successors(stage))} for stage in index.graph}

    def changed(self, names: Collection[str]) -> set[str]:
        """The stages whose own dependencies or outputs have changed since their last run.

        Raises:
            VSRError: DVC cannot compare them.
        """
        stages = {name: self._stages[name] for name in names}
        with self._translate_errors(), self._repo.lock, _read_at_once(self._repo, stages.values()):
            return {name for name, stage in stages.items() if stage.status()}

    def check_inputs(self, names: Collection[str]) -> None:
        """Check that files which no stage makes exist, such as the footage of a corpus.

        Raises:
            VSRError: one is missing.
        """
        made = {Path(out.fs_path) for stage in self._stages.values() for out in stage.outs}
        around = {folder for path in made for folder in path.parents}
        for name in sorted(names):
            for needed in self._stages[name].deps:
                path = Path(needed.fs_path)
                local = needed.protocol == "local"
                if local and path not in around and made.isdisjoint((path, *path.parents)) and not path.exists():
                    links = sources.is_linked(Path(str(needed.def_path)))
                    remedy = "run `vsr sources`" if links else "create it, or correct its path in params.yaml"
                    raise VSRError(f"{name} needs {needed.def_path}, which does not exist: {remedy}.")

    def close(self) -> None:
        """Release the files that DVC holds open."""
        self._repo.close()

    @property
    def has_remote(self) -> bool:
        """Whether a DVC remote is configured."""
        return bool(self._repo.config["remote"])

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        """Turn errors of DVC into a `VSRError`."""
        from dvc.exceptions import DvcException, NotDvcRepoError

        try:
            yield
        except NotDvcRepoError as error:
            raise VSRError(
                f"{self._root} is not a DVC repository: change to a clone of the project, or run `dvc init` there."
            ) from error
        except (DvcException, OSError) as error:
            home = os.path.expanduser("~")
            mend = "" if os.path.isdir(home) else f"; set HOME, which is {home}, to a folder that you own"
            raise VSRError(f"DVC cannot read the stages of {self._root}: {' '.join(str(error).split())}{mend}.") from error


@contextmanager
def _read_at_once(repo: Any, stages: Iterable[Any]) -> Iterator[None]:
    """Within the block, DVC locks the files of all stages together, hashes each of them once, and reads params.yaml once, instead of doing
    so for every stage."""
    from dvc import rwlock
    from dvc.output import Output

    hashed, hashes = Output.get_hash, {}

    def get_hash(output: Output) -> Any:
        place = output.protocol, output.fs_path
        if place not in hashes:
            hashes[place] = hashed(output)
        return hashes[place]

    def lock(files: Iterable[str]) -> AbstractContextManager[None]:
        return rwlock.rwlock(repo.tmp_dir, repo.fs, "vsr repro", [*files], [], repo.config["core"].get("hardlink_lock", False))

    try:
        with lock(()):
            pass
    except (rwlock.RWLockFileCorruptedError, rwlock.RWLockFileFormatError):  # DVC was killed while it wrote the file
        Path(repo.tmp_dir, rwlock.RWLOCK_FILE).unlink(missing_ok=True)
    with (
        lock({file.fs_path for stage in stages for file in (*stage.deps, *stage.outs) if file.protocol == "local"}),
        patch.object(rwlock, "rwlock", lambda *paths: nullcontext()),
        patch.object(Output, "get_hash", get_hash),
        cached_params(),
    ):
        yield


def _name(stage: Any) -> str:
    """The name in dvc.yaml, or DVC's address of a stage from a .dvc file."""
    return str(getattr(stage, "name", None) or stage.addressing)
