"""The commands that maintain a workspace: `vsr migrate`, `doctor`, `clean` and `sources`."""

from __future__ import annotations

from functools import partial
from itertools import chain
from pathlib import Path
from typing import Annotated

import typer

from pipelines.support.errors import VSRError


def migrate(
    dry: Annotated[bool, typer.Option("--dry", help="Only print what would change.")] = False,
) -> None:
    """Update a workspace of an older release, without retraining."""
    from pipelines.tools import migration

    here = Path.cwd()
    root = next(
        (folder for folder in (here, *here.parents) if (folder / "params.yaml").is_file()), None
    )
    if root is None or not any((root / name).exists() for name in ("dvc.yaml", "dvc.lock")):
        raise VSRError(
            f"{here} is in no workspace: run `vsr migrate` in the folder with params.yaml and "
            "dvc.yaml."
        )
    migration.migrate(root, partial(print, flush=True), dry=dry)


def doctor(
    cluster: Annotated[
        bool,
        typer.Option(
            "--cluster",
            help="Also try the cluster at RAY_ADDRESS, or this machine: every node, and a training "
            "that is killed and resumed.",
        ),
    ] = False,
    verify: Annotated[
        bool,
        typer.Option(
            "--verify",
            help="Instead, compare the workspace's outputs and DVC's cache with their checksums, "
            "and repair damaged files from their other copies.",
        ),
    ] = False,
) -> None:
    """Check that this machine can run the pipeline, and say how to fix what is missing."""
    if verify:
        return _verify()
    from pipelines.runtime.doctor import examine, next_step

    checks = examine()
    if cluster:
        from pipelines.runtime.cluster_trial import try_cluster

        checks = chain(checks, try_cluster())
    healthy = True
    for check in checks:
        failure_mark = "NO" if check.needed else "--"
        mark = "ok" if check.ok else failure_mark
        print(f"{mark}  {check.name}: {check.found}", flush=True)
        healthy &= mark != "NO"
    if not healthy:
        raise VSRError(
            f"the pipeline cannot run on this {'cluster' if cluster else 'machine'} yet: fix the "
            "checks that are marked NO."
        )
    print(f"\nNext: {next_step()}")


def _verify() -> None:
    from pipelines import params
    from pipelines.runtime.dvc import workspace_lock
    from pipelines.runtime.storage import integrity

    root = params.workspace()
    with workspace_lock.hold(root, "vsr doctor --verify"):
        count, lost = integrity.verify(root)
    for file in lost:
        print(f"damaged: {file}")
    if lost:
        stages = " ".join(sorted(set(lost.values())))
        raise VSRError(f"these files have no other copy: `vsr repro {stages}` makes them again.")
    print(f"Checked {count:,} files: all are whole now.")


def clean() -> None:
    """Remove the unfinished work and the final states that no stage can go on from.

    Checkpoints are kept if a longer training, another git branch or a sweep's point could use them.
    """
    from pipelines import params
    from pipelines.runtime import cleanup
    from pipelines.runtime.dvc import cells_file, workspace_lock

    root = params.workspace()
    cells_file.refresh(root, params.load())
    with workspace_lock.hold(root, "vsr clean"):
        removed = cleanup.clean(root)
    for folder in removed:
        path = folder.parent / folder.key
        print(f"removed {path} of {folder.stage} ({folder.size / 2**20:.1f} MiB)")
    for work, point in cleanup.interrupted_points(root).items():
        print(f"kept {work.relative_to(root)}, from which the point {point} can resume")
    total = sum(folder.size for folder in removed) / 2**20
    print(f"Removed {len(removed)} folders, {total:.1f} MiB." if removed else "Nothing to remove.")


def sources() -> None:
    """Refresh the fingerprints of the code (data/code).

    `dvc repro` and `vsr repro` do this first. Run it before `dvc status` and `dvc repro -s`, which
    do not.
    """
    from pipelines import params
    from pipelines.runtime.dependencies import fingerprints
    from pipelines.runtime.hooks import hook

    hook.prepare(params.workspace(), ["status"])
    changed = [path.stem for path in fingerprints.write(params.workspace())]
    print(
        f"Updated the fingerprints of {', '.join(changed)}."
        if changed
        else "All fingerprints are up to date."
    )
