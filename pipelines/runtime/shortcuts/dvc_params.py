"""Makes DVC parse each params file once per command.

DVC parses a whole file again for every stage that names one of its keys, and then searches all of
its values for that key. With 200 experiments, that is most of the time of a command that has
nothing to do. The values that DVC gets are the same.
"""

from __future__ import annotations

from copy import deepcopy
from typing import Any

from dvc.dependency import param
from dvc.utils.serialize import load_path

from pipelines.runtime import shortcuts

_read_param_file = param.read_param_file
_parsed: dict[str, tuple[bytes, Any]] = {}
"""The content of each file when it was last parsed, and the result, by path."""


def install() -> None:
    """Patch DVC in this process, unless the shortcuts are switched off."""
    if shortcuts.enabled("dvc"):
        param.read_param_file = _read_from_memory


def parse(fs: Any, path: str) -> Any:
    """The values of a params file, which is parsed again only if its bytes have changed."""
    # By content: an edit while a command runs must be seen, whatever the file's time says.
    content = fs.read_bytes(path)
    if path not in _parsed or _parsed[path][0] != content:
        _parsed[path] = content, load_path(path, fs)
    return _parsed[path][1]


def _read_from_memory(
    fs: Any, path: str, key_paths: list[str] | None = None, flatten: bool = False, **options: Any
) -> Any:
    """Replaces DVC's `read_param_file`.

    It handles the calls that DVC makes for a stage's params, and passes all others on to DVC.
    """
    if options or not key_paths or not flatten:
        return _read_param_file(fs, path, key_paths, flatten, **options)
    tree, values = parse(fs, path), {}
    for key_path in key_paths:
        value = tree
        for key in key_path.split("."):
            if not isinstance(value, dict) or key not in value:
                # It may be a pattern or an index of a list, which DVC understands too.
                return _read_param_file(fs, path, key_paths, flatten)
            value = value[key]
        values[key_path] = deepcopy(value)
    return values
