"""Fingerprints: the files through which DVC sees the code of a stage, in a checkout or installed.

The stage `code` writes one for every stage, network, recipe and profile, and one for the renderer
of the embedded corpus. A fingerprint lists source files (`code_deps.py`), each with a hash of its
syntax tree. Comments, docstrings and layout therefore do not change it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path

import filelock

from pipelines import params
from pipelines.params import inheritance
from pipelines.runtime.dependencies import code_deps, imports, named_files, of_own_code
from pipelines.support import atomic, checkout, user_code
from pipelines.support.errors import VSRError

STAGE = "code"
"""The stage that writes the fingerprints."""

FOLDER = Path("data/code")
NETWORKS, STAGES, PARALLAX = FOLDER / "networks", FOLDER / "stages", FOLDER / "parallax.json"
RECIPES, PROFILES = FOLDER / "recipes", FOLDER / "profiles"
"""Folders with the fingerprints of the degradation steps that each recipe or profile uses."""
PRIORS, STARTS = FOLDER / "priors", FOLDER / "starts"
"""Folders with the fingerprints of the user's code in each entry of `priors` and `starts`."""

METRIC = "metrics."
"""The prefix of a workspace's own metric in a fingerprint of `scoring`."""

_ANALYSES = Path(".vsr/syntax.json")
_LOCK = Path(".vsr/fingerprints.lock")
_checked: dict[Path, tuple[dict[Path, bytes], dict[str, str]]] = {}


def is_fingerprint(path: Path) -> bool:
    """Whether a path, relative to the workspace, is that of a fingerprint."""
    return path == PARALLAX or path.parent in (NETWORKS, STAGES, RECIPES, PROFILES, PRIORS, STARTS)


def scoring(loaded: params.Params, corpus: str) -> str:
    """The name of the fingerprint of `score` on a corpus, which covers the user's metrics there."""
    has_own = loaded.metrics.keys() & loaded.tests.corpora[corpus].metrics
    return f"score@{corpus}" if has_own else "score"


def recall(root: Path) -> None:
    """Load a workspace's saved analyses of source files, which saves parsing them."""
    imports.recall(root / _ANALYSES)


def of(path: Path, root: Path) -> dict[str, str]:
    """Compute the fingerprint that belongs at `path` in the workspace `root`, as source file: hash.

    Raises:
        FileNotFoundError: there is no such network, stage, recipe or profile.
        VSRError: a file is not valid Python.
    """
    if declared := _of_declared_code(path, root):
        return declared
    files = _files(path, root)
    return _hash_files(files, root) | _other_inputs(path, files.values(), root)


def content(path: Path, root: Path) -> bytes:
    """The JSON bytes that the fingerprint file at `path` should contain now. Raises like `of`."""
    return _encode(of(path, root))


def _other_inputs(path: Path, files: Iterable[Path], root: Path) -> dict[str, str]:
    """The entries of a fingerprint besides its source `files`: inherited keys and data files."""
    if path.parent in (PROFILES, RECIPES, PRIORS, STARTS):
        return _of_profiles(root).get(path, {})
    own = root / checkout.NETWORKS
    if path.parent == NETWORKS and (own / f"{path.stem}.py").is_file():
        return named_files.of_code((file for file in files if file.is_relative_to(own)), root)
    return {}


def _encode(fingerprint: Mapping[str, str]) -> bytes:
    return f"{json.dumps(fingerprint, indent=0)}\n".encode()


def _files(path: Path, root: Path) -> dict[str, Path]:
    if path == PARALLAX:
        return code_deps.of_parallax(checkout.CODE)
    if path.parent == NETWORKS:
        return code_deps.of_network(path.stem, checkout.CODE, root / checkout.NETWORKS)
    if path.parent == STAGES:
        return code_deps.of_stage(path.stem, checkout.CODE)
    if (modules := _degradation_modules(root).get(path)) is None:
        raise FileNotFoundError(f"the recipes of {root} have no {path.stem}")
    return code_deps.of_modules(modules, checkout.CODE)


def _classes(root: Path) -> dict[str, str]:
    """The `class` of each method whose profiles name one."""
    if not (root / params.FILES["methods"]).is_file():
        return {}
    return {
        method: profile.network.class_
        for method, profiles in params.load(root / "params.yaml").methods.items()
        for profile in profiles.values()
        if profile.network
    }


def _has_file(network: str, root: Path) -> bool:
    """Whether a module of `models`, or a file of the user that registers it, has a network's name."""
    own = root / checkout.NETWORKS / f"{network}.py"
    registers = own.is_file() and b"\n@register(" in own.read_bytes()
    return registers or (checkout.CODE / "models" / own.name).is_file()


def _of_declared_code(path: Path, root: Path) -> dict[str, str] | None:
    """The fingerprint of a network whose class a profile names, or `_with_metrics`; else None.

    It covers the adapter, and either the class's file with the files that it imports, or all of its
    installed package.
    """
    if path.parent == STAGES and "@" in path.stem:
        return _with_metrics(path.stem.partition("@")[2], root)
    if path.parent != NETWORKS or _has_file(path.stem, root):
        return None
    if (reference := _classes(root).get(path.stem)) is None:
        return None
    fingerprint = _hash_files(code_deps.of_network("backbones.adapter", checkout.CODE), root)
    # DVC tracks only a profile's own keys, but it may use the `network` of the first.
    first, *_ = inheritance.networks_of(root / params.FILES["methods"], path.stem)
    fingerprint[params.FILES["methods"].as_posix()] = first.model_dump_json(include={"network"})
    return fingerprint | _of_user_code(reference, root)


def _with_metrics(corpus: str, root: Path) -> dict[str, str]:
    loaded = params.load(root / "params.yaml")
    if corpus not in loaded.tests.corpora:
        raise FileNotFoundError(f"{root} does not test {corpus}")
    fingerprint = _cached_fingerprint(STAGES / "score.json", root)
    for name in sorted(loaded.metrics.keys() & loaded.tests.corpora[corpus].metrics):
        metric = loaded.metrics[name]
        text = metric.model_dump_json(exclude={"label", "decimals", "better"})
        code = _encode(
            _of_user_code(metric.code, root) | named_files.of_options(metric.options, root)
        )
        fingerprint[METRIC + name] = hashlib.sha256(text.encode() + code).hexdigest()
    return fingerprint


def _of_user_code(reference: str, root: Path) -> dict[str, str]:
    place, _ = user_code.split(reference)
    fingerprint = {}
    with suppress(VSRError):  # a missing or broken file stops only the stages that import it
        if file := user_code.file_of(place, root):
            sources = user_code.Repository(file).files
            for module, source in sorted(sources.items()):
                fingerprint[module] = imports.analyse(module, source).digest
            fingerprint |= named_files.of_code(sources.values(), root)
        else:
            digests = "".join(map(_digest, user_code.installed_files(place)))
            fingerprint[place] = hashlib.sha256(digests.encode()).hexdigest()
    return fingerprint


def _content_or_draft(path: Path, root: Path) -> bytes:
    """`content`, or an empty fingerprint for a user's network that is not valid Python.

    Such a draft stops only the stages that use it.
    """
    try:
        return content(path, root)
    except VSRError:
        if path.parent == NETWORKS and (root / checkout.NETWORKS / f"{path.stem}.py").is_file():
            return _encode({})
        raise


def _degradation_modules(root: Path) -> dict[Path, frozenset[str]]:
    """The degradation modules that each recipe and profile uses, by the path of its fingerprint."""
    if not (root / params.FILES["recipes"]).is_file():
        return {}
    loaded = params.load(root / "params.yaml")
    recipes: dict[str, params.Recipe] = {params.GIVEN: [], params.RENDERED: [], **loaded.recipes}
    only_own_code: dict[Path, frozenset[str]] = {}
    for folder, names in (PRIORS, loaded.priors), (STARTS, loaded.starts):
        only_own_code |= {folder / f"{name}.json": frozenset() for name in names}
    return (
        only_own_code
        | {
            RECIPES / f"{name}.json": code_deps.modules_of_recipe(steps)
            for name, steps in recipes.items()
        }
        | {
            PROFILES / f"{method}.{name}.json": code_deps.modules_of_profile(profile)
            for method, profiles in loaded.methods.items()
            for name, profile in profiles.items()
        }
    )


def _of_profiles(root: Path) -> dict[Path, dict[str, str]]:
    """What DVC does not track of each profile, by the path of its fingerprint.

    That is a training recipe that may inherit keys, and the files that a user's options name.
    """
    if not (root / params.FILES["methods"]).is_file():
        return {}
    entries = {}
    loaded = params.load(root / "params.yaml")
    for folder, owners in (
        (RECIPES, loaded.recipes),
        (PRIORS, loaded.priors),
        (STARTS, loaded.starts),
    ):
        for name, owner in owners.items():
            entries[folder / f"{name}.json"] = of_own_code.inside(owner, root)
    for method, profiles in loaded.methods.items():
        is_own = not (checkout.CODE / "models" / f"{method}.py").is_file()
        for name, profile in profiles.items():
            entry = named_files.of_options(profile.options, root) if is_own else {}
            training = profile.training
            if training and (training.inherits or training.within_shots is not None):
                entry[params.FILES["methods"].as_posix()] = _digest_of(training)
            entries[PROFILES / f"{method}.{name}.json"] = entry | of_own_code.inside(profile, root)
    return entries


def _digest_of(training: params.Training) -> str:
    # As for a recipe that DVC tracks, `validate_every` counts only if it can change the weights.
    ignored = None if training.selects else {"validate_every"}
    return training.model_dump_json(exclude=ignored, exclude_defaults=True)


def _hash_files(files: Mapping[str, Path], root: Path) -> dict[str, str]:
    return {
        _relative(file, root): digest
        for module, file in files.items()
        if (
            digest := imports.analyse(module, file).digest
            if file.suffix == ".py"
            else _digest(file)
        )
    }


@cache
def _relative(file: Path, root: Path) -> str:
    is_own = file.is_relative_to(root / checkout.NETWORKS)
    return file.relative_to(root if is_own else checkout.CODE).as_posix()


@imports.snapshot()
def edited(paths: Iterable[Path], root: Path) -> list[str]:
    """List the source files that were edited after the fingerprints at `paths` were written.

    That can happen under `dvc repro --single-item`, which skips the stage `code`.

    Raises:
        VSRError: a file is not valid Python.
    """
    files: set[str] = set()
    for path in paths:
        written: dict[str, str] = {}
        with suppress(ValueError):
            written = json.loads((root / path).read_text())
        try:
            files |= {file for file, _ in written.items() ^ _cached_fingerprint(path, root).items()}
        except FileNotFoundError:
            files.add(f"{path.stem}.py")
    return sorted(files)


def _cached_fingerprint(path: Path, root: Path) -> dict[str, str]:
    """Compute a fingerprint like `of`, cached until one of its source files changes.

    A stage needs each fingerprint three times.
    """
    if declared := _of_declared_code(path, root):
        return declared
    with suppress(KeyError, OSError):
        contents, fingerprint = _checked[root / path]
        if all(file.read_bytes() == content for file, content in contents.items()):
            return fingerprint | _other_inputs(path, contents, root)
    recall(root)
    files = _files(path, root)
    _checked[root / path] = (
        {file: file.read_bytes() for file in files.values()},
        _hash_files(files, root),
    )
    return _checked[root / path][1] | _other_inputs(path, files.values(), root)


@imports.snapshot()
def write(root: Path) -> list[Path]:
    """Update the fingerprints of a workspace, and remove those that are no longer needed.

    Returns:
        The paths of the fingerprints that changed, relative to the workspace. Unchanged files are
        not rewritten.

    Raises:
        VSRError: params.yaml is invalid, a file is not valid Python, or one of the user's networks
            is named like a module of `models`.
    """
    recall(root)
    wanted = {path: _content_or_draft(path, root) for path in _paths(root)}
    modules_by_path = _degradation_modules(root)
    contents = {
        modules: _hash_files(code_deps.of_modules(modules, checkout.CODE), root)
        for modules in set(modules_by_path.values())
    }
    untracked = _of_profiles(root)
    wanted |= {
        path: _encode(contents[modules] | untracked.get(path, {}))
        for path, modules in modules_by_path.items()
    }
    (root / _LOCK).parent.mkdir(exist_ok=True)
    with filelock.FileLock(root / _LOCK):  # `vsr repro --dry` does not lock the workspace
        existing = {
            file.relative_to(root): file.read_bytes() for file in (root / FOLDER).rglob("*.json")
        }
        changed = sorted({path for path, _ in existing.items() ^ wanted.items()})
        for path in changed:
            if path in wanted:
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                atomic.write(root / path, wanted[path], durable=False)
            else:
                (root / path).unlink()
        imports.remember(root / _ANALYSES)
    return changed


def _paths(root: Path) -> Iterator[Path]:
    """The paths of the fingerprints of the renderer, the stages and the networks.

    Every module of `models` gets one, since asking which of them are networks would import torch.
    """
    own = _modules(root / checkout.NETWORKS)
    classes = _classes(root)
    for name in classes:
        if _has_file(name, root):
            raise VSRError(
                f"{params.FILES['methods']}: {name} is a registered network, and cannot have the "
                "key `network`: give the method another name."
            )
        yield NETWORKS / f"{name}.json"
    named = {Path(user_code.split(reference)[0]).stem for reference in classes.values()}
    for name in own:
        if name not in named and imports.file_of(f"models.{name}", checkout.CODE):
            raise VSRError(
                f"{checkout.NETWORKS / name}.py is named like a module of vsr's `models`: "
                "give it and its network another name."
            )
    yield PARALLAX
    if (root / params.FILES["methods"]).is_file():
        loaded = params.load(root / "params.yaml")
        yield from (STAGES / f"{scoring(loaded, name)}.json" for name in loaded.tests.corpora)
    stages = checkout.CODE / "stages"
    yield from (STAGES / f"{name}.json" for name in _modules(stages))
    for package in sorted(file.parent for file in stages.glob("*/__init__.py")):
        yield from (STAGES / f"{package.name}.{name}.json" for name in _modules(package))
    yield from (NETWORKS / f"{name}.json" for name in (*_modules(checkout.CODE / "models"), *own))


def _modules(folder: Path) -> list[str]:
    return sorted(
        file.stem
        for file in folder.glob("*.py")
        if file.stem != "__init__" and "." not in file.stem and file.is_file()
    )


def _digest(file: Path) -> str:
    """The SHA-256 of a data file, with CRLF read as LF so that git's line endings do not matter."""
    return hashlib.sha256(file.read_bytes().replace(b"\r\n", b"\n")).hexdigest()
