"""Prepares a workspace for an experiment of `dvc exp run`.

With `--temp` or `--queue`, DVC runs the stages in a copy below `.dvc/tmp/exps`. The copy has only
the files that git tracks, and relative paths such as `../clips` do not resolve from there. Symlinks
make them resolve to the same files as in the original, so params.yaml and the run keys stay the
same.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from pipelines import params
from pipelines.params.own_code import entries_in
from pipelines.runtime.dependencies import named_files
from pipelines.runtime.git import git
from pipelines.support import checkout, layout
from pipelines.support.checkout import COPIES, original
from pipelines.support.errors import VSRError
from pipelines.support.importing import user_code

NAME = "DVC_EXP_NAME"
"""The environment variable in which DVC passes the experiment's name to a stage."""

PATCHED = "DVC_EXP_PATCHED_BY_VSR"
"""The environment variable that says that `dvc_experiments` handled `--set-param`."""

PARAMS_FILES = (Path("params.yaml"), *params.FILES.values())

_FOLDERS_OF_DVC = ("cache", "celery", "run", "standalone")
"""Folders that DVC creates in `COPIES` on demand. It would write through a link of such a name."""

_OWN_FILES = ("networks", "recipes", layout.SPLITS)
_MAX_ADDED_BYTES = 1_000_000


def is_copy(root: Path) -> bool:
    """Whether `root` is DVC's temporary copy of a workspace, in which a queued experiment runs."""
    return original(root) != root


def prepare(root: Path, environment: Mapping[str, str]) -> None:
    """Check the params of a DVC experiment, and link the files that they name into its copy.

    Links are made only in DVC's temporary copy of a workspace. Outside an experiment, this does
    nothing.

    Args:
        root: the folder that the stages run in.
        environment: the environment variables of the stages.

    Raises:
        VSRError: params.yaml is invalid, `--set-param` may have been lost, or a path cannot be
            linked.
    """
    if NAME not in environment:
        return
    if PATCHED not in environment:
        for file in PARAMS_FILES:
            _check_not_rewritten(root, file)
    if is_copy(root):
        link_paths(root)


def add_new_files(root: Path) -> list[str]:
    """Run `git add` on the new files in `_OWN_FILES`, so that queued experiments contain them.

    Git then records each experiment with the code that it ran. Large files, hidden ones such as
    `.env`, and those that git ignores or cannot add, stay out: `link_paths` links those of networks/
    into the copy.

    Returns:
        The added paths, relative to the workspace `root`.
    """
    untracked = git(root, "ls-files", "--others", "--exclude-standard", "-z", "--", *_OWN_FILES)
    added = []
    for name in (untracked or "").split("\0"):
        file = root / name  # a repository inside this one is listed as a folder
        is_hidden = "/." in name
        if file.is_file() and not is_hidden and file.stat().st_size <= _MAX_ADDED_BYTES:
            added.append(name)
    if added and git(root, "--literal-pathspecs", "add", "--", *added) is None:
        raise VSRError(
            f"git cannot add {added[0]}, which the experiment needs: run `git add` on it."
        )
    return added


def link_paths(root: Path) -> None:
    """Make the relative paths of params.yaml resolve from a copy of a workspace; see `prepare`."""
    inside = named_files.find(original(root))
    if (original(root) / checkout.NETWORKS).is_dir():
        inside.append(checkout.NETWORKS)
    for key, text in paths_in(params.load(root / "params.yaml")):
        path = Path(os.path.normpath(text))
        if path.is_absolute() or not path.name or not os.path.exists(original(root) / path):
            continue
        if path.parts[0] == os.pardir:
            _link_outside(root, path, key)
        elif path.parts[0] != layout.DATA:  # saves reading the stages for the embedded corpus
            inside.append(path)
    if inside:
        _link_inside(root, inside)


def _check_not_rewritten(root: Path, file: Path) -> None:
    """Raise `VSRError` if an unpatched DVC has rewritten a YAML file that has aliased mappings.

    In such a file, DVC either loses the new value or sets it in every entry that shares it.
    """
    from dvc.utils.serialize import dumps_yaml, parse_yaml_for_update

    text = (root / file).read_text(encoding="utf-8")
    if not re.search(r"(:|-|,|\[)\s+\*\w", text):
        return
    tree = parse_yaml_for_update(text, str(file))
    mappings = [id(mapping) for mapping in _mappings(tree)]
    if len(set(mappings)) < len(mappings) and dumps_yaml(tree).split() == text.split():
        raise VSRError(
            f"{file} has aliases, and this DVC cannot set values behind them: "
            f"restore the file with `git restore {file}`, then edit it "
            "or run the command `dvc` of the environment that vsr is installed in (after "
            "`make setup`, in a checkout)."
        )


def _mappings(value: object) -> Iterator[object]:
    """Yield the nested mappings outside lists, which DVC updates in place; shared ones repeat."""
    if isinstance(value, dict):
        yield value
        for child in value.values():
            yield from _mappings(child)


def paths_in(loaded: params.Params) -> Iterator[tuple[str, str]]:
    """Yield (dotted key, value) for each value of params.yaml that may be a relative path."""
    for name, corpus in loaded.corpora.items():
        yield f"corpora.{name}.source", corpus.source
        if listing := getattr(corpus, "listed_in", None):
            yield f"corpora.{name}.listed_in", listing
        if table := getattr(corpus, "caption_table", None):
            yield f"corpora.{name}.captions", table
    for place in ("priors", "starts", "baselines", "metrics"):
        for name, entry in getattr(loaded, place).items():
            if weights := getattr(entry, "weights", None):
                yield f"{place}.{name}.weights", weights
    for method, profiles in loaded.methods.items():
        for name, profile in profiles.items():
            if profile.network:
                yield f"{method}.{name}.network.class", user_code.split(profile.network.class_)[0]
    for entry in entries_in(loaded):
        yield f"the code {entry.code}", user_code.split(entry.code)[0]
        if entry.weights:
            yield f"the code {entry.code}", entry.weights
    for name, external in loaded.externals.items():
        if external.folder:
            yield f"externals.{name}.folder", external.folder
        elif external.results:
            yield f"externals.{name}.results", _fixed_part(external.results)
        else:
            for word in external.words:  # a path may follow an option, as in `--model=PATH`
                yield f"externals.{name}.command", _fixed_part(word.rpartition("=")[2])


def _fixed_part(path: str) -> str:
    """The folder before a path's first placeholder: `../made` for `../made/{corpus}`."""
    return os.path.dirname(path.partition("{")[0]) if "{" in path else path


def _link_outside(root: Path, path: Path, key: str) -> None:
    """Make a `../` path resolve from the workspace's copy, by linking its first named component.

    The link is placed among DVC's temporary files and also serves later copies.
    """
    first = Path(*path.parts[: path.parts.count(os.pardir) + 1])
    link = Path(os.path.normpath(root / first))
    target = Path(os.path.normpath(original(root) / first))
    copies = original(root) / COPIES
    if link.parent.is_relative_to(copies.parent) and link not in [
        copies / name for name in _FOLDERS_OF_DVC
    ]:
        with suppress(FileExistsError):
            link.symlink_to(os.path.relpath(target, link.parent))
    if link.resolve() != target.resolve():
        raise VSRError(
            f"params.yaml: {key} has the path {path}, "
            "which an experiment's copy of the workspace cannot reach: write the absolute path, "
            f"{os.path.normpath(original(root) / path)}."
        )


def _link_inside(root: Path, paths: list[Path]) -> None:
    """Link into the workspace's copy the files under `paths` that git and DVC do not provide."""
    from dvc.repo import Repo

    links: list[Path] = []
    for path in paths:
        first = next((part for part in reversed(path.parents) if not (root / part).exists()), path)
        links += _missing_paths(root / first, original(root) / first)
    if not links:
        return
    with Repo(str(root)) as repo:
        outs = [Path(out.fs_path) for out in repo.index.outs]
        top = Path(repo.scm.root_dir)
    for link in links:
        is_output = any(link.is_relative_to(out) or out.is_relative_to(link) for out in outs)
        if is_output or os.path.lexists(link):  # two paths may lead to the same link
            continue
        link.symlink_to(original(root) / link.relative_to(root))
        # DVC commits dependencies that git does not ignore, and `dvc exp apply` would then
        # replace the real files with the link.
        pattern = re.sub(r"([][*?\\ ])", r"\\\1", link.relative_to(top).as_posix())
        with (top / ".git" / "info" / "exclude").open("a", encoding="utf-8") as excluded:
            print(f"/{pattern}", file=excluded)


def _missing_paths(copy: Path, source: Path) -> Iterator[Path]:
    """Yield the topmost paths under `copy` that are missing there but exist under `source`."""
    if not os.path.lexists(copy):
        yield copy
    elif copy.is_dir() and source.is_dir() and not copy.is_symlink():
        for child in sorted(source.iterdir()):
            if child.name != "__pycache__":
                yield from _missing_paths(copy / child.name, child)
