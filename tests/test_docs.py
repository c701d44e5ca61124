"""The links of the documentation, and the files and commands that it names."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import typer

from pipelines import cli, params

ROOT = params.ROOT
LISTED = subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
PAGES = [name for name in LISTED if name.endswith(".md")]
EXAMPLES = {"models/nearest.py", "pipelines/degradations/vignette.py"}
"""Files that CONTRIBUTING.md says how to write."""


def _text(page: str) -> str:
    return (ROOT / page).read_text(encoding="utf-8")


def _prose(page: str) -> str:
    """A page without its blocks of code."""
    return re.sub(r"^ *```.*?^ *```", "", _text(page), flags=re.DOTALL | re.MULTILINE)


def _anchors(page: str) -> set[str]:
    """The anchors that GitHub gives to the headings of a page, and those written in HTML."""
    headings = re.findall(r"^#+ (.*)$", _prose(page), re.MULTILINE)
    written = re.findall(r'<a id="(.*?)">', _prose(page))
    return {*written, *(re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings)}


@pytest.mark.parametrize("page", PAGES)
def test_links_lead_somewhere(page: str) -> None:
    for link in re.findall(r"\]\(([^)\s]+)\)", _prose(page)):
        if re.match(r"https?:", link):
            continue
        path, _, anchor = link.partition("#")
        target = (ROOT / page).parent / path if path else ROOT / page
        assert target.exists(), link
        assert not anchor or anchor in _anchors(str(target.resolve().relative_to(ROOT))), link


@pytest.mark.parametrize("page", PAGES)
def test_files_that_are_named_exist(page: str) -> None:
    folders = "|".join(sorted({name.partition("/")[0] for name in LISTED if "/" in name and name[0] != "."}))
    for name in set(re.findall(rf"`((?:{folders})/[\w./-]*)`", _text(page))) - EXAMPLES:
        assert (ROOT / name).exists(), name


@pytest.fixture
def options(monkeypatch: pytest.MonkeyPatch) -> dict[str, set[str]]:
    """The options of every command of `vsr`."""
    apps: list[typer.Typer] = []
    monkeypatch.setattr(typer.Typer, "__call__", lambda app, **_: apps.append(app))
    cli.main()
    commands = vars(typer.main.get_command(apps[0]))["commands"]
    return {
        name: {"--help", *(option for each in command.params for option in (*each.opts, *each.secondary_opts))}
        for name, command in commands.items()
    }


def _calls(page: str) -> Iterator[list[str]]:
    """The words of every call of `vsr` that a page shows, in code or between backticks."""
    text = _text(page)
    blocks = re.findall(r"```(?:sh|bash)\n(.*?)```", text, re.DOTALL)
    for code in (*re.findall(r"`(vsr [^`]+)`", _prose(page)), *blocks):
        for call in re.findall(r"(?:^|[|;&] *)vsr ([a-z][^#|;&\n]+)", code.replace("\\\n", " "), re.MULTILINE):
            yield call.split()


def test_commands_and_options_that_are_named_exist(options: dict[str, set[str]]) -> None:
    seen = 0
    for page in PAGES:
        for name, *words in _calls(page):
            assert name in options, f"{page}: vsr {name}"
            for option in (word.partition("=")[0] for word in words if re.match(r"--?[a-z]", word)):
                assert option in options[name], f"{page}: vsr {name} {option}"
                seen += 1
    assert seen > 50


def test_folders_of_the_map_exist() -> None:
    """The table of docs/architecture.md names packages in short after the first of a row."""
    for row in re.findall(r"^\| (`pipelines/.*?) \|", _text("docs/architecture.md"), re.MULTILINE):
        for name in re.findall(r"`(?:pipelines/)?(\w+)/`", row):
            assert Path(ROOT / "pipelines" / name).is_dir(), name
