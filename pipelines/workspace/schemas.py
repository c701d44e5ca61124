"""JSON schemas of a workspace's YAML files, with which editors complete and check their keys."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from pipelines import params
from pipelines.params import inheritance

FOLDER = Path(".schemas")
_DIALECT = "https://json-schema.org/draft/2020-12/schema"


def files() -> dict[Path, str]:
    """The text of each schema, and of the settings that show them to VS Code, by relative path."""
    schemas = _schemas()
    trees = {_path(file): {"$schema": _DIALECT, **schema} for file, schema in schemas.items()}
    # Unlike a comment in the YAML file, these settings outlast a file that is replaced.
    trees[Path(".vscode/settings.json")] = {
        "yaml.schemas": {f"./{_path(file).as_posix()}": f"/{file.as_posix()}" for file in schemas}
    }
    return {path: json.dumps(tree, indent=1) + "\n" for path, tree in trees.items()}


def linked(file: Path, text: str) -> str:
    """Begin the text of a workspace's file with the comment that names its schema, if it has one."""
    if file not in (Path("params.yaml"), inheritance.DEFAULTS, *params.FILES.values()):
        return text
    schema = "../" * (len(file.parts) - 1) + _path(file).as_posix()
    return f"# yaml-language-server: $schema={schema}\n{text}"


def _path(file: Path) -> Path:
    return FOLDER / f"{file.stem}.schema.json"


def _schemas() -> dict[Path, dict[str, Any]]:
    """Divide the schema of `Params` among its files, and allow what is resolved before validation."""
    whole = params.Params.model_json_schema()
    definitions = whole["$defs"]
    training = definitions["Training"]
    training |= {
        "if": {"required": [inheritance.KEY]},
        "else": {"required": training.pop("required")},
    }
    claim = definitions["Claim"]["properties"]
    for key in "with", "without", "subject":  # one name stands for a list of it
        claim[key] = {"anyOf": [claim[key], claim[key]["items"]]}
    whole["properties"]["version"] = {"type": "integer", "minimum": 2, "maximum": params.VERSION}
    whole["required"] = [key for key in whole["required"] if key not in (*params.FILES, "tests")]
    whole |= {"if": {"required": ["comparisons"]}, "else": {"required": ["tests"]}}
    # A name stands for a whole entry: that of a preset, or of a method to compare.
    name, preset = {"type": "string"}, {"type": "object", "required": ["preset"]}
    priors = whole["properties"]["priors"]
    priors["additionalProperties"] = {"anyOf": [priors["additionalProperties"], name, preset]}
    methods = definitions["Comparison"]["properties"]["methods"]
    methods["items"] = {"anyOf": [methods["items"], name]}
    recipes = {
        file: whole["properties"].pop(key) | {"$defs": definitions}
        for key, file in params.FILES.items()
    }
    defaults = inheritance.Defaults.model_json_schema()
    return {Path("params.yaml"): whole, inheritance.DEFAULTS: defaults, **recipes}
