"""Versions of the software that computes the results."""

from __future__ import annotations

import platform
from importlib import metadata

import imageio_ffmpeg

PACKAGES = {
    "vsr": "vsr",
    "torch": "torch",
    "torchvision": "torchvision",
    "ray": "ray",
    "dvc": "dvc",
    "mlflow": "mlflow",
    "numpy": "numpy",
    "opencv": "opencv-python-headless",
}


def versions() -> dict[str, str]:
    """Return the versions of Python, `PACKAGES` and ffmpeg by name, without importing `PACKAGES`.

    A missing one is reported as "not installed" or "not found".
    """
    installed = {"python": platform.python_version()}
    for name, package in PACKAGES.items():
        try:
            installed[name] = metadata.version(package)
        except metadata.PackageNotFoundError:
            installed[name] = "not installed"
    try:
        installed["ffmpeg"] = imageio_ffmpeg.get_ffmpeg_version()
    except RuntimeError:
        installed["ffmpeg"] = "not found"
    return installed
