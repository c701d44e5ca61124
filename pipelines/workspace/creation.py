"""Creates a workspace: its files and its git and DVC repositories."""

from __future__ import annotations

import glob
import os
import re
import secrets
import shutil
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from pipelines.graph.registry import all_kinds
from pipelines.params import Params
from pipelines.params.inheritance import DEFAULTS
from pipelines.support import layout
from pipelines.support.checkout import CELLS, PROJECT, SHIPPED
from pipelines.support.errors import VSRError
from pipelines.workspace import schemas, studies, templates, yaml_editor

_IGNORES = (Path(".gitignore"), Path(".dvcignore"))
_RESERVED = (
    "dvc.yaml",
    "params.yaml",
    "dvc.lock",
    str(CELLS),
    "recipes/methods.yaml",
    "recipes/degradations.yaml",
    layout.RESULTS,
)
"""Paths that must not exist yet, because a new workspace would overwrite them."""


def params_of(names: Iterable[str], text: str | None = None) -> studies.Merged:
    """Build a params.yaml of the named studies, added to a `text` or to an empty file.

    Raises like `studies.merge`.
    """
    empty = Path(__file__).with_name("empty.yaml")
    return studies.merge(text or empty.read_text(encoding="utf-8"), names)


def load_studies(names: Sequence[str], text: str | None = None) -> Params:
    """The validated params of a new workspace with these studies. See `params_of`."""
    texts = {Path("params.yaml"): params_of(names, text).text}
    return yaml_editor.check(SHIPPED, texts | studies.recipes(SHIPPED, names))


def create(
    root: Path,
    params: str,
    replaced: Mapping[Path, str] | None = None,
    links: Mapping[Path, Path] | None = None,
) -> None:
    """Create a workspace in a folder, which may already exist and contain other files.

    Args:
        root: the folder.
        params: the text of its params.yaml.
        replaced: texts to write instead of the shipped files, keyed by path in the workspace.
        links: the targets of symbolic links to make, keyed by path in the workspace.

    Raises:
        VSRError: existing files would be overwritten, or git or DVC fails. Everything created so
            far is removed.
    """
    if root.exists() and not root.is_dir():
        raise VSRError(f"{root} is a file: name a folder for the workspace.")
    if taken := _taken_paths(root):
        raise VSRError(
            f"{root} already has {' and '.join(taken)}, which a workspace would overwrite: "
            "choose another folder, or if it is a workspace, run `vsr add` or `vsr migrate` in it."
        )
    texts = {**templates.files(root), **(replaced or {}), Path("params.yaml"): params}
    texts |= schemas.files()
    words = re.findall("[a-z0-9]+", root.name.lower())
    texts[PROJECT] = f"{'-'.join([*words, secrets.token_hex(3)])}\n"
    with ExitStack() as undo:
        for path in dict.fromkeys(
            place
            for file in (*texts, *(links or ()), Path(".git"))
            for place in _from_top(root / file)
        ):
            if not path.exists():
                undo.callback(_remove, path)
        root.mkdir(parents=True, exist_ok=True)
        # Listed now, because `dvc init` writes some of these files.
        new = {file for file in texts if not (root / file).exists()}
        _repositories(root)
        for file, text in texts.items():
            (root / file).parent.mkdir(parents=True, exist_ok=True)
            if file in new:
                (root / file).write_text(schemas.linked(file, text), encoding="utf-8")
            elif file in _IGNORES:
                add_lines(root / file, text)
        for link, target in (links or {}).items():
            (root / link).parent.mkdir(exist_ok=True)
            (root / link).symlink_to(target)
        for folder in {link.parent.as_posix() for link in links or ()}:
            add_lines(root / ".gitignore", f"/{folder}/")  # the links hold only on this machine
        undo.pop_all()


def _taken_paths(root: Path) -> list[str]:
    """The paths in a folder that a new workspace would overwrite.

    Most outputs of stages are checked before each run. Those that stages update in place are not.
    """
    patterns = list(_RESERVED)
    for kind in all_kinds().values():
        for output in kind.outputs:
            if output.persists and output.is_cached:
                patterns.append(re.sub(r"\$\{[^}]*\}", "*", output.path))
    return [name for pattern in patterns for name in sorted(glob.glob(pattern, root_dir=root))]


def commit(root: Path, further: Iterable[Path] = ()) -> None:
    """Commit the workspace's own files if the git repository has no commit yet.

    `vsr submit` and `dvc exp` need a commit. Of other files in the folder, only `further` are
    added.

    Raises:
        VSRError: git fails.
    """
    if not subprocess.run(
        ["git", "rev-parse", "--verify", "--quiet", "HEAD"], cwd=root, capture_output=True
    ).returncode:
        return
    has_identity = not subprocess.run(
        ["git", "var", "GIT_COMMITTER_IDENT"], cwd=root, capture_output=True
    ).returncode
    identity = () if has_identity else ("-c", "user.name=vsr", "-c", "user.email=vsr@localhost")
    files = [*map(str, templates.files(root)), "params.yaml", ".dvc/.gitignore"]
    files += [str(path) for path in (DEFAULTS, PROJECT, schemas.FOLDER) if (root / path).exists()]
    files += map(str, further)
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
    """Run `git init` unless the workspace is inside a git repository, which DVC needs.

    A workspace that was unpacked from a ZIP file has none.

    Raises:
        VSRError: git is missing or fails.
    """
    if not any((folder / ".git").exists() for folder in (root, *root.parents)):
        _run(root, "git", "init", "--quiet")
        print(f"Made a git repository in {root}, which DVC needs.", flush=True)


def add_lines(path: Path, text: str) -> None:
    """Append to a file those lines of `text` that it does not contain yet."""
    existing = path.read_bytes().splitlines()
    with path.open("ab") as file:
        file.write(
            b"".join(b"\n" + line for line in text.encode().splitlines() if line not in existing)
            + b"\n"
        )


def _repositories(root: Path) -> None:
    """Run `git init` and `dvc init` in `root`, unless it already has `.git` or `.dvc`.

    A workspace inside another repository gets its own.
    """
    if not (root / ".git").exists():
        _run(root, "git", "init", "--quiet")
    if not (root / ".dvc").exists():
        _run(root, sys.executable, "-P", "-m", "dvc", "init", "--quiet")


def _run(root: Path, *command: str) -> None:
    try:
        process = subprocess.run(
            command,
            cwd=root,
            capture_output=True,
            text=True,
            env={**os.environ, "DVC_NO_ANALYTICS": "1"},
        )
    except FileNotFoundError as error:
        raise VSRError("git is not installed, but DVC needs it: install git.") from error
    if process.returncode:
        program = "git" if command[0] == "git" else "DVC"
        raise VSRError(
            f"{program} failed in {root} ({' '.join(process.stderr.split())[:300]}): correct that, "
            "and run the command again."
        )


def _from_top(path: Path) -> list[Path]:
    return [*reversed(path.parents), path]


def _remove(path: Path) -> None:
    if path.is_symlink():
        path.unlink()
    elif path.is_dir():
        shutil.rmtree(path, ignore_errors=True)
    elif path.exists():
        path.unlink()
