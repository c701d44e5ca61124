"""The key of a unit of work: its kind, its effective settings, its code and what it reads.

`Keys.of` gives the key of a whole run. `Key.of_clip` and `Key.of_metric` narrow it to the smaller
units that stages reuse. The model is Snakemake's cache between workflows
(snakemake.readthedocs.io, "Between workflow caching"), but an input counts by its content and not
by its own key. That matters when work is repeated and gives other bytes, as a forced training on a
GPU does: all that reads those weights then gets a new key.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.reuse import settings
from pipelines.runtime.reuse.contents import Clips, Content, Contents
from pipelines.runtime.reuse.run import Run, folder_of
from pipelines.support.console.notes import briefly
from pipelines.support.disk import digests

TRAININGS = ("train", "start")
"""The kinds of runs that may train a network. `start` makes an initial checkpoint of a part."""

INGESTS = ("ingest", "given")
"""The kinds of runs that read a corpus's footage."""

PRIOR, PROMPT, WEIGHTS, NETWORK = "prior", "prompt", "data/trained", "network"
"""The names of inputs in a key. Stores are named by their folder, such as `data/hr`."""

_STORES = ("data/hr", "data/lr", "data/restored", "data/truth")
_RUN_NETWORKS = ("restore", "measure", "latents")
_UNREAD = "?"
"""The only entry of a fingerprint that is not available. Its value is the fingerprint's MD5."""


@dataclass(frozen=True)
class Key:
    """All that the result of a unit of work depends on. One run of a key stands for all.

    Attributes:
        kind: the module of the stage, see `Run.kind`.
        settings: the effective settings.
        code: the digest of each source or data file, by the folder of its fingerprint and its name.
        inputs: what it reads, by the input's role.
    """

    kind: str
    settings: Mapping[str, Any]
    code: Mapping[str, Mapping[str, str]]
    inputs: Mapping[str, Content]

    @cached_property
    def digest(self) -> str:
        """A hash of the whole key. Unlike `==`, it also depends on the order of clips."""
        inputs = {role: _in_order(content) for role, content in self.inputs.items()}
        parts = [self.kind, self.settings, self.code, inputs]
        return digests.of_text(json.dumps(parts, sort_keys=True, default=str))

    def of_clip(self, clip: str) -> Key:
        """The key of one clip of the output, which reads only the clips of the same name."""
        inputs: dict[str, Content] = {}
        for role, content in self.inputs.items():
            if isinstance(content, str):
                inputs[role] = content
            else:
                inputs[role] = content[clip].digest if clip in content else ""
        return replace(self, inputs=inputs)

    def of_metric(self, metric: str) -> Key:
        """The key of one metric of a score, without the settings and code of the other metrics."""
        own_settings = {
            "metric": metric,
            "protocols": self.settings.get("protocols"),
            "sparse": self.settings.get(f"sparse.{metric}"),
        }
        own_code = {}
        for file, digest in self.code["stages"].items():
            if not file.startswith(fingerprints.METRIC) or file == fingerprints.METRIC + metric:
                own_code[file] = digest
        return replace(self, settings=own_settings, code={**self.code, "stages": own_code})

    def does_the_same_as(self, other: Key) -> bool:
        """Whether two keys differ at most in their inputs."""
        return (self.kind, self.settings, self.code) == (other.kind, other.settings, other.code)


class Keys:
    """Gives runs their keys. It is a pure function of a run and of the contents of its inputs."""

    def __init__(self, contents: Contents, option_defaults: settings.OptionDefaults) -> None:
        self.contents = contents
        self._option_defaults = option_defaults

    def of(self, run: Run) -> Key:
        """The key of a whole run."""
        return replace(self.without_inputs(run), inputs=self._inputs(run))

    def without_inputs(self, run: Run) -> Key:
        """The key of a run with empty `inputs`. That saves reading the manifests of stores."""
        code = self._code(run)
        inherited = _take_inherited_settings(code)
        effective = settings.effective(run, inherited, self._option_defaults)
        return Key(
            run.kind, effective, {folder: code[folder] for folder in code if code[folder]}, {}
        )

    def _code(self, run: Run) -> dict[str, dict[str, str]]:
        code: dict[str, dict[str, str]] = {}
        for path, md5 in run.deps.items():
            if fingerprints.is_fingerprint(Path(path)):
                entries = self.contents.fingerprint(md5)
                if entries is None:
                    entries = {_UNREAD: md5}
                if entries:  # most recipes and profiles have no code of their own
                    code.setdefault(Path(path).parent.name, {}).update(entries)
        return code

    def _inputs(self, run: Run) -> dict[str, Content]:
        inputs: dict[str, Content] = {}
        for path in run.inputs:
            inputs |= self.input(run, path)
        return inputs

    def input(self, run: Run, path: str) -> dict[str, Content]:
        """What a run reads of its dependency at `path`, by role. Most dependencies have one role."""
        md5 = run.deps[path]
        role = folder_of(path)
        if run.kind in INGESTS:
            return {"splits" if role == "splits" else "footage": md5}
        if role in _STORES:
            return {role: self._store(run, role, md5)}
        if role == "data/guides" and not run.kind.startswith("externals."):
            guide = self.contents.read_guide(md5)
            if guide is None:
                return {PRIOR: md5, PROMPT: md5}
            return {PRIOR: _read_by(run, guide.prior), PROMPT: guide.prompt}
        if role == "data/guides":
            return {"tool": md5}
        if role == WEIGHTS and run.kind in _RUN_NETWORKS:
            return {WEIGHTS: self.contents.weights(md5), NETWORK: self._behaviour(md5)}
        if role == WEIGHTS and run.kind == "train":
            return {WEIGHTS: self.contents.weights(md5)}
        if role == WEIGHTS and run.kind == "join":
            # Which part comes first is said only by the names in the entry.
            (join,) = run.params["params.yaml"].values()
            place = "first" if path == f"{WEIGHTS}/{join['first']}" else "second"
            return {place: self.contents.weights(md5)}
        return {path: md5}

    def _store(self, run: Run, role: str, md5: str) -> Content:
        clips = self.contents.clips(md5)
        # With `keep_frames: false`, a store has no clips, and only its hash tells what `score`
        # will restore.
        if clips is None or (not clips and role == "data/restored"):
            return md5
        return _read_by(run, clips)

    def _behaviour(self, network: str) -> str:
        """A digest of what restoring depends on beside a network's weights.

        That is its code, and its settings outside the training, such as test-time adaptation.
        """
        maker = self.contents.maker(network)
        if maker is None:
            return network
        key = self.without_inputs(maker)
        code = [key.code.get("networks"), key.code.get("profiles")]
        used = {}
        for name, value in key.settings.items():
            if not name.startswith("training."):
                used[name] = value
        return digests.of_text(json.dumps([code, used], sort_keys=True, default=str))


def _take_inherited_settings(code: dict[str, dict[str, str]]) -> dict[str, Any]:
    """Remove the settings from a run's `code`, and return them as keys of a profile.

    DVC tracks a profile only as it is written. So the keys that it inherits from another profile
    are written into its fingerprints, beside the digests of its code.
    """
    inherited: dict[str, Any] = {}
    if text := code.get("networks", {}).pop(settings.METHODS, None):
        inherited |= json.loads(text)
    # Release 0.8 wrote a digest of the recipe instead, which stays a part of the code.
    if code.get("profiles", {}).get(settings.METHODS, "").startswith("{"):
        inherited["training"] = json.loads(code["profiles"].pop(settings.METHODS))
    return inherited


def _read_by(run: Run, content: Content) -> Content:
    """Those of a store's clips that a run reads."""
    if isinstance(content, str):
        return content
    if run.kind in (*TRAININGS, "latents"):
        # A training without validation clips draws its curves on test clips, but never selects
        # weights by them.
        return without_test_clips(content)
    split = settings.tested_split(run)
    clips = {}
    for name, clip in content.items():
        if split in (None, clip.split):
            clips[name] = clip
            if run.kind.endswith("measure"):  # it takes only the first clip
                break
    return clips


def without_test_clips(content: Content) -> Content:
    """The training and validation clips of a store. Any other content stays as it is."""
    if isinstance(content, str):
        return content
    return {name: clip for name, clip in content.items() if clip.split != "test"}


def _in_order(content: Content) -> object:
    return content if isinstance(content, str) else list(content.items())


def changed_settings_or_code(old: Key, new: Key) -> str | None:
    """Say how a key's settings or code differ from an earlier one's, as part of a sentence."""
    unread = [folder for folder, files in old.code.items() if _UNREAD in files]
    for folder in unread:
        # Without the old fingerprint, inherited settings are not known either.
        if folder in ("networks", "profiles") and old.code[folder] != new.code.get(folder):
            return "the code or the recipe of its network changed"
    for name in _changed_names(old.settings, new.settings):
        before = repr(old.settings[name]) if name in old.settings else "unset"
        now = repr(new.settings[name]) if name in new.settings else "unset"
        return f"{name} was {before} and now is {now}"
    files = []
    for folder in _changed_names(old.code, new.code):
        if folder in unread:
            return f"the code of {old.kind} changed"
        files += _changed_names(old.code.get(folder, {}), new.code.get(folder, {}))
    return f"{briefly(sorted(set(files)))} changed" if files else None


def changed_clips(old: Content, new: Content) -> list[str]:
    """The names of the clips that were added, removed or changed; empty if either is no store."""
    if isinstance(old, str) or isinstance(new, str):
        return []
    return _changed_names(old, new)


def _changed_names(old: Mapping[str, Any] | Clips, new: Mapping[str, Any] | Clips) -> list[str]:
    """The sorted names that only one of two mappings has, or that have different values."""
    absent = object()
    return [name for name in sorted({*old, *new}) if old.get(name, absent) != new.get(name, absent)]
