"""The command line of `vsr`: help, the choice of params.yaml, unusual file names, interruptions."""

from __future__ import annotations

import contextlib
import io
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from fractions import Fraction
from pathlib import Path

import pytest
import typer.main
from typer import rich_utils

from pipelines import params
from pipelines.cli import application
from pipelines.cli.restore import PANELS
from pipelines.clips import video
from pipelines.support.console.progress import Progress
from tests.support import choices
from tests.support.front_door import VSR, Vsr, error, film, moving, pngs, put, resized, tree

CRUEL = [
    "-dash",
    "it's",
    'a "b"',
    "semi;colon",
    "$(touch x)",
    "`touch x`",
    "two\nlines",
    "per%20cent",
    "%08d",
    "grün",
    "[red]",
]


# ---------------------------------------------------------------- help


def panels(shown: str) -> dict[str, list[str]]:
    """The first word of every entry of a help page, by heading."""
    boxes = re.findall(r"╭─ (.*?) ─(.*?)╰", shown, re.DOTALL)
    return {heading: re.findall(r"^│ (\S+)", box, re.MULTILINE) for heading, box in boxes}


def commands() -> list[str]:
    return list(typer.main.get_command(application()).commands)


def test_help_is_quick_to_load() -> None:
    heavy = "torch", "ray", "mlflow", "cv2", "numpy", "pandas", "pyarrow", "pydantic", "ffmpeg"
    program = f"import sys, pipelines.cli; print([name for name in {heavy} if name in sys.modules])"
    found = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert found.stdout.strip() == "[]"
    shown = subprocess.run([VSR, "--help"], capture_output=True, text=True, check=True)
    assert shown.stderr == "" and "Traceback" not in shown.stdout
    listed = panels(shown.stdout)
    assert listed.pop("Options") == [
        "--version",
        "--debug",
        "--install-completion",
        "--show-completion",
        "--help",
    ]
    assert sorted(name for names in listed.values() for name in names) == sorted(commands())
    assert listed["A remote cluster"] == ["submit", "jobs"] and "<bool>" not in shown.stdout


def test_a_shell_completes_commands() -> None:
    asked = {"_VSR_COMPLETE": "complete_bash", "COMP_WORDS": "vsr re", "COMP_CWORD": "1"}
    shown = subprocess.run(
        [VSR], capture_output=True, text=True, check=True, env={**os.environ, **asked}
    )
    assert sorted(shown.stdout.split()) == ["report", "repro", "restore"]


def test_every_command_has_help_that_only_the_terminal_wraps(
    vsr: Vsr, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rich_utils, "MAX_WIDTH", 1000)
    for command in commands():
        done = vsr(command, "--help")
        assert (done.code, done.err) == (0, "") and "<bool>" not in done.out, command
        usage, *paragraphs = filter(None, map(str.strip, done.out.partition("╭")[0].splitlines()))
        assert usage.startswith(f"Usage: vsr {command} ")
        assert paragraphs and [line for line in paragraphs if not line.endswith(".")] == []


def test_every_option_of_restore_is_under_a_heading(vsr: Vsr) -> None:
    listed = panels(vsr("restore", "--help").out)
    assert (listed.pop("Arguments"), listed.pop("Options")) == (["*", "*"], ["--help"])
    assert {heading: set(options) for heading, options in listed.items()} == {
        key: set(PANELS[key]) for key in PANELS
    }


@pytest.mark.parametrize(
    "words",
    [
        ["frobnicate"],
        ["degrade", "here"],
        ["degrade", "here", "out"],
        ["degrade", "here", "out", "--recipe", "bi_x4", "--sharpen"],
        ["restore", "here"],
        ["restore", "here", "out", "--method", "bicubic", "--window", "0"],
        ["restore", "here", "out", "--method", "bicubic", "--overlap", "-1"],
        ["restore", "here", "out", "--method", "bicubic", "--window", "many"],
        ["restore", "here", "out", "--method", "bicubic", "--tile", "3"],
        ["restore", "here", "out", "--method", "bicubic", "--tile-overlap", "-1"],
        ["card", "bicubic", "--scale", "0"],
        ["score", "here", "there", "--crop", "-1"],
        ["score", "here", "there", "--skip", "half"],
        ["score"],
        ["card", "basicvsr", "--frames", "0"],
        ["repro", "-j", "0"],
        ["ui", "--port", "70000"],
    ],
)
def test_misuse_shows_the_usage(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: list[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    done = vsr(*words)
    assert done.code == 2 and "Usage: vsr" in done.err and "Traceback" not in done.err
    assert not tree(tmp_path)


@pytest.mark.slow
def test_ui_refuses_a_port_that_is_taken(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _project(tmp_path, "", "")
    monkeypatch.chdir(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = vsr("ui", "--port", str(port))
    assert done.code == 1 and f"port {port}" in done.err and "--port" in done.err
    assert "http://" not in done.out


# ---------------------------------------------------------------- params.yaml


def _project(folder: Path, old: str, new: str) -> None:
    """A folder with the shipped params.yaml and edited recipes."""
    for name in ("params.yaml", "dvc.yaml"):
        shutil.copy(params.ROOT / name, folder)
    shutil.copytree(params.ROOT / "recipes", folder / "recipes")
    path = folder / params.FILES["recipes"]
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        (
            "bi_x4: [{op: bicubic, scale: 4}]",
            "bi_x4: [{op: bicubic, scale: 0}]",
            "'bi_x4.0.scale' is 0",
        ),
        (
            "bi_x4: [{op: bicubic, scale: 4}]",
            "bi_x4: [{op: bicubic, scale: -4}]",
            "'bi_x4.0.scale' is -4",
        ),
        (
            "bi_x4: [{op: bicubic, scale: 4}]",
            "bi_x4: [{op: bicubik, scale: 4}]",
            "unknown op 'bicubik': did you mean 'bicubic'?",
        ),
        (
            "bi_x4: [{op: bicubic, scale: 4}]",
            "bi_x4: [{op: bicubic, scal: 4}]",
            "did you mean 'scale'?",
        ),
        ("bi_x4: [{op: bicubic, scale: 4}]", "bi_x4: [", "not valid YAML"),
    ],
)
def test_bad_params(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, old: str, new: str, told: str
) -> None:
    """The command uses the params.yaml of its working directory."""
    source = put(tmp_path / "hr", moving(2))
    _project(tmp_path, old, new)
    monkeypatch.chdir(tmp_path)
    before = tree(tmp_path)
    assert told in error(vsr("degrade", source, "lr", "--recipe", "bi_x4"))
    assert told in error(vsr("repro"))
    assert told in error(vsr("report"))
    assert tree(tmp_path) == before


def test_targets_must_be_methods_of_the_suite(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    choices.put(tmp_path, choices.shipped())
    (tmp_path / "dvc.yaml").touch()
    monkeypatch.chdir(tmp_path)
    assert "unknown suite 'onlin': did you mean 'online'?" in error(
        vsr("repro", "--suite", "onlin")
    )
    said = error(vsr("repro", "--suite", "online", "--suite", "rendering", "dap_bi", "edvr_l_bi"))
    assert (
        said == "error: edvr_l_bi is not a method of the suite online or rendering: "
        "add it to `suites.online.methods` in params.yaml, or choose another --suite."
    )


def test_own_params_are_used(vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = put(tmp_path / "hr", moving(2))
    _project(tmp_path, "bi_x4: [", "half: [{op: bicubic, scale: 2}]\nbi_x4: [")
    (tmp_path / "below").mkdir()
    monkeypatch.chdir(tmp_path / "below")
    assert vsr("degrade", source, "lr", "--recipe", "half").code == 0
    assert (pngs(Path("lr"))[1] == resized(pngs(source)[1], 1 / 2)).all()


# ---------------------------------------------------------------- names


@pytest.mark.slow
@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", CRUEL)
def test_names_are_only_names(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    """File names are never interpreted by a shell or as a pattern, option or markup."""
    monkeypatch.chdir(tmp_path)
    film(Path(f"{name}.mp4"), 3)
    put(Path(f"{name} in"), moving(2))
    before = tree(tmp_path)
    assert (
        vsr(
            "restore", "--method", "bicubic", "--scale", 2, "--", f"{name}.mp4", f"{name} x.mp4"
        ).code
        == 0
    )
    assert vsr("degrade", "--recipe", "bi_x4", "--", f"{name} in", f"{name} lr").code == 0
    done = vsr("score", "--json", "--", f"{name}.mp4", f"{name}.mp4")
    assert list(json.loads(done.out)["clips"]) == [name]
    made = {
        f"{name} x.mp4",
        f"{name} lr",
        f"{name} lr/000.png",
        f"{name} lr/001.png",
        f"{name} lr.json",
    }
    assert tree(tmp_path) - before == made
    assert video.probe(tmp_path / f"{name} x.mp4").frames == 3


@pytest.mark.slow
def test_a_name_in_no_encoding(tmp_path: Path) -> None:
    """File names from old archives can be invalid text, which a pipe rejects but a terminal does
    not.
    """
    name = os.fsdecode(b"caf\xe9")
    source = put(tmp_path / name, moving(2))
    environment = {**os.environ, "PYTHONIOENCODING": "utf-8:strict"}
    shown = subprocess.run(
        [VSR, "score", source, source], capture_output=True, text=True, env=environment
    )
    assert shown.returncode == 0 and r"caf\udce9: psnr 100.0000" in shown.stdout


def test_progress_takes_a_label_as_it_is(monkeypatch: pytest.MonkeyPatch) -> None:
    terminal = io.StringIO()
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr(sys, "stderr", terminal)
    with Progress("[/b] [red]out[/red]", 1) as progress:
        progress.clip()
    assert "[/b] [red]out[/red]" in terminal.getvalue()


def test_progress_of_frames_shows_the_time_that_is_left(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Lines appear while a pass of many frames is restored, and those of an earlier run do not
    count as fast ones.
    """
    monkeypatch.setattr("pipelines.support.console.progress._INTERVAL", 0.05)
    with Progress("film.mp4", 1, 300) as progress:
        while "0/300" not in capsys.readouterr().err:
            time.sleep(0.01)
        monkeypatch.setattr(progress, "_start", time.monotonic() - 6)
        progress.earlier(100)
        progress.frames(50)
        capsys.readouterr()
        while "150/300" not in (line := capsys.readouterr().err):
            time.sleep(0.01)
        progress.frames(150)
        progress.clip()
    assert re.match(r"film.mp4: 0/1 clips, 150/300 frames, [67] s  0:(18|19|2\d) left\n", line)
    assert re.fullmatch(
        r"(.*\n)*film.mp4: 1/1 clips, 300/300 frames, [67] s\n", capsys.readouterr().err
    )


# ---------------------------------------------------------------- interruptions


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("words", "stop", "code"),
    [
        (("restore", "film.mp4", "new/out.mp4", "--method", "bicubic"), signal.SIGINT, 130),
        (("degrade", "film.mp4", "new/out", "--recipe", "bi_x4"), signal.SIGTERM, 143),
    ],
    ids=["ctrl-c", "kill"],
)
def test_an_interrupted_run(
    tmp_path: Path, words: tuple[str, ...], stop: signal.Signals, code: int
) -> None:
    film(tmp_path / "film.mp4", 1500, size="256x192", rate=Fraction(25))
    before = tree(tmp_path)
    process = subprocess.Popen(
        [VSR, *words], cwd=tmp_path, stderr=subprocess.PIPE, text=True, start_new_session=True
    )
    try:
        while not list(tmp_path.glob("new/.out*")):
            assert process.poll() is None, process.stderr and process.stderr.read()
            time.sleep(0.02)
        os.killpg(process.pid, stop)  # as a terminal does: ffmpeg gets it too
        _, shown = process.communicate(timeout=60)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    assert process.returncode == code and "Traceback" not in shown
    assert shown.splitlines()[-1].startswith("interrupted: ") and shown.count("interrupted") == 1
    assert tree(tmp_path) - before <= {"new"}
