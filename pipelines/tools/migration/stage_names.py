"""Converts the stages of releases up to 0.10, which had twins and placeholders.

The stages of baselines and of other tools had names of their own, such as `score_baseline`. The
stages `scratch` and `in_step` wrote placeholders for inputs that a training lacked. The stage
`guide` wrote a small file for each pair, which named a method's priors and its prompt.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from pipelines.clips.store import MANIFEST
from pipelines.graph.contents import Contents
from pipelines.graph.kinds import guidance
from pipelines.graph.kinds.tool import TOOL
from pipelines.graph.run import hashes
from pipelines.graph.stage_name import StageName
from pipelines.params import Params
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lockfile import Entries, Entry
from pipelines.support import layout
from pipelines.support.disk import digests

GONE = re.compile(r"(restore|score|measure|guide)_(baseline|external)|guide|scratch|in_step")
"""The kinds of stages that dvc.yaml no longer has."""

GUIDES = "data/guides"
SCRATCH = f"{layout.TRAINED}/scratch"
_PLACEHOLDER_FILES = (
    f"{GUIDES}/*/*/*.json",
    f"{GUIDES}/*/command.json",
    f"{SCRATCH}/model.json",
    f"{layout.PRIORS}/none/prior.json",
    f"{layout.LR}/*/in_step/placeholder",
)

_EMPTY_GUIDE = b'{\n  "prior": null,\n  "sha256": null\n}\n'
"""The guide of most methods. Its hash identifies it even in a workspace that has pulled nothing."""


def renamed(stage: str) -> str:
    """Today's name of a stage, such as `score@bicubic-vid4-bi_x4` for `score_baseline@…`."""
    return re.sub(r"^(restore|score|measure)_(baseline|external)@", r"\1@", stage)


def former_names(entries: Entries, loaded: Params) -> dict[str, str]:
    """Map today's name of each entry of dvc.lock that stays to the name that it has there.

    A baseline that became an experiment has left entries under both names. The later one is kept.
    """
    names: dict[str, str] = {}
    for name in entries:
        stage = StageName(renamed(name))
        if GONE.fullmatch(stage.kind):
            continue
        method = stage.keys[0]
        suffix = "_baseline" if method in loaded.baselines else ""
        suffix = "_external" if method in loaded.externals else suffix
        if renamed(name) not in names or StageName(name).kind == stage.kind + suffix:
            names[renamed(name)] = name
    return names


def convert(entries: Entries, root: Path, loaded: Params, contents: Contents) -> Entries:
    """Return the entries of dvc.lock under today's names, and without placeholders."""
    stores: dict[str, str] = {}
    for entry in entries.values():
        stores |= hashes(entry, "outs")
    guides = Guides(root, stores, contents)
    converted = {}
    for name, former in former_names(entries, loaded).items():
        entry = entries[former]
        if StageName(former).kind.endswith("_external"):
            converted[name] = _with_checksums_moved(entry)
        elif StageName(name).kind in ("train", "latents", "restore"):
            converted[name] = _without_placeholders(entry, guides)
        else:
            converted[name] = entry
    return converted


def tools(entries: Entries, loaded: Params) -> list[str]:
    """The stages that must hash the other tools anew, because they had a `guide_external`."""
    return [TOOL.stage(name) for name in loaded.externals if f"guide_external@{name}" in entries]


class Guides:
    """Reads the guides of a workspace, from its folder or from DVC's cache.

    Args:
        stores: DVC's hash of each output, by its path.
    """

    def __init__(self, root: Path, stores: Mapping[str, str], contents: Contents) -> None:
        self._root = root
        self._stores = stores
        self._contents = contents
        contents.add(_EMPTY_GUIDE)

    def read(self, path: str, md5: str) -> dict[str, Any] | None:
        """The content of the guide with this hash; None if it is not available."""
        with suppress(OSError):
            self._contents.add((self._root / path).read_bytes())
        content = self._contents.read(md5)
        return None if content is None else dict(json.loads(content))

    def priors(self, guide: Mapping[str, Any]) -> dict[str, str]:
        """DVC's hash of each store that a guide names, in its order.

        A store that has changed since the guide was written gets a hash that no store has.
        """
        paths, sha256s = guide["prior"] or [], guide["sha256"] or []
        if isinstance(paths, str):
            paths, sha256s = [paths], [sha256s]
        hashes = {}
        for path, sha256 in zip(paths, sha256s, strict=True):
            is_same = path in self._stores and self._sha256_of_manifest(path) == sha256
            hashes[path] = self._stores[path] if is_same else digests.md5(sha256.encode())
        return hashes

    def _sha256_of_manifest(self, store: str) -> str | None:
        manifest = self._contents.manifest(self._stores[store])
        if manifest is None and (self._root / store / MANIFEST).is_file():
            manifest = (self._root / store / MANIFEST).read_bytes()
        return None if manifest is None else hashlib.sha256(manifest).hexdigest()


def _with_checksums_moved(entry: Entry) -> Entry:
    deps = []
    for dependency in entry.get("deps", []):
        deps.append(dependency | {"path": dependency["path"].replace(GUIDES, layout.TOOLS, 1)})
    return entry | {"deps": deps}


def _without_placeholders(entry: Entry, guides: Guides) -> Entry:
    """An entry that depends on the priors and the prompt themselves, in place of its guide."""
    deps = []
    converted = dict(entry)
    for path, dependency in lockfile.by_path(entry, "deps").items():
        if path == SCRATCH or Path(path).match(f"{layout.LR}/*/in_step"):
            continue
        if not path.startswith(f"{GUIDES}/"):
            deps.append(dependency)
            continue
        guide = guides.read(path, str(dependency["md5"]))
        if guide is None:  # what the stage read is not known, so it must not count as current
            converted["cmd"] += guidance.options({"priors": ["unknown"]})
            deps.append(dependency)
            continue
        _, corpus, _ = Path(path).relative_to(GUIDES).parts
        priors = guides.priors(guide)
        deps += [lockfile.item(store, md5) for store, md5 in priors.items()]
        texts = []
        if "prompt" in guide:
            texts.append("prompt")
            values = entry["params"]["params.yaml"] | {
                guidance.PROMPT.at(corpus=corpus): guide["prompt"]
            }
            converted["params"] = entry["params"] | {"params.yaml": values}
        if "captions" in guide:
            texts.append("captions")
        names = [Path(store).relative_to(layout.PRIORS).parts[0] for store in priors]
        converted["cmd"] += guidance.options({"priors": names, "text": texts})
    return converted | {"deps": deps}


def remove_placeholders(root: Path) -> None:
    """Delete the files that the placeholder stages wrote, and the folders that this leaves empty."""
    for pattern in _PLACEHOLDER_FILES:
        for file in root.glob(pattern):
            file.unlink()
            with suppress(OSError):  # it stops at the first folder that has other files
                for folder in file.relative_to(root).parents[:-2]:
                    (root / folder).rmdir()
