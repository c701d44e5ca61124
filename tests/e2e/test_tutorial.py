"""docs/tutorial.md, typed into a shell in which only a wheel of the project is installed."""

import csv
import os
import re
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest
from mlflow import MlflowClient

from pipelines import params

PAGE = (params.ROOT / "docs" / "tutorial.md").read_text()


def script():
    """The page's commands, and its files as here-documents."""
    lines = ["set -euo pipefail"]
    for before, language, block in re.findall(r"(?ms)([^\n]*)\n\n```(\w+)\n(.*?)^```", PAGE):
        if language == "sh":
            lines.append(block)
        else:
            file = block.partition("\n")[0].removeprefix("# ")
            lines.append(f"cat {'>>' if 'Append' in before else '>'} {file} <<'END'\n{block}END")
    return "\n".join(lines)


def install(folder):
    """Install a wheel into a new environment that borrows the dependencies of this one."""
    uv, env = Path(sys.executable).with_name("uv"), folder / "env"
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder / "dist"]
    subprocess.run(build, cwd=params.ROOT, check=True)
    subprocess.run([uv, "venv", "--quiet", "--python", sys.executable, env], check=True)
    (wheel,) = (folder / "dist").glob("*.whl")
    subprocess.run([uv, "pip", "install", "--python", env, "--no-deps", wheel], check=True)
    # A path in a .pth file is not searched for further ones, so the checkout stays out of sight.
    (packages,) = env.glob("lib/*/site-packages")
    (packages / "borrowed.pth").write_text(sysconfig.get_path("purelib"))
    (env / "bin" / "dvc").write_text(f'#!/bin/sh\nexec {env}/bin/python -P -m dvc "$@"\n')
    (env / "bin" / "dvc").chmod(0o755)
    return env / "bin"


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_the_tutorial_ends_in_a_verdict_in_the_report_and_in_mlflow(tmp_path):
    spandrel = pytest.importorskip("spandrel")
    scripts = install(tmp_path)
    environment = {
        name: value
        for name, value in os.environ.items()
        if name not in ("PYTHONPATH", "MLFLOW_TRACKING_URI", "RAY_ADDRESS", "OMP_NUM_THREADS")
    } | {"PATH": f"{scripts}{os.pathsep}{os.defpath}", "VSR_OFFLINE": "1"}
    done = subprocess.run(
        ["bash", "-c", script()], cwd=tmp_path, env=environment, capture_output=True, text=True
    )
    said = done.stdout + done.stderr
    assert done.returncode == 0, said
    assert "options.skip: unset, instead of false" in said and str(params.ROOT) not in said

    workspace = tmp_path / "mine"
    with (workspace / "report" / "claims.csv").open() as file:
        (row,) = csv.DictReader(file)
    assert row["verdict"] == "confirmed"
    assert "The skip connection helps" in (workspace / "report" / "index.html").read_text()
    client = MlflowClient(f"sqlite:///{workspace}/mlflow.db")
    (run,) = client.search_runs([client.get_experiment_by_name("vsr/claims").experiment_id])
    assert (run.info.run_name, run.data.tags["vsr.verdict"]) == ("skip_helps", "confirmed")
    assert run.data.metrics["effect"] == pytest.approx(float(row["effect"]))
    assert "swin" in (workspace / "report" / "index.html").read_text()
    assert spandrel.ModelLoader().load_from_file(workspace / "swin.pth").architecture.id == "SwinIR"
