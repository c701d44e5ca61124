"""Records in a run's work folder which devices it used, since it may be resumed on another one."""

from __future__ import annotations

from pathlib import Path

_PREFIX = "ran-on-"


def note(work: Path, device: str) -> None:
    """Record in the work folder that the run uses `device`, which is `cpu` or `cuda`."""
    (work / f"{_PREFIX}{device}").touch()


def note_normalised(work: Path, samples: int) -> None:
    """Record that batch normalisation saw at most `samples` at a time, and not the whole batch.

    It is listed with the devices, as in `cuda+normalised-over-2`, and so reaches every training that
    resumes from this one, the network's record and its results. `alike.py` marks their row.
    """
    note(work, f"normalised-over-{samples}")


def of(work: Path) -> str | None:
    """Return the devices that a run used: `cpu`, `cuda` or `cpu+cuda`; see also `note_normalised`.

    Returns None if all the work was done by an older release, which did not record its device.
    """
    return (
        "+".join(sorted(path.name.removeprefix(_PREFIX) for path in work.glob(f"{_PREFIX}*")))
        or None
    )
