"""Renames the work folders of interrupted version 2 and 3 trainings to their new run keys."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import product
from pathlib import Path

from pipelines import params
from pipelines.graph.kind import Unit
from pipelines.graph.kinds.preflight import CODE
from pipelines.graph.registry import kind_of
from pipelines.runtime import tracking
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import former_run_keys, lineage, lockfile, releases
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.support.errors import VSRError
from pipelines.tools.migration import corrections, lock2


def interrupted(root: Path) -> dict[Path, str]:
    """Map the work folder of each unfinished training to the name of its stage."""
    stages = {
        folder: lineage.stage_of(folder) or ""
        for folder in sorted((root / ".vsr" / "work").glob("*"))
    }
    return {
        folder: stage for folder, stage in stages.items() if kind_of(stage).unit is Unit.TRAINING
    }


def carry_over(root: Path, before: Entries, written: Mapping[str, str]) -> Iterator[str]:
    """Give interrupted trainings their new run keys, so that they resume after the migration.

    The work folder is renamed and the MLflow run retagged only if params and data are unchanged.
    Yields one line per training that says whether it will resume.

    Args:
        root: the workspace.
        before: the entries of dvc.lock before the migration.
        written: the MD5 of each fingerprint before the migration, keyed by path.

    Raises:
        VSRError: MLflow does not answer.
    """
    loaded = params.load(root / "params.yaml")
    # Since 0.9, the command of the stage `code` names the release.
    before_0_9 = "--release" not in str(before.get(CODE.name, {}).get("cmd"))
    for folder, name in interrupted(root).items():
        try:
            stage = lineage.stage(name, root)
        except VSRError as error:
            yield f"the interrupted training in {folder.relative_to(root)} cannot resume: {error}"
            continue
        if (
            folder != stage.work
            and not corrections.trains_differently(root, loaded, name, before_0_9)
            and not stage.work.exists()
            and folder.name in _old_keys(stage, before, written)
        ):
            for run in tracking.find_runs(
                "vsr/methods", f"tags.`{tracking.RUN_KEY}` = '{folder.name}'"
            ):
                run.tag({tracking.RUN_KEY: stage.run_key})
            folder.rename(stage.work)
        resumes = folder == stage.work or not folder.exists()
        fate = "will resume" if resumes else "had other params, data or code, and will start anew"
        yield f"{name}: the interrupted training {fate}"


def _old_keys(stage: lineage.Stage, before: Entries, written: Mapping[str, str]) -> Iterator[str]:
    """The run keys that earlier releases could have given a stage with these params and data."""
    from dvc.dependency import Dependency
    from dvc.repo import Repo
    from dvc.stage import Stage

    known: set[tuple[str, object]] = {*releases.released(), *written.items()}
    known |= {
        (path, dep.get("md5"))
        for entry in before.values()
        for path, dep in lockfile.by_path(entry, "deps").items()
    }
    with Repo(str(stage.root)) as repo:
        for links in stage.root.glob("*/sources/*"):
            path = links.relative_to(stage.root).as_posix()
            if str(lock2.fingerprint(path)) in stage.hashes and all(
                link.exists() for link in links.iterdir()
            ):
                known.add(
                    (path, Dependency(Stage(repo, wdir=str(stage.root)), path).get_hash().value)
                )
    code = [Path(path) for path in stage.hashes if fingerprints.is_fingerprint(Path(path))]
    data = {path: value for path, value in stage.hashes.items() if Path(path) not in code}
    without_profile = [path for path in code if path.parent != fingerprints.PROFILES]
    # Release 0.4 added the profile to the key, and left out `validate_every`.
    for paths, values in (
        (code, former_run_keys.counted(stage.params)),
        (without_profile, stage.params),
    ):
        for hashes in product(
            *([pair for pair in known if lock2.fingerprint(pair[0]) == path] for path in paths)
        ):
            yield former_run_keys.run_key(
                stage.name, values, data | {path: str(md5) for path, md5 in hashes}
            )
