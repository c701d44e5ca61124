"""Finds the workspace's files that a user's code or its options name by relative paths."""

from __future__ import annotations

import ast
import glob
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from pipelines import params
from pipelines.own_code import observed
from pipelines.params.own_code import entries_in
from pipelines.runtime.dependencies import used_files
from pipelines.support import checkout, layout
from pipelines.support.errors import VSRError
from pipelines.support.importing import user_code

_OF_THE_PIPELINE = {
    *(layout.DATA, layout.REPORT, layout.RESULTS),
    *("datasets", "mlruns", ".dvc", ".git", ".vsr"),
}
_TENSORS = (".bin", ".ckpt", ".mat", ".npy", ".npz", ".onnx", ".pkl", ".pt", ".pth", ".safetensors")
_READERS = re.compile(r"imread|load_file|safe_open|read_image|decode_image")
"""Functions that read files unseen by `own_code/watching.py`: OpenCV's, safetensors', torchvision's."""
_WRITERS = re.compile(r"(save|dump).*|imwrite")


def find(root: Path) -> list[Path]:
    """The files and folders outside networks/ that the workspace's code may need, except footage.

    These are the topmost existing paths that a string in the code or its options names, that a key
    `files` lists, or that the code was seen to open. That is a generous guess, which suits links on
    this machine. `storage/sent_files.py` decides what may leave it.
    """
    if not (root / params.FILES["methods"]).is_file():
        return []
    loaded = params.load(root / "params.yaml")
    texts = {use.name for use in observed.read(root) if use.state != observed.WRITTEN}
    for reference, *values in code_in_use(loaded):
        with suppress(VSRError):  # a network of `models`, or a file that its stage will miss
            file = user_code.file_of(user_code.split(reference)[0], root)
            texts.update(_strings(repr(values)))
            for source in user_code.Repository(file).files.values() if file else ():
                texts.add(os.path.relpath(source, root.resolve()))
                texts.update(_strings(source.read_bytes()), _formatted_paths(source, root))
    paths = set()
    for text in texts:
        path = Path(os.path.normpath(text))
        if is_users(path, root, loaded) and not path.is_relative_to(checkout.NETWORKS):
            paths.add(path)
    return sorted(path for path in paths if paths.isdisjoint(path.parents))


def is_users(path: Path, root: Path, loaded: params.Params) -> bool:
    """Whether a normalised path exists inside the workspace, and is no output and no footage."""
    is_inside = path.parts and not path.is_absolute() and path.parts[0] != os.pardir
    if not is_inside or not os.path.exists(root / path):
        return False
    if any(Path(corpus.source).is_relative_to(path) for corpus in loaded.corpora.values()):
        return False
    # A user's file in `data` counts, but none of the folders that stages write there.
    is_own_data = path.parent == Path(layout.DATA) and (root / path).is_file()
    return is_own_data or path.parts[0] not in _OF_THE_PIPELINE


def code_in_use(loaded: params.Params) -> list[tuple[str, object, list[str]]]:
    """The reference of each piece of a user's code, with its options and its key `files`."""
    methods = {**loaded.experiments, **loaded.baselines}
    profiles = [(entry.method, loaded.profile_of(name)) for name, entry in methods.items()]
    for start in loaded.starts.values():
        if start.profile:
            profiles.append((start.network, loaded.methods[start.network][start.profile]))
    code: list[tuple[str, object, list[str]]] = []
    for method, profile in profiles:
        registered = f"{checkout.NETWORKS / method}.py:"
        reference = profile.network.class_ if profile.network else registered
        code.append((reference, profile.options, list(profile.files or ())))
    readers = [
        each.reader for each in loaded.corpora.values() if isinstance(each, params.OwnCorpus)
    ]
    owners = loaded.metrics, loaded.recipes, loaded.priors, loaded.starts, profiles, loaded.corpora
    for entry in entries_in((owners, readers)):
        code.append((entry.code, entry.options, list(entry.files or ())))
    return code


def _formatted_paths(source: Path, root: Path) -> Iterator[str]:
    """The files that an f-string of a Python file could name, such as `f"kernel_{size}.txt"`."""
    for node in _nodes(source.read_bytes()):
        if not isinstance(node, ast.JoinedStr):
            continue
        pattern = ""
        for part in node.values:
            pattern += glob.escape(str(part.value)) if isinstance(part, ast.Constant) else "*"
        if re.fullmatch(r"[\w*][\w*./-]*\.\w+", pattern):
            yield from glob.glob(pattern, root_dir=root)


def of_listed(paths: Iterable[str], root: Path) -> dict[str, str]:
    """The SHA-256 of each file that a key `files` lists, or that lies in a listed folder."""
    names = []
    for path in paths:
        inside = glob.glob("**", root_dir=root / path, recursive=True)
        names += [path, *(f"{path}/{name}" for name in inside if "__pycache__" not in name)]
    return _digests(names, root)


def of_options(options: Mapping[str, object], root: Path) -> dict[str, str]:
    """The SHA-256 of each file of the workspace that a value of these options names."""
    return _digests(_strings(repr(options)), root)


def of_code(sources: Iterable[Path], root: Path) -> dict[str, str]:
    """Return the SHA-256 of each workspace file that Python code names in a string and only reads.

    These are files of tensors, and the arguments of `open` and of readers such as `cv2.imread`. A
    file that the code also writes is left out, or every run would outdate itself.
    """
    read: set[str] = set()
    written: set[str] = set()
    for file in sources:
        for node in _nodes(file.read_bytes()):
            read.update(text for text in _texts([node]) if text.endswith(_TENSORS))
            if not isinstance(node, ast.Call):
                continue
            name = getattr(node.func, "attr", getattr(node.func, "id", ""))
            if name == "open" and _opens_for_writing(node):
                written.update(_texts(node.args[:1]))
            elif name == "open" or _READERS.fullmatch(name):
                read.update(_texts(node.args[:1]))
            elif _WRITERS.fullmatch(name):
                written.update(_texts(node.args))
    return _digests(read - written, root)


def _opens_for_writing(call: ast.Call) -> bool:
    modes = [*call.args[1:2], *(each.value for each in call.keywords if each.arg == "mode")]
    return any(letter in "wax+" for letter in "".join(_texts(modes)))


def _digests(texts: Iterable[str], root: Path) -> dict[str, str]:
    paths = {os.path.normpath(text) for text in texts} - {"params.yaml"}
    names = [path for path in sorted(paths) if not os.path.isabs(path)]
    names = [name for name in names if os.path.isfile(root / name)]
    used_files.current().named.update(root / name for name in names)
    return {name: observed.state_of(root / name) for name in names}


def _strings(source: str | bytes) -> Iterator[str]:
    return _texts(_nodes(source))


def _texts(nodes: Iterable[ast.AST]) -> Iterator[str]:
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


def _nodes(source: str | bytes) -> Iterator[ast.AST]:
    with suppress(SyntaxError, ValueError):  # importing the file reports it
        yield from ast.walk(ast.parse(source))
