"""Decides what a migration changes, without changing anything.

The changes are:

- In `dvc.lock`, outputs count as made by the new code, under the stages' present names. A stage that
  was outdated by its params or data stays outdated.
- `params.yaml` gets the new keys and keeps your comments. If `git pull` replaced it, the trainings
  and tests in `dvc.lock` are added back. A comparison gets the defaults that it was trained with.
- `recipes/` gains the shipped entries that it lacks; your values win.
- `dvc.yaml` is replaced, keeping the stages, variables and plots that you added.
- `cells.json` is written anew. Its `targets` keep the finished cells and splits that `params.yaml`
  would leave out.
- `networks/` gets your networks from `models/` of a clone whose code no longer runs. Imports of
  `models.parts` are rewritten.
- `splits/` is rewritten to match the ingested clips. It gains their digests, and loses unsound
  excerpts.
- `data/` loses `guides/` and the placeholders `trained/scratch`, `priors/none` and `lr/*/in_step`.
- An interrupted training resumes, in its MLflow run; one of 0.1 starts again. A finished one can
  still be made longer.
- MLflow's runs stay current, so a server must be reachable while you migrate.

From release 0.1 also:

- `recipes` and `methods` move to `recipes/`, `guided` and `any_scale` to `experiments`, and masks
  and flows to `data/priors/`.
- Former defaults are written out, such as the optimiser and LTE's `clip_cell: false`.
- Every method is tested under every degradation. Restoring, scoring and measuring run again; the
  old results stay readable until then.
- If `git pull` replaced `params.yaml`, the values in `dvc.lock` replace shipped ones of the same
  name, and a profile that differs is added as `<profile>_v1`. The old embedded corpus has no
  rendered clips, so experiments on those are removed.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.runtime.dependencies import syntax
from pipelines.runtime.dvc import lineage, lockfile, releases
from pipelines.runtime.dvc.lockfile import GRAPH
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.tools.migration import (
    former_defaults,
    lock1,
    lock2,
    own_imports,
    params1,
    params2,
    recorded,
    stage_names,
    unread_priors,
)
from pipelines.tools.migration.params1 import PARAMS
from pipelines.workspace import templates, yaml_editor

_IGNORES = (Path(".gitignore"), Path(".dvcignore"))
_GONE = re.compile(r"train_(guided|any_scale)|evaluate(_guided|_any_scale|_baseline)?")
"""Stages of version 1 that dvc.yaml no longer has."""
_FORMER_VARS = ("baselines", "externals", "flows", "joins", "latents", "masks", "starts")


@dataclass(frozen=True)
class Plan:
    """The changes that a migration will make, in JSON-serialisable form.

    Args:
        files: the text of each file to write, keyed by path.
        moves: the new path of each clip store to move, keyed by its old path.
        kept: the version 1 stages whose outputs stay valid, from `lock1.unchanged`.
        edited: the version 1 trainings that are not kept, because their inputs have changed.
        changes: one line per change, to show to the user.
        fingerprints: the MD5 of each fingerprint before the migration, keyed by path.
        former_digests: the digest of each source file in `files` as it was. A training that has
            recorded one of them is not outdated by the rewriting of that file.
        release: the one that began the migration; None up to 0.11, and before it begins.
    """

    files: dict[str, str]
    moves: dict[str, str]
    kept: list[str]
    edited: list[str]
    changes: list[str]
    fingerprints: dict[str, str] = field(default_factory=dict)
    former_digests: list[str] = field(default_factory=list)
    release: str | None = None


def make(root: Path) -> Plan | None:
    """Plan the migration of a workspace; return None if it is up to date.

    Raises:
        VSRError: params.yaml, a recipe file or dvc.lock is invalid or of a newer version.
    """
    releases.check_not_newer(root)
    text, tree = _read(root / PARAMS)
    entries = lockfile.read(root)
    v1_entries = lock1.entries_of(entries)
    v2_entries = releases.of_version(entries, 2)
    if "version" in tree and not v1_entries and not v2_entries:
        params.load(root / PARAMS)
        return _additions(root, len(lock2.of_released_code(entries)), releases.of_lock(entries))
    shipped = templates.files(root)
    changes = []
    old_tree = tree
    if params1.is_version_1(tree):
        texts = params1.convert(text)
        changes.append(
            "params.yaml: `recipes` and `methods` move to recipes/, "
            "`guided` and `any_scale` to `experiments`, models to `priors`"
        )
    else:
        texts = {PARAMS: text} | {
            file: _read(root / file)[0] if (root / file).exists() else shipped[file]
            for file in params.FILES.values()
        }
    for file in params.FILES.values():
        texts[file] = yaml_editor.with_shipped(texts[file], shipped[file])
    if "version" in tree:
        yaml_editor.check(root, texts)
        texts, lines = recorded.add_back(
            texts, recorded.made(v2_entries), v2_entries, override=False
        )
        changes += lines
    else:
        texts[PARAMS] = params2.convert(texts[PARAMS])
        changes.append(
            "params.yaml: gets `version: 3`, and the embedded corpus its fingerprint as `source`"
        )
    if v1_entries and not params1.is_version_1(tree):
        old_tree = recorded.made(v1_entries)
        texts, lines = recorded.add_back(
            texts,
            recorded.of_version_1(v1_entries, recorded.tree_of(texts)),
            v1_entries,
            override=True,
        )
        changes += lines
    texts[PARAMS], lines = unread_priors.remove(root, texts)
    changes += lines
    moves = lock1.moves(yaml_editor.check(root, texts), root)
    texts = _other_files(root, shipped) | texts | _own_networks(root)
    files = _differing(root, texts)
    kept = lock1.unchanged(entries, old_tree)
    changes += [f"{file}: {'rewritten' if (root / file).exists() else 'new'}" for file in files]
    changes += [f"{old}: moves to {new}" for old, new in moves.items()]
    if v2_entries or kept:
        changes.append(
            f"dvc.lock: {len(v2_entries) + len(kept)} stages count as made by today's code"
        )
    if len(v1_entries) > len(kept):
        changes.append(
            f"dvc.lock: {len(v1_entries) - len(kept)} stages of version 1 are left out and will "
            "run again"
        )
    edited = [
        name
        for name in map(lock1.renamed, v1_entries)
        if name.startswith(lock1.TRAININGS) and name not in kept
    ]
    return Plan(files, moves, kept, edited, changes)


def _additions(root: Path, released: int, release: str | None) -> Plan | None:
    """The plan for a workspace whose params.yaml is current: add the newer stages and recipes.

    `released` is the number of entries of earlier releases in dvc.lock, which `release` wrote.
    """
    shipped = templates.files(root)
    texts = {
        file: yaml_editor.with_shipped(_text(root / file), shipped[file])
        for file in params.FILES.values()
    }
    new_stages = (
        yaml.load(shipped[GRAPH], yaml.CSafeLoader)["stages"].keys()
        - _read(root / GRAPH)[1].get("stages", {}).keys()
    )
    texts |= _own_networks(root)
    # Converted entries have today's commands, which differ from those of an old clone.
    if new_stages or released or releases.has_old_graph(root):
        texts |= _other_files(root, shipped)
    files = _differing(root, texts)
    changes = [f"{file}: gets what is new" for file in files]
    corrected, lines = unread_priors.remove(root, texts | {PARAMS: _text(root / PARAMS)})
    if released:
        corrected, pinned = former_defaults.pin(
            root, texts | {PARAMS: corrected}, release, _begun_stages(root)
        )
        lines += pinned
    if lines:
        files[str(PARAMS)] = corrected
        changes += lines
    changes += [f"dvc.lock: {released} stages count as made by today's code"] * bool(released)
    sources = [root / file for file in files if file.endswith(".py") and (root / file).is_file()]
    former = [syntax.read(file.read_bytes(), file.stem, False).digest for file in sources]
    return Plan(files, {}, [], [], changes, lock2.on_disk(root), former) if changes else None


def _begun_stages(root: Path) -> list[str]:
    """The stages that have finished, and those that were interrupted."""
    interrupted = (root / lineage.WORK).glob(f"*/{lineage.STAGE_FILE}")
    return [*lockfile.read(root), *(_text(file).strip() for file in interrupted)]


def _differing(root: Path, texts: dict[Path, str]) -> dict[str, str]:
    """Those of the texts that their files do not have yet."""
    present = {file: _text(root / file) for file in texts if (root / file).is_file()}
    return {str(file): new for file, new in texts.items() if present.get(file) != new}


def _other_files(root: Path, shipped: dict[Path, str]) -> dict[Path, str]:
    """The new texts of dvc.yaml, the ignore files and any missing shipped file, keyed by path.

    Stages and ignore patterns that the user added are preserved.
    """
    texts = {file: text for file, text in shipped.items() if not (root / file).exists()}
    for file in (file for file in _IGNORES if file not in texts):
        lines = _text(root / file).splitlines()
        if lacking := [line for line in shipped[file].splitlines() if line not in lines]:
            texts[file] = "\n".join([*lines, *lacking, ""])
    if GRAPH not in texts:
        texts[GRAPH] = _with_users_additions(shipped[GRAPH], root / GRAPH)
    return texts


def _with_users_additions(graph: str, old_file: Path) -> str:
    """Add to the text of today's dvc.yaml the stages, variables and plots that a user has added.

    Raises:
        VSRError: one of the user's stages has a name that today's pipeline needs.
    """
    old, tree = _read(old_file)
    ours = yaml_editor.values_of(graph)
    for name, definition in tree.get("stages", {}).items():
        has_our_name = (
            name in ours["stages"] or _GONE.fullmatch(name) or stage_names.GONE.fullmatch(name)
        )
        if has_our_name and "stages." in str(definition):
            continue
        if name in ours["stages"]:
            raise VSRError(
                f"{old_file} has a stage `{name}` of your own, but the pipeline needs that name: "
                "rename it there and in dvc.lock, and run `vsr migrate` again."
            )
        graph = yaml_editor.with_entry(
            graph, ["stages"], yaml_editor.entry_of(old, ["stages", name])
        )
    values = yaml_editor.values_of(graph)
    for section in tree.keys() - {"stages"}:
        if section not in ours:
            values[section] = tree[section]
            continue
        known = {*map(_name_of, ours[section]), *_FORMER_VARS}
        values[section] += [item for item in tree[section] if _name_of(item) not in known]
    return (
        graph if values == yaml_editor.values_of(graph) else yaml_editor.with_values(graph, values)
    )


def _name_of(item: str | dict[str, Any]) -> str:
    """The path or the first key of an item of `vars`, `metrics` or `plots`."""
    return item if isinstance(item, str) else next(iter(item))


def _own_networks(root: Path) -> dict[Path, str]:
    """The new source of the user's networks that must move or be rewritten, by their new paths.

    Those that the user added to an old clone's `models/` are copied to `networks/`, because the
    clone's own code no longer runs.
    """
    texts = {}
    for file in sorted((root / "models").glob("*.py")):
        new = checkout.NETWORKS / file.name
        if (
            not (checkout.CODE / "models" / file.name).exists()
            and not (root / new).exists()
            and "@register(" in _text(file)
        ):
            texts[new] = own_imports.rewritten(_text(file))
    for file in sorted((root / checkout.NETWORKS).rglob("*.py")):
        if b"models.parts" in file.read_bytes():
            texts[file.relative_to(root)] = own_imports.rewritten(_text(file))
    return texts


def _read(path: Path) -> tuple[str, dict[str, Any]]:
    """Read a YAML file with DVC's parser, and return its text and its parsed content."""
    from dvc.exceptions import DvcException
    from dvc.utils.serialize import parse_yaml

    text = _text(path)
    try:
        tree = parse_yaml(text, str(path))
    except DvcException as error:
        raise VSRError(
            f"{path} is not valid YAML: correct it, and run `vsr migrate` again."
        ) from error
    if not isinstance(tree, dict):
        raise VSRError(f"{path} is not a mapping: correct it, and run `vsr migrate` again.")
    return text, tree


def _text(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8")
    except UnicodeDecodeError as error:
        raise VSRError(
            f"{path} is not UTF-8: save it as UTF-8, and run `vsr migrate` again."
        ) from error
