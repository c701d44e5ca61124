"""Video super-resolution for programs and notebooks: `vsr.restore(vsr.load("lite_clean"), frames)`.

This package works beside a project's own `models`, `pipelines` or `stages`. PyTorch and the rest
are imported when the first of its names is used. See docs/python.md.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

__all__ = [
    "FileOptions",
    "Model",
    "Options",
    "VSRError",
    "create",
    "degrade",
    "degrade_files",
    "load",
    "read",
    "restore",
    "restore_files",
    "results",
    "score",
    "score_files",
]

if TYPE_CHECKING:
    from pipelines.api import *  # noqa: F403
    from vsr import models as models

    __version__: str
else:

    def __getattr__(name: str) -> object:
        if name == "__version__":
            from importlib import metadata

            return metadata.version("vsr")
        if name != "models" and name not in __all__:
            raise AttributeError(f"module 'vsr' has no attribute {name!r}")
        from vsr._private import import_own

        return (
            import_own("models") if name == "models" else getattr(import_own("pipelines.api"), name)
        )

    def __dir__() -> list[str]:
        return [*__all__, "__version__", "models"]
