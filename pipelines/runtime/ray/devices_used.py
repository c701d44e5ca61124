"""The devices that have worked on the outputs of a run, kept in its work folder: a run may be resumed on another one."""

from __future__ import annotations

from pathlib import Path

_PREFIX = "ran-on-"


def note(work: Path, device: str) -> None:
    """Remember that a device, `cpu` or `cuda`, works on the run."""
    (work / f"{_PREFIX}{device}").touch()


def of(work: Path) -> str | None:
    """`cpu`, `cuda` or `cpu+cuda`; None if all the work was done by a release that did not note its device."""
    return (
        "+".join(sorted(path.name.removeprefix(_PREFIX) for path in work.glob(f"{_PREFIX}*")))
        or None
    )
