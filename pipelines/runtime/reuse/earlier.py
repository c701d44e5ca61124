"""Gives a running stage the clips, weights and scores that it need not compute again.

DVC runs a stage whenever any of its inputs differs, even if the user has only renamed an entry or
added one clip. The stage then takes from DVC's cache all work whose key is unchanged.
`dvc repro --force` reuses nothing, and its results replace the earlier ones in every later reuse.
"""

from __future__ import annotations

import json
import logging
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from pipelines import params
from pipelines.clips.storage.spans import Span
from pipelines.clips.store import MANIFEST, Store
from pipelines.graph.key import Key
from pipelines.graph.run import Run, folder_of
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc.footage_watch import FootageWatch
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.ray import devices_used
from pipelines.runtime.reuse import clip_sources
from pipelines.runtime.reuse.workspace import FinishedWork
from pipelines.support import layout, settings
from pipelines.support.console import status
from pipelines.training.saved_network import RECORD, WEIGHTS, Record

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Training:
    """A finished training: the file of its weights in DVC's cache, and its record."""

    weights: Path
    record: Record


def find_training(stage: Stage) -> Training | None:
    """Find a finished training with a stage's recipe, seed, initial weights, code and clips.

    It may come from the DVC remote.

    Raises:
        VSRError: the remote may have such a training, and fails.
    """
    work, key = _open(stage, pull=True)
    work.keep_descriptions()
    for (run,) in _usable(work, zip(work.index.with_key(key))):
        files = work.contents.files(run.output(layout.TRAINED))
        if {RECORD, WEIGHTS} <= files.keys() and work.cache.fetch([files[RECORD], files[WEIGHTS]]):
            record = json.loads(work.cache.path(files[RECORD]).read_bytes())
            return Training(work.cache.path(files[WEIGHTS]), record)
    return None


def find_clips(stage: Stage, clips: Collection[str]) -> dict[str, Span]:
    """Find those of the `clips` that an earlier run made from the same inputs.

    This suits a stage with one store as its output, whose clips depend only on the clips of the
    same name in its inputs. A log line tells the user how many clips are reused.

    Returns:
        The place of each reusable clip in DVC's cache, by the clip's name.
    """
    work, key = _open(stage)
    reused: dict[str, Span] = {}
    for run, same in _usable(work, work.index.with_clips(key, clips)):
        reused |= _locate(stage, work, run.output(), set(same) - reused.keys())
        if len(reused) == len(clips):
            break
    _announce(len(reused), len(clips))
    return reused


def find_scores(
    stage: Stage, clips: Collection[str], metrics: Collection[str]
) -> Iterator[tuple[Path, list[str], list[str]]]:
    """Yield the earlier results from which a `score` stage can copy values, the newest first.

    Each item is `(folder, same_clips, same_metrics)`. `folder` has the result's files, and exists
    only until the next item is requested. `same_clips` are those of the `clips` that it scored on
    the same frames. `same_metrics` are those of the `metrics` that it computed with the same
    settings and code.
    """
    work, key = _open(stage)
    for run, same_clips, same_metrics in _usable(work, work.index.with_scores(key, clips, metrics)):
        if work.cache.fetch_output(run.output()):
            with _link_output(work, run.output()) as folder:
                yield folder, same_clips, same_metrics


def key_of(stage: Stage) -> Key:
    """The key of a running stage."""
    return _open(stage)[1]


def supersede_if_forced(stage: Stage) -> None:
    """Under `dvc repro --force`, supersede the earlier runs with this stage's code and inputs.

    Otherwise DVC could bring back an earlier result in place of the forced one, after an edit is
    made and undone. This is for stages that call none of the `find_*` functions, such as `measure`.
    Those functions supersede the runs that they find.
    """
    if settings.FORCED.get():
        work, key = _open(stage)
        runs = work.index.with_code_of(key)
        work.supersede([run for run in runs if work.keys.of(run).inputs == key.inputs])


class Ingested:
    """Finds the clips that a stage `ingest` or `given` can copy from its earlier runs.

    Call `find` before the clips are stored, and `confirm` afterwards.

    Args:
        stage: the running stage.
        identify: returns the clips that the stage has to store, with the digests of their source
            files. It is called now and again by `confirm`, to notice edits in between.
    """

    def __init__(self, stage: Stage, identify: Callable[[], clip_sources.Listing]) -> None:
        self._stage = stage
        self._identify = identify
        loaded = params.load(stage.root / "params.yaml")
        self._footage = FootageWatch(stage.root, loaded, StageName(stage.name).key)
        self._footage.discard_other_work(stage.work)
        self._listing = identify()
        self._work, self._key = _open(stage)

    def find(self, stores: Mapping[str, Path]) -> dict[str, dict[str, Span]]:
        """Find the unchanged clips, for the argument `reused` of `store_builder.build`.

        Args:
            stores: the stage's outputs by their short names. The first has the frames of all
                clips. Another may have the flow or buffers of some.
        """
        root, work = self._stage.root, self._work
        folders = {
            name: folder_of(path.relative_to(root).as_posix()) for name, path in stores.items()
        }
        frames = next(iter(stores))
        clips = self._listing[folders[frames]]
        reused: dict[str, dict[str, Span]] = {name: {} for name in stores}
        found = clip_sources.runs_with_clips(
            work.index, lambda key: clip_sources.noted(root, key), self._key, folders[frames], clips
        )
        for run, same in _usable(work, found) if clips else ():
            noted = clip_sources.noted(root, work.keys.of(run))
            whole = {
                clip for clip in same if clip_sources.has_same_side(noted, self._listing, clip)
            }
            whole -= reused[frames].keys()
            spans = {}
            for name, folder in folders.items():
                stored = work.contents.clips(run.output(folder))
                if stored is None:
                    whole.clear()
                    break
                spans[name] = _locate(self._stage, work, run.output(folder), whole)
                whole -= stored.keys() - spans[name].keys()  # a clip needs all of its stores
            for name, located in spans.items():
                reused[name] |= {clip: located[clip] for clip in whole if clip in located}
            if len(reused[frames]) == len(clips):
                break
        _announce(len(reused[frames]), len(clips))
        return reused

    def confirm(self) -> None:
        """Note the sources of the stored clips for later runs. Call it once they are stored.

        Raises:
            VSRError: the footage has changed meanwhile.
        """
        self._footage.verify()
        before, after = self._listing, self._identify()
        unedited = {}
        for store, clips in before.items():
            # A clip that was edited while the stage ran may have been stored in either state.
            unedited[store] = {
                name: clip for name, clip in clips.items() if after[store][name] == clip
            }
        clip_sources.note(self._stage.root, self._key, unedited)


def _open(stage: Stage, pull: bool = False) -> tuple[FinishedWork, Key]:
    """The finished work of a stage's workspace, and the stage's key."""
    work = FinishedWork(stage.root, pull=pull)
    for path in stage.hashes:
        # Under `dvc repro --single-item`, DVC's cache may lack today's fingerprints.
        if path.startswith(f"{layout.CODE}/"):
            work.contents.add((stage.root / path).read_bytes())
    outs = {path.relative_to(stage.root).as_posix(): "" for path in stage.outs}
    return work, work.keys.of(Run(stage.command, stage.params, stage.hashes, outs))


def _usable[Found: (tuple[Run], tuple[Run, list[str]], tuple[Run, list[str], list[str]])](
    work: FinishedWork, found: Iterable[Found]
) -> Iterable[Found]:
    """Return the `found` runs if the stage may reuse them, else nothing.

    Each item is a finished run, followed by what it has in common with the running stage.

    A trial reuses nothing, because it times the work. Nor does a forced stage, which also
    supersedes the `found` runs.
    """
    if settings.FORCED.get():
        work.supersede([each[0] for each in found])
        return ()
    return () if settings.TRIAL.get() else found


def _announce(reused: int, clips: int) -> None:
    if reused:
        line = f"reused {reused} of {clips} clips from earlier runs"
        log.info(status.attach(line, status.Status(reused=True)))


def _locate(
    stage: Stage, work: FinishedWork, store: str, clips: Collection[str]
) -> dict[str, Span]:
    """Find the place of these `clips` in DVC's cache, given the DVC hash of their `store`.

    Clips in a missing or damaged shard are left out. The device that made the store is noted in the
    stage's work folder, as if the stage had used it.
    """
    md5s = work.contents.files(store)
    # The store's clips may be known although `dvc gc` has deleted it, see `keep_descriptions`.
    if not clips or not work.cache.check(md5s[MANIFEST]):
        return {}
    with _link_output(work, store) as links:
        opened = Store(links)
    rows = [clip for clip in opened.clips.values() if clip.name in clips]
    shards = {}
    for file in {clip.file for clip in rows}:
        if work.cache.check(md5s[file]):
            shards[file] = work.cache.path(md5s[file])
    if shards and (devices := opened.about.get("device")):
        for device in devices.split("+"):
            devices_used.note(stage.work, device)
    return {clip.name: Span(clip, shards[clip.file]) for clip in rows if clip.file in shards}


@contextmanager
def _link_output(work: FinishedWork, output: str) -> Iterator[Path]:
    """Yield a temporary folder with links to the files of an output in the cache."""
    with tempfile.TemporaryDirectory() as links:
        for name, md5 in work.contents.files(output).items():
            Path(links, name).parent.mkdir(parents=True, exist_ok=True)
            Path(links, name).symlink_to(work.cache.path(md5))
        yield Path(links)
