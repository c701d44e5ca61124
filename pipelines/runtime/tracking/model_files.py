"""Writes the files that make a trained network an MLflow model. None is code or a pickle."""

from __future__ import annotations

import json
import platform
from importlib import metadata
from pathlib import Path

import numpy as np
import yaml

from pipelines.runtime.tracking.encoding import redact
from pipelines.support import checkout
from pipelines.training.saved_network import WEIGHTS


def write(folder: Path, run_id: str, model_id: str) -> None:
    """Write the files that MLflow needs to load a network into `folder`.

    These are `MLmodel`, `requirements.txt`, `python_env.yaml` and `conda.yaml`. The caller uploads
    them beside the network's `WEIGHTS`. `run_id` and `model_id` are MLflow's ids of the training's
    run and of the logged model.
    """
    from mlflow.models import Model, ModelSignature
    from mlflow.types import Schema, TensorSpec

    clip = Schema([TensorSpec(np.dtype(np.uint8), (-1, -1, -1, 3))])
    model = Model(run_id=run_id, model_id=model_id, signature=ModelSignature(clip, clip))
    python = platform.python_version()
    model.add_flavor(
        "python_function",
        loader_module="vsr.pyfunc",
        data=WEIGHTS,
        env={"virtualenv": "python_env.yaml", "conda": "conda.yaml"},
        python_version=python,
    )
    model.save(folder / "MLmodel")
    pinned = [f"{name}=={metadata.version(name).partition('+')[0]}" for name in ("mlflow", "torch")]
    requirements = [*pinned, _own_requirement()]
    (folder / "requirements.txt").write_text("\n".join([*requirements, ""]))
    environments = {
        "python_env.yaml": {
            "python": python,
            "build_dependencies": ["pip"],
            "dependencies": ["-r requirements.txt"],
        },
        "conda.yaml": {
            "name": "vsr",
            "channels": ["conda-forge"],
            "dependencies": [f"python={python}", "pip", {"pip": requirements}],
        },
    }
    for name, environment in environments.items():
        (folder / name).write_text(yaml.safe_dump(environment))


def _own_requirement() -> str:
    """Name this package by the place that it was installed from (PEP 610), without credentials.

    By its name alone, pip could install an unrelated package from an index.
    """
    try:
        package = metadata.distribution("vsr")
    except metadata.PackageNotFoundError:  # a job on a cluster runs from uploaded sources
        return f"vsr @ {checkout.CODE.as_uri()}"
    origin = json.loads(package.read_text("direct_url.json") or "{}")
    if not origin:
        return f"vsr=={package.version}"
    url = origin["url"] if origin["url"].startswith("ssh://git@") else redact(origin["url"])
    vcs = origin.get("vcs_info")
    return f"vsr @ {vcs['vcs']}+{url}@{vcs['commit_id']}" if vcs else f"vsr @ {url}"
