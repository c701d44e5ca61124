"""Makes a workspace: its files, and the repositories of git and DVC."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from pathlib import Path

from pipelines.support.errors import VSRError
from pipelines.workspace import studies, templates

_IGNORES = (Path(".gitignore"), Path(".dvcignore"))
_RESERVED = (
    "dvc.yaml",
    "params.yaml",
    "dvc.lock",
    "recipes/methods.yaml",
    "recipes/degradations.yaml",
    "results",
    "report",
)
"""What a new workspace would overwrite."""


def params_of(names: Iterable[str]) -> studies.Merged:
    """A params.yaml with these studies and nothing else. Raises as `studies.merge`."""
    return studies.merge(Path(__file__).with_name("empty.yaml").read_text(encoding="utf-8"), names)


def create(root: Path, params: str, replaced: Mapping[Path, str] | None = None) -> None:
    """Make a workspace in a folder, which may exist and contain other files.

    Args:
        root: the folder.
        params: the text of its params.yaml.
        replaced: texts in place of shipped files, by their paths within the workspace.

    Raises:
        VSRError: the folder has files of a workspace's names, or git or DVC fails. All that was made is removed again.
    """
    if root.exists() and not root.is_dir():
        raise VSRError(f"{root} is a file: name a folder for the workspace.")
    if taken := [name for name in _RESERVED if (root / name).exists()]:
        raise VSRError(
            f"{root} already has {' and '.join(taken)}, which a workspace would overwrite: choose another folder, or if it is a workspace, "
            "run `vsr add` or `vsr migrate` in it."
        )
    texts = {**templates.files(root), **(replaced or {}), Path("params.yaml"): params}
    with ExitStack() as undo:
        for path in dict.fromkeys(
            place for file in (*texts, Path(".git")) for place in _from_top(root / file)
        ):
            if not path.exists():
                undo.callback(_remove, path)
        root.mkdir(parents=True, exist_ok=True)
        new = {
            file for file in texts if not (root / file).exists()
        }  # before `dvc init` writes some of them
        _repositories(root)
        for file, text in texts.items():
            (root / file).parent.mkdir(exist_ok=True)
            if file in new:
                (root / file).write_text(text, encoding="utf-8")
            elif file in _IGNORES:
                add_lines(root / file, text)
        undo.pop_all()


def commit(root: Path) -> None:
    """Make the first commit, which `vsr submit` and `dvc exp` need, unless the repository has one. Only the files of the workspace go in.

    Raises:
        VSRError: git fails.
    """
    if not subprocess.run(
        ["git", "rev-parse", "--verify", "--quiet", "HEAD"], cwd=root, capture_output=True
    ).returncode:
        return
    named = not subprocess.run(
        ["git", "var", "GIT_COMMITTER_IDENT"], cwd=root, capture_output=True
    ).returncode
    identity = () if named else ("-c", "user.name=vsr", "-c", "user.email=vsr@localhost")
    files = [*map(str, templates.files(root)), "params.yaml", ".dvc/.gitignore"]
    _run(root, "git", "add", "--force", "--", *files)
    _run(
        root,
        "git",
        *identity,
        "commit",
        "--quiet",
        "--message",
        "Make a vsr workspace",
        "--",
        *files,
    )


def ensure_repository(root: Path) -> None:
    """Give a workspace that came without git, as from a ZIP file, the repository that DVC needs.

    Raises:
        VSRError: git is missing or fails.
    """
    if not any((folder / ".git").exists() for folder in (root, *root.parents)):
        _run(root, "git", "init", "--quiet")
        print(f"Made a git repository in {root}, which DVC needs.", flush=True)


def add_lines(path: Path, text: str) -> None:
    """Append the lines of a text that a file lacks."""
    there = path.read_bytes().splitlines()
    with path.open("ab") as file:
        file.write(
            b"".join(b"\n" + line for line in text.encode().splitlines() if line not in there)
            + b"\n"
        )


def _repositories(root: Path) -> None:
    """Run `git init` and `dvc init`, where they have not run. A workspace inside another repository gets its own."""
    if not (root / ".git").exists():
        _run(root, "git", "init", "--quiet")
    if not (root / ".dvc").exists():
        _run(root, sys.executable, "-P", "-m", "dvc", "init", "--quiet")


def _run(root: Path, *command: str) -> None:
    try:
        done = subprocess.run(
            command,
            cwd=root,
            capture_output=True,
            text=True,
            env={**os.environ, "DVC_NO_ANALYTICS": "1"},
        )
    except FileNotFoundError as error:
        raise VSRError("git is not installed, but DVC needs it: install git.") from error
    if done.returncode:
        program = "git" if command[0] == "git" else "DVC"
        raise VSRError(
            f"{program} failed in {root} ({' '.join(done.stderr.split())[:300]}): correct that, and run the command again."
        )


def _from_top(path: Path) -> list[Path]:
    return [*reversed(path.parents), path]


def _remove(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path, ignore_errors=True)
    elif path.exists():
        path.unlink()
