"""Fingerprints: the files through which DVC sees the code of a stage, in a checkout or installed.

The stage `code` writes one for every stage, network, recipe and profile, and one for the renderer
of the embedded corpus. A fingerprint lists source files (`code_deps.py`), each with a hash of its
syntax tree. Comments, docstrings and layout therefore do not change it. Neither does the wording of
the project's own messages (`wording.py`). A user's code adds further entries (`of_own_code.py`).
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cache, lru_cache, partial
from pathlib import Path

import filelock

from pipelines import params
from pipelines.graph import run, settings
from pipelines.graph.registry import all_kinds, kind_of_module
from pipelines.own_code import observed
from pipelines.params.base import is_path
from pipelines.runtime.dependencies import code_deps, imports, named_files, of_own_code, used_files
from pipelines.support import checkout
from pipelines.support.disk import atomic, digests, downloads
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot, user_code

FOLDER = run.CODE
NETWORKS, STAGES, PARALLAX = FOLDER / "networks", FOLDER / "stages", FOLDER / "parallax.json"
RECIPES, PROFILES = FOLDER / "recipes", FOLDER / "profiles"
"""Folders with the fingerprints of the degradation steps that each recipe or profile uses."""
PRIORS, STARTS = FOLDER / "priors", FOLDER / "starts"
"""Folders with the fingerprints of the user's code or weights in `priors` and `starts`."""

_ANALYSES = Path(".vsr/syntax.json")
_DIGESTS = Path(".vsr/digests.json")
_LOCK = Path(".vsr/fingerprints.lock")
_METHODS = params.FILES["methods"].as_posix()
_checked: dict[object, tuple[dict[Path, bytes], dict[str, str]]] = {}


def recall(root: Path) -> None:
    """Load a workspace's saved analyses of source files, which saves seconds of parsing.

    A new workspace begins with those that the last new one has left in the user's cache.
    """
    saved = root / _ANALYSES
    imports.recall(saved if saved.is_file() else downloads.cache() / _ANALYSES.name)


def _remember(root: Path) -> None:
    if not (root / _ANALYSES).is_file():
        shared = downloads.cache() / _ANALYSES.name
        with suppress(OSError), filelock.FileLock(f"{shared}.lock"):  # it may be read-only
            imports.remember(shared)
    imports.remember(root / _ANALYSES)


def of(path: Path, root: Path) -> dict[str, str]:
    """Compute the fingerprint that belongs at `path` in the workspace `root`.

    It maps the name of each source file to the hash of its code.

    Raises:
        FileNotFoundError: there is no such network, stage, recipe or profile.
        VSRError: a file is not valid Python.
    """
    return _compute(path, root, _read_params(root))


def content(path: Path, root: Path) -> bytes:
    """The JSON bytes that the fingerprint file at `path` should contain now. Raises like `of`."""
    return encode(of(path, root))


def encode(fingerprint: Mapping[str, str]) -> bytes:
    """The bytes of a fingerprint's file."""
    return f"{json.dumps(fingerprint, indent=0)}\n".encode()


def is_encoded(data: bytes) -> bool:
    """Whether these bytes are a fingerprint, as `encode` writes it."""
    try:
        entries = json.loads(data)
    except ValueError:
        return False
    return isinstance(entries, dict) and encode(entries) == data


def _read_params(root: Path) -> params.Params | None:
    """A workspace's params, validated again only after an edit; None for another DVC pipeline."""
    if not (root / params.FILES["methods"]).is_file():
        return None
    files = [root / "params.yaml", *sorted((root / params.FILES["methods"]).parent.glob("*.yaml"))]
    return _validated(root, tuple(snapshot.read(file) for file in files if snapshot.is_file(file)))


@lru_cache(maxsize=2)
def _validated(root: Path, contents: tuple[bytes, ...]) -> params.Params:
    return params.load(root / "params.yaml")


def _compute(path: Path, root: Path, loaded: params.Params | None) -> dict[str, str]:
    """Compute one fingerprint, without work for the others. Raises like `of`."""
    name = path.stem
    if path == PARALLAX:
        return _hash_files(code_deps.of_parallax(checkout.CODE), root)
    if path.parent == NETWORKS:
        return _fingerprint_network(name, root, loaded)
    if path.parent == STAGES and "@" not in name:
        return _fingerprint_stage(name, root)
    if loaded is None:
        raise FileNotFoundError(f"{root} has no recipes")
    if path.parent == STAGES:
        return _fingerprint_stage_with_users_code(name, root, loaded)
    if path.parent == RECIPES:
        steps = _entry({params.GIVEN: [], params.RENDERED: [], **loaded.recipes}, name)
        modules = code_deps.modules_of_recipe(steps)
        return _fingerprint_modules(modules, root) | of_own_code.inside(steps, root)
    if path.parent == PROFILES:
        method, _, profile = name.partition(".")
        chosen = _entry(_profiles(loaded, method), profile)
        fingerprint = _fingerprint_profile(method, chosen, root)
        fingerprint = _fingerprint_points(profile.partition("@")[2], root, loaded) | fingerprint
        metric = chosen.training.validate_by if chosen.training else None
        if metric and metric in loaded.metrics:
            fingerprint |= of_own_code.of_named_metric(
                run.OWN_METRIC + metric, loaded.metrics[metric], root
            )
        return _with_networks_reads(fingerprint, path, root)
    if path.parent == PRIORS:
        prior = _entry(loaded.priors, name)
        if isinstance(prior, params.Sam) and is_path(prior.weights):
            return _fingerprint_weights(prior.weights, path, root)
        return of_own_code.inside(prior, root)
    fingerprint = _fingerprint_start(_entry(loaded.starts, name), root, loaded)
    return _with_networks_reads(fingerprint, path, root)


def _fingerprint_points(experiment: str, root: Path, loaded: params.Params) -> dict[str, str]:
    """The code that the points of an experiment's search name, since it may get any of them."""
    entry = loaded.experiments.get(experiment)
    fingerprint: dict[str, str] = {}
    for point in (entry.search if entry else None) or ():
        method = loaded.experiments[point].method
        fingerprint |= _fingerprint_profile(method, loaded.profile_of(point), root)
    fingerprint.pop(settings.INHERITED_TRAINING, None)
    return fingerprint


def _profiles(loaded: params.Params, method: str) -> dict[str, params.Profile]:
    """A method's profiles by name, with those that its experiments make by their `training`."""
    profiles = dict(_entry(loaded.methods, method))
    for name, experiment in loaded.experiments.items():
        if experiment.method == method and experiment.has_own_recipe:
            profiles[loaded.profile_name(name)] = loaded.profile_of(name)
    return profiles


def _fingerprint_weights(weights: str, path: Path, root: Path) -> dict[str, str]:
    """Compute the fingerprint at `path` of a prior whose `weights` are a folder of transformers.

    A folder that this machine lacks counts as it was, like footage.
    """
    folder = root / Path(weights).expanduser()
    if not folder.is_dir():
        return dict(json.loads((root / path).read_bytes())) if (root / path).is_file() else {}
    files = sorted([*folder.glob("[!.]*.json"), *folder.glob("[!.]*.safetensors")])
    with digests.remembered(checkout.original(root) / _DIGESTS) as sha256:
        return {f"{weights}/{file.name}": sha256(file) for file in files if file.is_file()}


def _with_networks_reads(fingerprint: dict[str, str], path: Path, root: Path) -> dict[str, str]:
    """Add to the fingerprint of a profile or start the files that only its own runs have shown.

    A network's fingerprint leaves out each file that the options of any profile name. Another
    profile may read it all the same, for example as the default of that option.
    """
    return fingerprint | of_own_code.seen(path.as_posix(), (), root, fingerprint)


def _entry[T](entries: Mapping[str, T], name: str) -> T:
    if name not in entries:
        raise FileNotFoundError(f"the params have no {name}")
    return entries[name]


def _fingerprint_stage(name: str, root: Path) -> dict[str, str]:
    find = partial(code_deps.of_stage, name, checkout.CODE)
    return _hash_cached(name, root, find, with_wording=kind_of_module(name).writes_prose)


def _fingerprint_modules(modules: frozenset[str], root: Path) -> dict[str, str]:
    return _hash_cached(modules, root, lambda: code_deps.of_modules(modules, checkout.CODE))


def _fingerprint_stage_with_users_code(
    name: str, root: Path, loaded: params.Params
) -> dict[str, str]:
    """The fingerprint `<module>@<name>`: that of the module, and the user's code that it runs."""
    module, _, entry = name.partition("@")
    declared = kind_of_module(module).users_code
    users = _entry(declared(loaded) if declared else {}, entry)
    fingerprint = _fingerprint_stage(module, root)
    for ours in users.modules:
        fingerprint |= _hash_files(code_deps.of_left_out(ours, checkout.CODE), root)
    fingerprint |= of_own_code.inside(users.pieces, root)
    for metric_name, metric in users.metrics.items():
        fingerprint |= of_own_code.of_named_metric(run.OWN_METRIC + metric_name, metric, root)
    for file in users.files:
        fingerprint[file] = observed.state_of(checkout.original(root) / Path(file).expanduser())
    if users.settings is not None:
        fingerprint["params.yaml"] = users.settings
    return fingerprint


def _fingerprint_profile(method: str, profile: params.Profile, root: Path) -> dict[str, str]:
    """Compute the fingerprint of a profile: its degradation steps and the user's code in it.

    It also covers two things that DVC does not track: a training recipe that may inherit keys, and
    the files that a user's options name.
    """
    fingerprint = _fingerprint_modules(code_deps.modules_of_profile(profile), root)
    fingerprint |= _fingerprint_our_inner_networks(method, profile.options, root)
    if not _is_ours(method):
        fingerprint |= named_files.of_options(profile.options, root)
    fingerprint |= named_files.of_listed(profile.files or (), root)
    training = profile.training
    if training and (training.inherits or training.within_shots is not None):
        ignored = settings.idle(vars(training), prefix="")
        recipe = training.model_dump_json(exclude=ignored, exclude_defaults=True)
        fingerprint[settings.INHERITED_TRAINING] = recipe
    return fingerprint | of_own_code.inside(profile, root)


def _fingerprint_start(start: params.Start, root: Path, loaded: params.Params) -> dict[str, str]:
    """Compute the fingerprint of an entry of `starts`: the user's code and files that it names.

    If the entry names a profile, that profile's network and options are covered too, because DVC
    does not track them.
    """
    fingerprint = of_own_code.inside(start, root)
    options = start.options
    if start.profile:
        profile = loaded.methods[start.network][start.profile]
        options = profile.options
        text = profile.model_dump_json(include={"network", "options"})
        fingerprint[_METHODS] = digests.of_text(text)
        fingerprint |= named_files.of_listed(profile.files or (), root)
    fingerprint |= _fingerprint_our_inner_networks(start.network, options, root)
    if not _is_ours(start.network):
        fingerprint |= named_files.of_options(options, root)
    return fingerprint


def _fingerprint_network(name: str, root: Path, loaded: params.Params | None) -> dict[str, str]:
    """The fingerprint of one of our networks, of a registered one, or of a class in a profile."""
    own = root / checkout.NETWORKS
    profiles = list(loaded.methods.get(name, {}).values()) if loaded else []
    first = profiles[0] if profiles else None
    if first and first.network and not _has_file(name, root):
        key = first.network.class_
        sources = of_own_code.sources_of(key, root)
        fingerprint = _fingerprint_network("backbones.adapter", root, None)
        # DVC tracks only a profile's own keys, but it may use the `network` of the first.
        fingerprint[_METHODS] = first.model_dump_json(include={"network"})
        fingerprint |= of_own_code.of_class(key, root)
    elif (own / f"{name}.py").is_file():
        key = f"{checkout.NETWORKS / name}.py"
        files = code_deps.of_network(name, checkout.CODE, own)
        sources = [file for file in files.values() if file.is_relative_to(own)]
        fingerprint = _hash_files(files, root)
        for source, file in of_own_code.of_neighbours(own / f"{name}.py", root).items():
            if source not in fingerprint and (digest := of_own_code.digest_of_source(source, file)):
                fingerprint[source] = digest
                sources.append(file)
        used_files.current().sources.update(sources)
        fingerprint |= named_files.of_code(sources, root)
    else:
        module = f"models.{name}"
        ours = _hash_cached(module, root, lambda: code_deps.of_network(name, checkout.CODE, own))
        return ours | _fingerprint_inner_networks(name, root, loaded)
    covered = set(fingerprint)
    with used_files.collecting():  # these files count only for the profiles that read them
        for profile in profiles if observed.read(root) else ():
            covered.update(named_files.of_options(profile.options, root))
    return fingerprint | of_own_code.seen(key, sources, root, covered)


def _fingerprint_our_inner_networks(
    name: str, options: Mapping[str, object], root: Path
) -> dict[str, str]:
    """The code of those of our networks that `cascade` or `resized` runs with these options.

    They are created by name, so no import leads to them.
    """
    if name not in ("cascade", "resized"):
        return {}
    fingerprint: dict[str, str] = {}
    for of_name, of_options in ("network", "options"), ("interpolate", "interpolator_options"):
        inner, inner_options = options.get(of_name), options.get(of_options)
        if isinstance(inner, str) and _is_ours(inner):
            fingerprint |= _fingerprint_network(inner, root, None)
            if isinstance(inner_options, Mapping):
                fingerprint |= _fingerprint_our_inner_networks(inner, inner_options, root)
    return fingerprint


def _fingerprint_inner_networks(
    name: str, root: Path, loaded: params.Params | None
) -> dict[str, str]:
    """The fingerprints of the user's networks that the profiles of `cascade` or `resized` name."""
    if loaded is None or name not in ("cascade", "resized"):
        return {}
    named = set()
    for profile in loaded.methods.get(name, {}).values():
        named |= {str(profile.options.get(option)) for option in ("network", "interpolate")}
    fingerprint = {}
    for inner in sorted(named):
        if not _is_ours(inner) and (_has_file(inner, root) or inner in _classes(loaded)):
            for source, digest in _fingerprint_network(inner, root, loaded).items():
                fingerprint[source if observed.name_in(source) else f"{source} of {inner}"] = digest
        if inner in _classes(loaded):  # it is created with the options of its first profile
            first = next(iter(loaded.methods[inner].values()))
            fingerprint[f"options of {inner}"] = first.model_dump_json(include={"options"})
    return fingerprint


def _classes(loaded: params.Params | None) -> dict[str, str]:
    """The `class` of each method whose profiles name one."""
    classes = {}
    for method, profiles in loaded.methods.items() if loaded else ():
        for profile in profiles.values():
            if profile.network:
                classes[method] = profile.network.class_
    return classes


def _is_ours(network: str) -> bool:
    return (checkout.CODE / "models" / f"{network}.py").is_file()


def _has_file(network: str, root: Path) -> bool:
    """Whether a module of `models`, or a file of the user that registers it, has a network's name."""
    own = root / checkout.NETWORKS / f"{network}.py"
    return _is_ours(network) or (own.is_file() and b"\n@register(" in own.read_bytes())


def _content_or_draft(path: Path, root: Path, loaded: params.Params | None) -> bytes:
    """`content`, or an empty fingerprint for a user's network that is not valid Python.

    Such a draft stops only the stages that use it.
    """
    try:
        return encode(_compute(path, root, loaded))
    except VSRError:
        if path.parent == NETWORKS and (root / checkout.NETWORKS / f"{path.stem}.py").is_file():
            return encode({})
        raise


def _hash_cached(
    key: object, root: Path, find: Callable[[], Mapping[str, Path]], with_wording: bool = False
) -> dict[str, str]:
    """Hash the files that `find` returns, or reuse the result while none of them has changed.

    A stage needs each fingerprint three times, and many profiles have the same steps.
    """
    key = key, root, checkout.CODE
    with suppress(KeyError, OSError):
        contents, fingerprint = _checked[key]
        if all(imports.once(Path.read_bytes, file) == old for file, old in contents.items()):
            return dict(fingerprint)
    files = find()
    contents = {file: imports.once(Path.read_bytes, file) for file in files.values()}
    _checked[key] = contents, _hash_files(files, root, with_wording)
    return dict(_checked[key][1])


def _hash_files(
    files: Mapping[str, Path], root: Path, with_wording: bool = False
) -> dict[str, str]:
    """The digest of each file by its relative path. A user's text always counts: it may compute."""
    fingerprint = {}
    for module, file in files.items():
        if file.suffix == ".py":
            code = imports.analyse(module, file)
            digest = code.digest if with_wording or _is_own(file, root) else code.without_wording
        else:
            digest = of_own_code.digest_of_text_file(file)
        if digest:  # a file without code has none
            fingerprint[_relative(file, root)] = digest
    return fingerprint


@cache
def _is_own(file: Path, root: Path) -> bool:
    return file.is_relative_to(root / checkout.NETWORKS)


@cache
def _relative(file: Path, root: Path) -> str:
    return file.relative_to(root if _is_own(file, root) else checkout.CODE).as_posix()


@imports.snapshot()
def edited(paths: Iterable[Path], root: Path) -> list[str]:
    """List the source files that were edited after the fingerprints at `paths` were written.

    That can happen under `dvc repro --single-item`, which skips the stage `code`.

    Raises:
        VSRError: a file is not valid Python.
    """
    recall(root)
    files: set[str] = set()
    for path in paths:
        written: dict[str, str] = {}
        with suppress(ValueError):
            written = json.loads((root / path).read_text())
        try:
            files |= {file for file, _ in written.items() ^ of(path, root).items()}
        except FileNotFoundError:
            files.add(f"{path.stem}.py")
    return sorted(files)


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
    loaded = _read_params(root)
    wanted = {path: _content_or_draft(path, root, loaded) for path in _paths(root, loaded)}
    (root / _LOCK).parent.mkdir(exist_ok=True)
    with filelock.FileLock(root / _LOCK):  # `vsr repro --dry` does not lock the workspace
        existing = {
            file.relative_to(root): file.read_bytes() for file in (root / FOLDER).rglob("*.json")
        }
        for path in existing.keys() - wanted.keys():
            if not is_encoded(existing[path]):  # a file of the user's
                del existing[path]
        changed = sorted({path for path, _ in existing.items() ^ wanted.items()})
        for path in changed:
            if path in wanted:
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                atomic.write(root / path, wanted[path], durable=False)
            else:
                (root / path).unlink()
        _remember(root)
    return changed


def _paths(root: Path, loaded: params.Params | None) -> Iterator[Path]:
    """The paths of all fingerprints of a workspace.

    Every module of `models` gets one, since asking which of them are networks would import torch.
    """
    own = _modules(root / checkout.NETWORKS)
    classes = _classes(loaded)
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
    if loaded:
        yield from _paths_of_entries(loaded)
    stages = checkout.CODE / "stages"
    yield from (STAGES / f"{name}.json" for name in _modules(stages))
    for package in sorted(file.parent for file in stages.glob("*/__init__.py")):
        yield from (STAGES / f"{package.name}.{name}.json" for name in _modules(package))
    yield from (NETWORKS / f"{name}.json" for name in (*_modules(checkout.CODE / "models"), *own))


def _paths_of_entries(loaded: params.Params) -> Iterator[Path]:
    for kind in all_kinds().values():
        for entry in kind.users_code(loaded) if kind.users_code else ():
            yield STAGES / f"{kind.module}@{entry}.json"
    for name in params.GIVEN, params.RENDERED, *loaded.recipes:
        yield RECIPES / f"{name}.json"
    yield from (PRIORS / f"{name}.json" for name in loaded.priors)
    yield from (STARTS / f"{name}.json" for name in loaded.starts)
    for method in loaded.methods:
        yield from (PROFILES / f"{method}.{name}.json" for name in _profiles(loaded, method))


def _modules(folder: Path) -> list[str]:
    return sorted(
        file.stem
        for file in folder.glob("*.py")
        if file.stem != "__init__" and "." not in file.stem and file.is_file()
    )
