"""Tells which clips of a corpus were read before from the same files, and takes them from DVC's cache.

DVC knows only the checksum of all footage. So each run notes a key for every clip. The notes only
save time: without them, all clips are read again.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.corpora.clips import Frames, LrRender, SourceClip, Video
from pipelines.clips.places import Folder
from pipelines.clips.storage.spans import Span
from pipelines.runtime.dvc import finished, held_out, lineage, lockfile
from pipelines.runtime.dvc.history import History
from pipelines.runtime.dvc.lineage import Stage
from pipelines.support import atomic, digests


def key(*clips: SourceClip | None) -> str | None:
    """A hash that changes with all that these clips are read from; None for a bucket or an archive."""
    parts: list[object] = []
    for clip in filter(None, clips):
        location = clip.location
        source = location.corpus if isinstance(location, LrRender) else location
        if isinstance(source, params.Parallax | params.Collage):  # other clips do not matter
            parts += type(location), replace(clip, location=source.model_copy(update={"clips": {}}))
        elif type(source) in (Frames, Video) and type(source.place) is Folder:
            names = [source.name] if isinstance(source, Video) else source.names + source.buffers
            try:
                stats = [os.stat(f"{source.place}/{name}") for name in names]
            except OSError:  # reading the clip reports it
                return None
            parts += clip, [(each.st_size, each.st_mtime_ns, each.st_ctime_ns) for each in stats]
        else:
            return None
    return digests.of_text(ascii(parts))[:32]


def reuse(
    stage: Stage, keys: Mapping[str, str | None], stores: Mapping[str, Path]
) -> dict[str, dict[str, Span]]:
    """Find the unchanged clips, for the argument `reused` of `store_builder.build`.

    Args:
        keys: the `key` of each clip, taken before it is read.
        stores: the outputs by their short names. The first has all clips.
    """
    main = next(iter(stores))
    history = History(stage.root, pull=False)
    reused: dict[str, dict[str, Span]] = {name: {} for name in stores}
    for entry in finished.candidates(stage, history) if keys else ():
        noted = _noted_keys(stage.root, entry, main)
        same = {clip for clip, key in keys.items() if key and key == noted.get(clip)} - {
            *reused[main]
        }
        outputs = {_role(path): md5 for path, md5 in lockfile.hashes(entry, "outs").items()}
        found = {}
        for name, path in stores.items():
            output = outputs.get(_role(path.relative_to(stage.root).as_posix()), "")
            if not same or (rows := history.rows(output)) is None:
                break
            found[name] = finished.locate(stage, history, output, same)
            same -= rows.keys() - found[name].keys()  # a clip needs all of its stores
        else:
            for name, spans in found.items():
                reused[name] |= {clip: spans[clip] for clip in same if clip in spans}
    finished.announce(len(reused[main]), len(keys))
    file = _file(stage.root, stage.params, stage.hashes, main)
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file.with_suffix(".new"), json.dumps(keys).encode(), durable=False)
    return reused


def confirm(stage: Stage) -> None:
    """Make the keys that `reuse` noted count, now that the stage has written its stores."""
    for file in _file(stage.root, stage.params, stage.hashes, "").parent.glob("*.new"):
        file.replace(file.with_suffix(".json"))


def changed_training_clips(root: Path, name: str, corpus: params.Corpus) -> list[str] | None:
    """The clips outside the test split that differ from those of dvc.lock; None if unknown."""
    entry = lockfile.read(root).get(f"ingest@{name}", {})
    noted = _noted_keys(root, entry, "hr")
    if not noted or not all(noted.values()) or isinstance(corpus, params.Pairs):
        return None
    rows = History(root, pull=False).rows(lockfile.hashes(entry, "outs")[f"data/hr/{name}"])
    if rows is None:
        return None
    clips = readers.list_clips(corpus, root)
    splits = {clip.name: clip.split for clip in clips}
    if isinstance(corpus, params.Footage) and corpus.hold_out:
        splits = held_out.keep_splits(root, name, corpus, splits, record=False)
    old = {(clip, noted.get(clip)) for clip, row in rows.items() if row["split"] != "test"}
    new = {
        (clip.name, key(replace(clip, split=splits[clip.name])))
        for clip in clips
        if splits[clip.name] != "test"
    }
    return sorted({clip for clip, _ in old ^ new})


def _role(output: str) -> str:
    return output.split("/")[1]


def _noted_keys(root: Path, entry: lockfile.Entry, store: str) -> dict[str, str | None]:
    file = _file(root, entry.get("params", {}), lockfile.hashes(entry, "deps"), store)
    with suppress(OSError, ValueError, TypeError):
        return dict(json.loads(file.read_bytes()))
    return {}


def _file(root: Path, values: object, hashes: Mapping[str, str], store: str) -> Path:
    return root / ".vsr" / "ingested" / lineage.run_key("", values, hashes) / f"{store}.json"
