"""Says whether each stage's result is outdated, and why, without running anything.

It computes the key that the stage would have with the present params, code and footage, called
*today's key*, and compares it with the key of the stage's last run. A stage's inputs are the
outputs of earlier stages, so those are predicted first. Work that is finished will give its earlier
output. New work gets a made-up hash, which matches no finished work.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache
from typing import Protocol

from pipelines.graph.contents import Clips, StoredClip
from pipelines.graph.key import (
    CAPTIONS,
    PRIOR,
    WEIGHTS,
    Key,
    changed_clips,
    changed_settings,
    changed_settings_or_code,
    without_test_clips,
)
from pipelines.graph.kind import Role, Unit
from pipelines.graph.registry import kind_of
from pipelines.graph.run import Run, folder_of
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc import releases
from pipelines.runtime.reuse import clip_sources
from pipelines.runtime.reuse.index import Index
from pipelines.support import layout
from pipelines.support.console.notes import briefly

_NEW = "new"
"""The beginning of each placeholder."""


class Files(Protocol):
    """What `Today` needs to know about a workspace. `workspace.Workspace` provides it."""

    @property
    def locked(self) -> Mapping[str, Run]:
        """The last run of each stage, from dvc.lock."""

    def definition(self, stage: str) -> Run | None:
        """A stage as it is defined today; None if there is no such stage.

        The run has today's params. Its dependencies and outputs have paths, but empty hashes.
        """

    def maker(self, path: str) -> str | None:
        """The name of the stage that computes `path`; None for code, footage and the like."""

    def hash_of(self, path: str) -> str | None:
        """Today's hash of a dependency that no stage computes, such as code or footage.

        Returns None if this machine cannot tell, for example because the footage is elsewhere.
        """

    def source_of(self, stage: str) -> str:
        """Where the footage of a stage `ingest` or `given` is, as params.yaml says it."""

    def list_sources(self, stage: str) -> clip_sources.Listing | None:
        """The clips that a stage `ingest` or `given` would read now; None if they are unknown."""

    def notes(self, key: Key) -> clip_sources.Listing:
        """The clips that a finished run of `ingest` or `given` has read, given the run's key.

        The result is empty if the run has left no note of them, see `clip_sources.note`.
        """


class Today:
    """Predicts what each stage of a workspace would read if it ran now, without running any.

    These attributes are functions of a stage's name, and compute each answer once.

    Attributes:
        run: the stage with the hashes that its dependencies will have; None if it is not defined.
        key: today's key of the stage.
        reason: why the stage's last run is outdated; None if it is current, or there is none.
        may_give_earlier_bytes: whether its output may come out as before, despite a new key.
    """

    def __init__(self, files: Files, index: Index) -> None:
        self.files = files
        self.index = index
        self._keys = index.keys
        self._contents = index.contents
        self.run = cache(self._resolve)
        self.key = cache(self._key)
        self.reason = cache(self._reason)
        self.may_give_earlier_bytes = cache(self._may_give_earlier_bytes)
        self._outputs = cache(self._predict_outputs)
        self._listing = cache(files.list_sources)

    def _resolve(self, stage: str) -> Run | None:
        """A stage with the hashes that its dependencies will have; None if it is not defined."""
        definition = self.files.definition(stage)
        if definition is None:
            return None
        recorded = self.files.locked[stage].deps if stage in self.files.locked else {}
        deps = {path: self._hash(path, recorded.get(path)) for path in definition.deps}
        return replace(definition, deps=deps)

    def _key(self, stage: str) -> Key:
        """Today's key of a stage that is defined."""
        return self._keys.of(self._defined(stage))

    def _defined(self, stage: str) -> Run:
        run = self.run(stage)
        assert run is not None, stage
        return run

    def _hash(self, path: str, recorded: str | None) -> str:
        """The hash that a dependency will have, given the one that dvc.lock has `recorded`."""
        if maker := self.files.maker(path):
            return self._outputs(maker)[path]
        # Footage in a bucket or on another machine counts as it was ingested.
        return self.files.hash_of(path) or recorded or self._contents.plan(f"{_NEW} {path}")

    def _predict_outputs(self, stage: str) -> Mapping[str, str]:
        """The hash that each output of a stage will have, by path."""
        run = self._defined(stage)
        last_run = self.files.locked.get(stage)
        if last_run and run.outs.keys() == last_run.outs.keys() and self._is_unchanged(stage):
            return last_run.outs
        key = self.key(stage)
        if same := next(self.index.with_key(key), None):
            return {path: same.output(folder_of(path)) for path in run.outs}
        outputs = {}
        for path in run.outs:
            # Stages with the same key get the same placeholder, so their followers do too.
            name = f"{_NEW} {folder_of(path)} {key.digest}"
            clips = self._predict_clips(stage, folder_of(path))
            if clips is None:
                outputs[path] = self._contents.plan(name)
            else:
                outputs[path] = self._contents.plan_clips(name, clips)
                if folder_of(path) == layout.HR:
                    listing = self._listing(stage) or {}
                    self._contents.plan_captions(name, listing.get(CAPTIONS, {}))
        return outputs

    def _is_unchanged(self, stage: str) -> bool:
        """Whether today's key of a stage is that of its last run."""
        last_run = self.files.locked[stage]
        if self._defined(stage).has_inputs_of(last_run):
            return True  # as for most stages, and without reading any manifest
        return self._keys.of(last_run).digest == self.key(stage).digest

    def _predict_clips(self, stage: str, folder: str) -> Clips | None:
        """The clips of a stage's output in `folder`; None if it is no store, or that is unknown."""
        key = self.key(stage)
        clips = {}
        if key.unit is Unit.FOOTAGE:
            listing = self._listing(stage)
            if listing is None:
                return None
            store = (
                folder if folder in listing else clip_sources.STORE_OF_FRAMES.get(folder, folder)
            )
            read = listing.get(store, {})
            found = clip_sources.runs_with_clips(self.index, self.files.notes, key, store, read)
            for name, clip in read.items():
                clips[name] = StoredClip(clip.split, f"{_NEW} {clip.digest or key.digest}")
        else:
            source = key.inputs.get(layout.LR, key.inputs.get(layout.HR, ""))
            if key.unit is not Unit.CLIP or isinstance(source, str):
                return None
            found = self.index.with_clips(key, source)
            for name, clip in source.items():
                # Not by the whole key: a new test clip must leave the training clips as they are.
                clips[name] = StoredClip(clip.split, f"{_NEW} {key.of_clip(name).digest}")
        return self._with_finished_clips(clips, found, folder)

    def _with_finished_clips(
        self, clips: dict[str, StoredClip], found: Iterator[tuple[Run, list[str]]], folder: str
    ) -> Clips:
        """Replace the placeholders in `clips` by the clips of the runs that were `found`."""
        missing = set(clips)
        for run, same in found:
            stored = self._contents.clips(run.output(folder))
            if stored is None:
                continue
            for name in missing.intersection(same):
                if name in stored:
                    clips[name] = stored[name]
                else:  # most corpora have no exact flow and no buffers
                    del clips[name]
            missing.difference_update(same)
            if not missing:
                break
        return clips

    def _reason(self, stage: str) -> str | None:
        """Why the last run of a stage is outdated, as part of a sentence.

        Returns None if it is current, and also if the stage has never run.
        """
        if stage not in self.files.locked:
            return None
        run = self.run(stage)
        if run is None:
            return f"params.yaml has no {stage} any more"
        if releases.WRONG in self.files.locked[stage].deps.values():
            return "an earlier release got it wrong"
        if not self._is_unchanged(stage):
            # Its own settings and code come first: that is the reason that a user can act on.
            old = self._keys.of(self.files.locked[stage])
            reason = changed_settings_or_code(old, self.key(stage))
            return reason or self._first_changed_input(stage, old)
        return self._why_its_files_are_outdated(run) if kind_of(stage).role is Role.TESTS else None

    def _why_its_files_are_outdated(self, run: Run) -> str | None:
        """Why the weights or frames in the workspace that belong to a result are outdated.

        After an undone edit, a score has its old key again while the workspace still holds the
        edited weights and frames. Figures and aliases would take those for the score's.
        """
        for path in run.inputs:
            is_shown = folder_of(path) in (WEIGHTS, layout.RESTORED)
            maker = self.files.maker(path) if is_shown else None
            if maker and (reason := self.reason(maker)):
                return reason
        return None

    def _first_changed_input(self, stage: str, old: Key) -> str:
        """Say why an input of a stage differs from that of its last run, whose key is `old`."""
        were, are = _degradations(self.files.locked[stage]), _degradations(self._defined(stage))
        if were and are and were != are:
            return f"its degradations were {briefly(were)} and now are {briefly(are)}"
        for path, role in self._input_roles(stage):
            before, now = old.inputs.get(role, ""), self.key(stage).inputs[role]
            if before == now:
                continue
            if role == "footage":
                return f"the footage in {self.files.source_of(stage)} changed"
            if role == "splits":
                return f"the clips that {path} holds out changed"
            if role == CAPTIONS and (clips := changed_clips(before or {}, now)):
                return f"the captions of its clips changed: {briefly(clips)}"
            for maker in self._makers_of_input(stage, role):
                if reason := self.reason(maker):
                    return reason
            if clips := changed_clips(before, now):
                return f"its clips changed: {briefly(clips)}"
            method = StageName(stage).keys[0]
            if role in (PRIOR, "tool"):
                return f"the {'files' if role == 'tool' else role} of {method} changed"
            return f"{path} changed"
        if self.key(stage).open_settings:
            return "its search has points that are yet to be trained"
        return "its captions were removed" if CAPTIONS in old.inputs else "its inputs changed"

    def _input_roles(self, stage: str) -> Iterator[tuple[str, str]]:
        """Yield the path and the role of each input of a stage."""
        run = self._defined(stage)
        for path in run.inputs:
            for role in self._keys.input(run, path):
                yield path, role

    def _makers_of_input(self, stage: str, role: str) -> list[str]:
        """The stages that compute the inputs with a role. Only priors can be several."""
        paths = [path for path, each in self._input_roles(stage) if each == role]
        return list(filter(None, map(self.files.maker, paths)))

    def _may_give_earlier_bytes(self, stage: str) -> bool:
        """Whether a stage with a new key may still produce the same clips or weights as before.

        That can happen after its code is edited, after a degradation is renamed, with another
        `fps`, with a wider search, or when footage cannot be compared clip by clip. Only running
        the stage then tells whether any byte changes.
        Test clips are ignored, because the question is whether a training can be reused.
        """
        key = self.key(stage)
        if key.unit is Unit.FOOTAGE:
            if stage not in self.files.locked:
                return False
            last_settings = self._keys.without_inputs(self.files.locked[stage]).settings
            has_other_fps = last_settings.get("fps") != key.settings.get("fps")
            return has_other_fps or not self._compares_clip_by_clip(stage)
        uncertain = self.uncertain_inputs(stage)
        for earlier in self.index.of_kind(key.kind):
            old = self._keys.of(earlier)
            same_settings = set(changed_settings(old, key)) <= {"name"}
            may_differ = bool(uncertain) or not old.does_the_same_as(key)
            if same_settings and may_differ and agree_except_in(uncertain, old, key):
                return True
        return False

    def uncertain_inputs(self, stage: str) -> set[str]:
        """The roles of a stage's inputs that will be made again, but may come out as before."""
        roles = set()
        for path, role in self._input_roles(stage):
            makers = self._makers_of_input(stage, role)
            is_new = self._contents.is_planned(self._defined(stage).deps[path])
            if is_new and any(map(self.may_give_earlier_bytes, makers)):
                roles.add(role)
        return roles

    def _compares_clip_by_clip(self, stage: str) -> bool:
        """Whether it is known which clips of a corpus differ from those that were last ingested."""
        old = self._keys.of(self.files.locked[stage])
        listing = self._listing(stage)
        if listing is None or old.code != self.key(stage).code or not self.files.notes(old):
            return False
        for clips in listing.values():
            if any(clip.digest == clip_sources.UNKNOWN for clip in clips.values()):
                return False
        return True


def _degradations(run: Run) -> list[str]:
    """The sorted names of the degradations whose stored LR clips a run reads."""
    return sorted({path.rpartition("/")[2] for path in run.inputs if folder_of(path) == layout.LR})


def agree_except_in(roles: set[str], old: Key, new: Key) -> bool:
    """Whether two keys have the same inputs, ignoring test clips and the inputs in `roles`.

    A role is the name of an entry of `Key.inputs`, such as `data/lr`.
    """
    for role in (old.inputs.keys() | new.inputs.keys()) - roles:
        before, now = old.inputs.get(role, ""), new.inputs.get(role, "")
        if without_test_clips(before) != without_test_clips(now):
            return False
    return True
