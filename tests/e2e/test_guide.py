"""The guide, followed page by page in one workspace, with tiny videos and few methods."""

import csv
import os
import re
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest
import torch
import yaml
from mlflow import MlflowClient

from pipelines import params
from tests.support import guide
from tests.support.project import Project
from tests.support.shots import film, shot

REPLACED = {
    "dcgu, seem, dap, rdg, ada_vsr, sdatc, star, basicvsr, edvr": "dap",
    "bi_x4, bd_x4, aniso_x4, crf25_x4, bi_x4_t2": "bi_x4, crf25_x4",
    "crf15_x4, crf35_x4": "crf35_x4",
    "crf15_x4, crf25_x4, crf35_x4": "crf25_x4, crf35_x4",
    "bicubic, lite_clean": "bicubic",
    "iterations: 150": "iterations: 4",
    "per_video: 2": "per_video: 1",
    "    seeds: [0, 1, 2]": "    seeds: [0, 1]\n    training: {iterations: 4}",
    "[basicvsr, seem, mine,": "[mine,",
    "1.0e-3, 3.0e-3, 1.0e-2": "1.0e-3, 3.0e-3",
    "s3://bucket/vsr": "../bucket",
    "dvc gc": "dvc gc --force",  # it would ask
}
"""What is replaced in the pages and in the new params.yaml. `test_footage.py` runs all methods."""

RUN_ELSEWHERE = {
    "make setup": "Makefile",
    "vsr ui": "tests/pipelines/runtime/tracking/test_rankings.py",
    "vsr repro --trial": "tests/papers/test_trials.py",
    "RAY_ADDRESS=auto vsr doctor --cluster": "tests/pipelines/runtime/test_cluster_trial.py",
    "export RAY_": "tests/pipelines/runtime/test_submit.py",
    "vsr submit": "tests/cluster/test_lab.py",
}
"""The commands that need a browser, a cluster or large weights, and what runs them instead."""


def replaced(text, home):
    for old, new in (REPLACED | {"~/videos": str(home / "videos")}).items():
        text = text.replace(old, new)
    return text


def write_videos(home):
    """Ten videos, for which `vsr init` writes the corpus that the page on data shows."""
    for number, name in enumerate(["beach", *"cdefghijk"]):
        film(home / "videos" / f"{name}.mp4", shot(number, 35))


def shrink(workspace, home):
    """Check that the guide shows the params.yaml that `vsr init` has written, and make it cheap."""
    file = workspace / "params.yaml"
    written = yaml.safe_load(file.read_text())
    for page in "docs/first-comparison.md", "docs/data.md":
        shown = next(step for step in guide.steps(page) if isinstance(step, guide.Edit))
        assert guide.merged(written, yaml.safe_load(shown.content)) == written
    file.write_text(replaced(file.read_text(), home))


def take(step, folder, home, environment):
    """Take one step in a folder. Return the folder in which it ends, and what it has printed."""
    if isinstance(step, guide.Edit):
        guide.apply(step._replace(content=replaced(step.content, home)), folder)
        return folder, ""
    if step.startswith(tuple(RUN_ELSEWHERE)):
        return folder, ""
    script = f"set -euo pipefail\n{replaced(step, home)}\necho; pwd"
    done = subprocess.run(
        ["bash", "-c", script], cwd=folder, env=environment, capture_output=True, text=True
    )
    print(f"$ {step}\n{done.stdout}{done.stderr}")
    assert done.returncode == 0, step
    if step.startswith("vsr init study"):
        shrink(folder / "study", home)
    return Path(done.stdout.splitlines()[-1]), done.stdout + done.stderr


def follow(pages, home, environment):
    """Follow some pages in their order, and return what their commands have printed."""
    write_videos(home)
    folder, said = home, ""
    for page in pages:
        for step in guide.steps(page):
            folder, printed = take(step, folder, home, environment)
            said += printed
    return said


def check_what_the_first_page_promises(study):
    assert "papers_dap" in (study / "report/index.html").read_text()
    assert (study / "report/charts/footage-psnr-against-crf.svg").is_file()
    assert (study / "report/charts/footage-gain-in-psnr-against-crf.svg").is_file()


def check_what_the_pages_promise(home, said):
    study = home / "study"
    check_what_the_first_page_promises(study)
    assert list((home / "lr").rglob("*.png")) and (home / "steps.png").is_file()

    parameters = ((3 + 16) * 9 + 1) * 16 + (16 * 9 + 1) * 48
    assert f"{parameters:,}" in said  # by `vsr card`
    assert sum(each.numel() for each in torch.load(home / "mine.pth").values()) == parameters
    assert "options.skip" in said
    with (study / "report/claims.csv").open() as file:
        (claim,) = csv.DictReader(file)
    assert float(claim["effect"]) > 0  # after four steps, only the skip connection gives an image
    client = MlflowClient(f"sqlite:///{study}/mlflow.db")
    runs = client.search_runs([client.get_experiment_by_name("vsr/claims").experiment_id])
    assert runs[0].data.metrics["effect"] == pytest.approx(float(claim["effect"]))

    assert "Ours" in (home / "table.tex").read_text()
    assert said.count("label{tab:papers}") == 1  # the reviewer's; the author's went to a file
    assert (study / "figures/short.pdf").is_file()
    assert (study / "figures/short-footage-gain-in-psnr-against-crf.pdf").is_file()
    assert params.load(home / "large/params.yaml").comparisons["papers"].size == "published"
    # Once by `init`, and once by `--dry`. Stable Diffusion is downloaded.
    assert re.findall(r"The file (\S+) is missing", said) == ["weights/venhancer_v2.pt"] * 2
    assert list((home / "bucket/files").iterdir())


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


def test_the_commands_that_are_run_elsewhere_are_those_of_the_guide():
    commands = [step for page in guide.PAGES for step in guide.steps(page) if isinstance(step, str)]
    for start, file in RUN_ELSEWHERE.items():
        assert any(command.startswith(start) for command in commands), start
        assert start.split()[-1] in (params.ROOT / file).read_text(), file


@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_the_first_page_leads_from_videos_to_a_report(tmp_path):
    """In this environment, and without Ray."""
    project = Project(tmp_path).share_forks()
    environment = project.environment | {"PYTHONPATH": str(params.ROOT), "VSR_IN_PROCESS": "1"}
    follow(guide.PAGES[:1], tmp_path, environment)
    check_what_the_first_page_promises(tmp_path / "study")


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_every_command_of_the_guide_runs_from_a_wheel(tmp_path):
    """With Ray, in a shell in which only a wheel of the project is installed."""
    scripts = install(tmp_path)
    environment = {
        name: value
        for name, value in os.environ.items()
        if name not in ("PYTHONPATH", "MLFLOW_TRACKING_URI", "RAY_ADDRESS", "OMP_NUM_THREADS")
    } | {"PATH": f"{scripts}{os.pathsep}{os.defpath}", "VSR_OFFLINE": "1"}
    said = follow(guide.PAGES, tmp_path, environment)
    check_what_the_pages_promise(tmp_path, said)
    assert str(params.ROOT) not in said
