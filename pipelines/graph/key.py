"""The key of a unit of work: its kind, its effective settings, its code and what it reads.

`Keys.of` gives the key of a whole run. `Key.of_clip` and `Key.of_metric` narrow it to the smaller
units that stages reuse, and `run_key` derives from it the identifier of one stage's run.

The model is Snakemake's cache between workflows (snakemake.readthedocs.io, "Between workflow
caching"), but an input counts by its content and not by its own key. That matters when work is
repeated and gives other bytes, as a forced training on a GPU does: all that reads those weights then
gets a new key.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from pipelines.degradations.steps.codec import Codec
from pipelines.graph import settings
from pipelines.graph.contents import Clips, Content, Contents, StoredClip, combined
from pipelines.graph.kind import Input, Read, Splits, StageKind, Unit
from pipelines.graph.registry import kind_of, kind_of_module, kind_of_run
from pipelines.graph.run import OWN_METRIC, Run, folder_of, is_fingerprint
from pipelines.params.degradations import step_classes
from pipelines.params.overlaps import qualified
from pipelines.support import layout
from pipelines.support.console.notes import briefly
from pipelines.support.disk import digests
from pipelines.training import search

PRIOR, WEIGHTS, NETWORK = "prior", layout.TRAINED, "network"
"""The names of inputs in a key. Stores are named by their folder, such as `data/hr`."""

CAPTIONS = "captions"
"""The name of an input that a key has only if its network reads the caption of one of its clips."""

UNDECIDED = "training.undecided"
"""A setting that a key has only while the winner of its search is unknown. It has the `names` of
the searched settings, and the hashes of the `points`, so that it fits no other search."""

_UNREAD = "?"
"""The only entry of a fingerprint that is not available. Its value is the fingerprint's MD5."""


@dataclass(frozen=True)
class Key:
    """All that the result of a unit of work depends on.

    Two runs with the same key are interchangeable, so the result of one is reused for the other.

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

    @property
    def unit(self) -> Unit:
        """The smallest piece of this work that is reused on its own."""
        return kind_of_module(self.kind).unit

    @cached_property
    def digest(self) -> str:
        """A hash of the whole key. Unlike `==`, it also depends on the order of clips."""
        inputs = {role: _in_order(content) for role, content in self.inputs.items()}
        parts = [self.kind, self.settings, self.code, inputs]
        return digests.of_text(json.dumps(parts, sort_keys=True, default=str))

    def of_clip(self, clip: str) -> Key:
        """The key of one clip of the output.

        A clip depends only on the clips of the same name in the input stores. So each store in
        `inputs` is replaced by the digest of that clip, or by "" if the store lacks it.
        """
        inputs: dict[str, Content] = {}
        for role, content in self.inputs.items():
            if isinstance(content, str):
                inputs[role] = content
            elif role != CAPTIONS or clip in content:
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
            owner = file.partition(" ")[0]
            if not file.startswith(OWN_METRIC) or owner == OWN_METRIC + metric:
                own_code[file] = digest
        return replace(self, settings=own_settings, code={**self.code, "stages": own_code})

    @property
    def open_settings(self) -> list[str]:
        """The names of the settings that a search has yet to choose, such as `training.rate`."""
        return list(self.settings[UNDECIDED]["names"]) if UNDECIDED in self.settings else []

    def does_the_same_as(self, other: Key) -> bool:
        """Whether two keys differ at most in their inputs."""
        return (self.kind, self.settings, self.code) == (other.kind, other.settings, other.code)


class Keys:
    """Computes the keys of runs. A key depends only on the run and on the contents of its inputs.

    Args:
        contents: reads the files behind the hashes of a run's dependencies.
        option_defaults: looks up a network's default options, so that writing one out changes no
            key.
        significant: picks the entries of a fingerprint that count; see `observed.significant`.
        left_out: finds the clips that an unfinished training leaves out, because they repeat test
            or validation clips. A finished one has them in its record.
    """

    def __init__(
        self,
        contents: Contents,
        option_defaults: settings.OptionDefaults,
        significant: Callable[[Mapping[str, str]], dict[str, str]] = dict,
        left_out: Callable[[Run], Collection[str]] = lambda run: (),
    ) -> None:
        self._left_out = left_out
        self._significant = significant
        self.contents = contents
        self._option_defaults = option_defaults

    def of(self, run: Run) -> Key:
        """The key of a whole run."""
        key, inputs = self.without_inputs(run), self._inputs(run)
        if key.unit is Unit.TRAINING:
            network = run.output(WEIGHTS)
            left_out = self.contents.left_out(network) if network else self._left_out(run)
            inputs = _without_clips(inputs, left_out)
            if not _reads_fps(key):
                inputs = {role: _without_fps(content) for role, content in inputs.items()}
        return replace(key, inputs=inputs)

    def without_inputs(self, run: Run) -> Key:
        """Like `of`, but leaves the key's `inputs` empty.

        This is faster, because no store's manifest is read. Use it to compare settings and code.
        """
        code = self._code(run)
        inherited = _take_inherited_settings(code)
        chosen = self._chosen(run)
        effective = settings.effective(run, inherited, self._option_defaults, chosen)
        if run.points and chosen is None:
            names = {f"training.{key}" for values in run.points.values() for key in values}
            hashes = sorted(run.deps.get(path, "") for path in run.points)
            effective[UNDECIDED] = {"names": sorted(names), "points": hashes}
        # A folder of `code` is empty if it held only inherited settings, and must not count then.
        return Key(
            run.kind, effective, {folder: code[folder] for folder in code if code[folder]}, {}
        )

    def _chosen(self, run: Run) -> Mapping[str, Any] | None:
        """The values of the best point of a run's search; None without one, or if it is unknown."""
        points = []
        for path, values in run.points.items():
            record = self.contents.record(run.deps.get(path, ""))
            if record is None:
                return None
            points.append(search.point_of(values, record))
        best = search.winner(points)
        return best["values"] if best else None

    def _code(self, run: Run) -> dict[str, dict[str, str]]:
        code: dict[str, dict[str, str]] = {}
        for path, md5 in run.deps.items():
            if is_fingerprint(Path(path)):
                entries = self.contents.fingerprint(md5)
                if entries is None:
                    entries = {_UNREAD: md5}
                if entries:  # most recipes and profiles have no code of their own
                    code.setdefault(Path(path).parent.name, {}).update(self._significant(entries))
        return code

    def _inputs(self, run: Run) -> dict[str, Content]:
        inputs: dict[str, Content] = {}
        for path in run.inputs:
            inputs |= self.input(run, path)
        return inputs

    def input(self, run: Run, path: str) -> dict[str, Content]:
        """The entries of `Key.inputs` for the run's dependency at `path`.

        Each maps a role, such as `data/hr` or `prior`, to the content that the run reads. Most
        dependencies give one entry. All priors of a run give the same one.
        """
        md5 = run.deps[path]
        declared = kind_of_run(run).input_at(path, run)
        role = declared.role or folder_of(path)
        if declared.read in (Read.REPEATS, Read.SCORE):
            return {}
        if declared.read is Read.CLIPS:
            alike = self._stores_like(run, declared)
            clips = _of_all({each: self._store(run, role, run.deps[each]) for each in alike})
            if role == layout.HR and "captions" in run.listed("text"):
                texts = {each: self.contents.captions(run.deps[each]) for each in alike}
                if captions := _read_by(run, _of_all(texts)):
                    return {role: clips, CAPTIONS: captions}
            return {role: clips}
        if declared.read is Read.PRIORS:
            return {PRIOR: self._priors(run)}
        if declared.read is Read.NETWORK:
            return {role: self.contents.weights(md5), NETWORK: self._behaviour(md5)}
        if declared.read is Read.WEIGHTS:
            return {role: self.contents.weights(md5)}
        return {declared.role or path: md5}

    def _priors(self, run: Run) -> Content:
        """The clips that a run reads of its priors, as one content."""
        stores: dict[str, Content] = {}
        for name in run.listed("priors"):
            for path, md5 in sorted(run.deps.items()):
                if path.startswith(f"{layout.PRIORS}/{name}/"):
                    clips = self.contents.clips(md5)
                    stores[path] = md5 if clips is None else clips
        return _read_by(run, _of_all(stores))

    def _stores_like(self, run: Run, declared: Input) -> list[str]:
        """The sorted paths of a run's inputs that fit one declaration. Only a mix has several."""
        kind = kind_of_run(run)
        return [path for path in sorted(run.inputs) if kind.input_at(path, run) == declared]

    def _store(self, run: Run, role: str, md5: str) -> Content:
        """The clips that a run reads of the store with the hash `md5`; that hash if unknown."""
        clips = self.contents.clips(md5)
        # With `keep_frames: false`, a store has no clips, and only its hash tells what `score`
        # will restore.
        if clips is None or (not clips and role == layout.RESTORED):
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


def run_key(stage: str, run: Run, kind: StageKind | None = None) -> str:
    """The 16 hexadecimal digits that name a stage's work folder and its run in MLflow.

    They are a hash of the key of the work, which is made stricter in two ways:

    - The names of the stage and of its inputs count, because the outputs record them.
    - Code and inputs count by DVC's hashes, and not by their contents. So dvc.lock alone gives the
      run key, also in a clone that has pulled nothing.

    No declaration says what counts for a stage that a user has added, so all its params do.

    Args:
        stage: the name of the stage, such as `train@tiny`.
        kind: its declaration, if its name does not say it.
    """
    kind = kind or kind_of(stage)
    if run.kind in (kind.module, kind.tool_module):
        effective = settings.effective(run, inherited={}, option_defaults=lambda *network: {})
        names = settings.naming(run)
    else:
        effective, names = dict(run.params), {}
    work = Key(run.kind, effective, code={}, inputs=run.deps)
    parts = [stage, names, run.option("split"), work.digest]
    return digests.of_text(json.dumps(parts, sort_keys=True, default=str))[:16]


def _take_inherited_settings(code: dict[str, dict[str, str]]) -> dict[str, Any]:
    """Remove the settings from a run's `code`, and return them as keys of a profile.

    DVC tracks a profile only as it is written. So the keys that it inherits from another profile
    are written into its fingerprints, beside the digests of its code.
    """
    inherited: dict[str, Any] = {}
    if text := code.get("networks", {}).pop(settings.METHODS, None):
        inherited |= json.loads(text)
    if text := code.get("profiles", {}).pop(settings.INHERITED_TRAINING, None):
        inherited["training"] = json.loads(text)
    return inherited


def _of_all(stores: Mapping[str, Content]) -> Content:
    """The clips of some stores as one content, given the content of each by its path.

    The stores of one corpus are `combined`. Clips of several corpora get their `qualified` names.
    """
    if len(stores) == 1:
        return next(iter(stores.values()))
    by_corpus: dict[str, list[Content]] = {}
    for path, content in stores.items():
        is_hr = folder_of(path) == layout.HR  # all other paths end with the degradation
        by_corpus.setdefault(path.split("/")[-1 if is_hr else -2], []).append(content)
    clips: dict[str, StoredClip] = {}
    for corpus, contents in by_corpus.items():
        content = combined(contents)
        if isinstance(content, str):
            return combined(list(stores.values()))
        clips |= {qualified(corpus, name, by_corpus): clip for name, clip in content.items()}
    return clips


def _read_by(run: Run, content: Content) -> Content:
    """Those of a store's clips that a run reads."""
    if isinstance(content, str):
        return content
    splits = kind_of_run(run).splits
    if splits is Splits.TRAINING:
        return without_test_clips(content)
    split = settings.tested_split(run)
    clips = {}
    for name, clip in content.items():
        if split in (None, clip.split):
            clips[name] = clip
            if splits is Splits.FIRST:
                break
    return clips


def without_test_clips(content: Content) -> Content:
    """The training and validation clips of a store. Any other content stays as it is."""
    if isinstance(content, str):
        return content
    return {name: clip for name, clip in content.items() if clip.split != "test"}


def _without_clips(inputs: Mapping[str, Content], names: Collection[str]) -> dict[str, Content]:
    """The inputs of a training that leaves out some clips."""
    remaining = dict(inputs)
    for role, content in inputs.items() if names else ():
        if not isinstance(content, str):
            remaining[role] = {name: clip for name, clip in content.items() if name not in names}
        elif role == layout.HR:  # its clips are unknown
            remaining[role] = f"{content} without {sorted(names)}"
    return remaining


def _reads_fps(training: Key) -> bool:
    """Whether the frame rate of a training's clips can change a sample, given the training's key.

    Only a codec in the recipe's own `degradation` reads it. Stored LR clips count by their frames.
    """
    steps = json.dumps(training.settings.get("training.degradation", []), default=str)
    codecs = [op for op, step in step_classes().items() if issubclass(step, Codec)]
    return any(f'"op": "{op}"' in steps for op in codecs)  # also inside a `choice`


def _without_fps(content: Content) -> Content:
    if isinstance(content, str):
        return content
    clips = {}
    for name, clip in content.items():
        clips[name] = StoredClip(clip.split, clip.without_fps or clip.digest)
    return clips


def _in_order(content: Content) -> object:
    return content if isinstance(content, str) else list(content.items())


def changed_settings_or_code(old: Key, new: Key) -> str | None:
    """Say how the settings or code of the key `new` differ from `old`; None if they do not.

    The text is part of a sentence, such as "training.rate was 0.001 and now is 0.002". Of several
    changed settings, it names only the first in alphabetical order.
    """
    unread = [folder for folder, files in old.code.items() if _UNREAD in files]
    for folder in unread:
        # Without the old fingerprint, inherited settings are not known either.
        if folder in ("networks", "profiles") and old.code[folder] != new.code.get(folder):
            return "the code or the recipe of its network changed"
    for name in changed_settings(old, new):
        before = repr(old.settings[name]) if name in old.settings else "unset"
        now = repr(new.settings[name]) if name in new.settings else "unset"
        return f"{name} was {before} and now is {now}"
    files = []
    for folder in _changed_names(old.code, new.code):
        if folder in unread:
            return f"the code of {old.kind} changed"
        files += _changed_names(old.code.get(folder, {}), new.code.get(folder, {}))
    return f"{briefly(sorted(set(files)))} changed" if files else None


def changed_settings(old: Key, new: Key) -> list[str]:
    """The sorted names of the settings that differ, except those that a search has yet to choose."""
    unknown = tuple(f"{name}." for name in (UNDECIDED, *old.open_settings, *new.open_settings))
    changed = _changed_names(old.settings, new.settings)
    return [name for name in changed if not f"{name}.".startswith(unknown)]


def changed_clips(old: Content, new: Content) -> list[str]:
    """The names of the clips that were added, removed or changed; empty if either is no store."""
    if isinstance(old, str) or isinstance(new, str):
        return []
    return _changed_names(old, new)


def _changed_names(old: Mapping[str, Any] | Clips, new: Mapping[str, Any] | Clips) -> list[str]:
    """The sorted names that only one of two mappings has, or that have different values."""
    absent = object()
    return [name for name in sorted({*old, *new}) if old.get(name, absent) != new.get(name, absent)]
