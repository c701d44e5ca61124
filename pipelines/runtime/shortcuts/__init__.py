"""Patches of private parts of DVC and Ray. `is_known` guards them against other versions.

Four patches correct behaviour, as does `sweeps/dvc_experiments.py`:

- `dvc_record.py` makes DVC record a stage with the code and params that it ran.
- `dvc_verify.py` makes `dvc pull` check downloads from remotes that are defined outside the
  workspace.
- `loopback.py` and `rendezvous.py` keep local ports on 127.0.0.1, on any version of Ray.

The others save time and change no result; `VSR_SHORTCUTS=0` switches them off. Of these, read
`fork_server.py` first.

- `fork_server.py` starts stages and Ray's workers by forking a process that has already imported
  the libraries. `fork_client.py` asks it for such a process.
  `warm_up.py` adds the imports and caches that the stages of one workspace share.
- `local_ray.py` and `ray_train.py` start Ray and Ray Train without the services that go unused.
- `dvc_command.py` reads and writes only one stage's entry of dvc.lock, `dvc_params.py` parses each
  params file only once, and `dvc_stage.py` reads a stage without waiting for DVC's lock.

`vsr_dvc.pth` is installed with the package, and makes Python run `vsr/_startup.py` before `dvc`.
benchmarks/README.md has the work that each avoids, and the time that it saves.
"""

from __future__ import annotations

import logging
from functools import cache
from importlib import metadata

from pipelines.support import settings

log = logging.getLogger(__name__)


KNOWN = {"dvc": "3.68.0", "ray": "2.61.0"}
"""The versions that the patches were tested with."""

_RAY_RELEASES = ("2.57.", "2.58.", "2.59.", "2.60.", "2.61.")
"""The patches of Ray fit all these releases, which are those that pyproject.toml allows."""


def enabled(library: str) -> bool:
    """Whether to apply the time-saving patches to a library, `dvc` or `ray`.

    They apply if `VSR_SHORTCUTS` is not 0, and the library has a version that they fit.

    Raises:
        VSRError: `VSR_SHORTCUTS` is neither 0 nor 1.
    """
    return settings.SHORTCUTS.get() and is_known(library)


def is_known(library: str) -> bool:
    """Whether `dvc` or `ray` has a version that the patches fit. If not, a note is printed once."""
    return _is_known(library, KNOWN[library])


@cache  # so that a process prints the note once
def _is_known(library: str, known: str) -> bool:
    installed = metadata.version(library)
    fits = installed == known or (library == "ray" and installed.startswith(_RAY_RELEASES))
    if not fits:
        log.warning(
            f"note: the shortcuts for {library} {known} are off, as {installed} is installed: "
            "stages start more slowly."
        )
    return fits
