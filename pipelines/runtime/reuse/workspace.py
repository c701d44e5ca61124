"""Reads what the reuse of work is decided by: the params, the code, dvc.lock and DVC's cache."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from functools import cache, cached_property, partial
from pathlib import Path

from pipelines import params
from pipelines.graph.contents import Contents
from pipelines.graph.key import Key, Keys
from pipelines.graph.kind import Role
from pipelines.graph.registry import kind_of, kind_writing
from pipelines.graph.run import STAGE_CODE, Run, folder_of, is_fingerprint
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import checksum_file
from pipelines.own_code import observed
from pipelines.params import overlaps
from pipelines.restoring.external import checksums
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import cells_file, lockfile, sources
from pipelines.runtime.dvc.definitions import Definitions
from pipelines.runtime.dvc.run_cache import Records
from pipelines.runtime.repository import repository
from pipelines.runtime.reuse import clip_sources, option_defaults, tensors
from pipelines.runtime.reuse.index import Index
from pipelines.runtime.reuse.today import Today
from pipelines.runtime.storage.cache import Cache
from pipelines.support import layout
from pipelines.support.disk import atomic, digests
from pipelines.support.errors import VSRError


class FinishedWork:
    """The finished runs of a workspace, and their files.

    `index` finds runs by their keys, `keys` computes a run's key, and `contents` reads what a run's
    files hold. `cache` is DVC's cache, which has these files.

    Args:
        pull: take files that the cache lacks from the DVC remote.
    """

    def __init__(self, root: Path, *, pull: bool = False) -> None:
        self._root = root
        self.cache = Cache(repository(root), pull=pull)
        self._records = Records(root)
        run_cache = Path(repository(root).stage_cache.cache_dir)
        self._descriptions = run_cache.with_name("descriptions")
        of_tensors = partial(tensors.digest_of_cached, root, self.cache)
        self.contents = Contents(self._read, self._runs_with_output, self._download, of_tensors)
        significant = partial(observed.significant, observed.all_first_states(root))
        defaults = cache(partial(option_defaults.find, root))
        self.keys = Keys(self.contents, defaults, significant, self._left_out)
        self.index = Index(self.keys, self._runs_of_kind)

    def supersede(self, runs: Collection[Run]) -> None:
        """Give these runs the lowest priority for reuse, because a forced run will replace them."""
        for kind in {run.kind for run in runs}:
            for entry in self._records.reading(STAGE_CODE + kind):
                if Run.from_entry(entry) in runs:
                    self._records.supersede(entry)

    def has(self, md5: str) -> bool:
        """Whether a file is in the cache or, with `pull`, on the remote. Its bytes are not read."""
        return self.cache.path(md5).is_file() or self.cache.is_on_remote(md5)

    def keep_descriptions(self) -> None:
        """Copy the files that keys were computed from so far to where `dvc gc` leaves them.

        These are manifests, listings and fingerprints. `dvc gc` keeps a current training's weights,
        but not the former version of a store that it read. Without that store's manifest, the
        training's key would be unknown.
        """
        with suppress(OSError):  # this can only cost a reuse
            self._descriptions.mkdir(parents=True, exist_ok=True)
            for md5, content in self.contents.seen.items():
                if self._read_description(md5) is None:
                    atomic.write(self._descriptions / md5, content)

    def _left_out(self, training: Run) -> set[str]:
        """The clips that a training would leave out, judged by the HR clips that are here.

        Clips that are not ingested yet cannot be searched. If a whole store is missing, as in a
        clone, all that the last run left out is taken to stay out.
        """
        clips: set[str] = set()
        for output in training.outs:
            name = Path(output).name
            if overlaps.held_out_corpora(self._loaded, name):
                from pipelines.training import left_out  # it imports OpenCV

                clips |= left_out.clips(left_out.find(self._root, self._loaded, name))
                stores = [path for path in training.inputs if folder_of(path) == layout.HR]
                if not all((self._root / path).exists() for path in stores):
                    last_run = next(self._runs_with_output(output), training)
                    clips |= self.contents.left_out(last_run.output())
        return clips

    @cached_property
    def _loaded(self) -> params.Params:
        return params.load(self._root / "params.yaml")

    def _read(self, md5: str) -> bytes | None:
        if self.cache.check(md5):
            return self.cache.path(md5).read_bytes()
        return self._read_description(md5)

    def _read_description(self, md5: str) -> bytes | None:
        with suppress(OSError):
            content = (self._descriptions / md5).read_bytes()
            if digests.md5(content) == md5.removesuffix(".dir"):
                return content
        return None

    def _download(self, md5: str) -> bytes | None:
        return self.cache.path(md5).read_bytes() if self.cache.fetch([md5]) else None

    def _runs_of_kind(self, kind: str) -> Iterator[Run]:
        for entry in self._records.reading(STAGE_CODE + kind):
            if (run := Run.from_entry(entry)).kind == kind:
                yield run

    def _runs_with_output(self, path_or_md5: str) -> Iterator[Run]:
        return map(Run.from_entry, self._records.with_output(path_or_md5))


def today(root: Path, work: FinishedWork, unlisted: Collection[str] = ()) -> Today:
    """Build the `Today` of the workspace `root`, which predicts the key of each stage.

    See `Workspace` for the argument `unlisted`, and for the errors.
    """
    return Today(Workspace(root, work.contents, unlisted), work.index)


class Workspace:
    """Reads today's state of a workspace. Its methods are described in `today.Files`.

    Args:
        contents: receives the files that are computed here, such as today's fingerprints.
        unlisted: the addresses of footage in buckets that is to count as changed. Buckets are never
            listed here, so all other footage in them counts as unchanged.

    Raises:
        VSRError: params.yaml, dvc.yaml or dvc.lock is invalid.
    """

    def __init__(self, root: Path, contents: Contents, unlisted: Collection[str] = ()) -> None:
        self._root = root
        self._contents = contents
        self._unlisted = unlisted
        self._loaded = params.load(root / "params.yaml")
        entries = lockfile.read(root)
        self.locked = {stage: Run.from_entry(entry) for stage, entry in entries.items()}
        self.hash_of = cache(self._hash_of)
        self._record_external = cache(partial(checksums.record, self._loaded, root=root))
        fingerprints.recall(root)

    @cached_property
    def _definitions(self) -> Definitions:
        # A result stays current when its suite is removed, although its stage leaves the pipeline.
        scored = [name for name in self.locked if kind_of(name).role is Role.TESTS]
        return Definitions(self._root, cells_file.content(self._root, self._loaded, scored))

    def definition(self, stage: str) -> Run | None:
        entry = self._definitions.entry(stage)
        return None if entry is None else Run.from_entry(entry)

    def maker(self, path: str) -> str | None:
        # The outputs of these stages are computed here, which takes no time.
        if folder_of(path) in (layout.CODE, layout.SOURCES, layout.TOOLS, layout.SPLITS):
            return None
        return self._definitions.maker(path)

    def source_of(self, stage: str) -> str:
        return self._loaded.corpora[StageName(stage).key].source

    def list_sources(self, stage: str) -> clip_sources.Listing | None:
        name = StageName(stage)
        corpus = self._loaded.corpora[name.key]
        if getattr(corpus, "excerpts", None) and self._must_choose(name.key):
            return None  # only decoding the videos tells what their excerpts will be
        if isinstance(corpus, params.OwnCorpus):
            return None  # only stages run a user's code
        if "://" not in corpus.source:  # a report must not wait for a bucket
            with suppress(VSRError):  # the stage reports it
                return clip_sources.list_sources(self._root, name.key, corpus, kind_of(stage))
        return None

    def notes(self, key: Key) -> clip_sources.Listing:
        return clip_sources.noted(self._root, key)

    def _hash_of(self, path: str) -> str | None:
        name = Path(path).stem
        if is_fingerprint(Path(path)):
            return self._contents.add(self._fingerprint(path))
        if Path(path) == checksum_file(name):
            checksum = sources.checksums(self._root, self._loaded, [name]).get(name)
            return self._contents.add(sources.content(checksum)) if checksum else None
        if folder_of(path) == layout.TOOLS:
            self._record_external(Path(path).relative_to(layout.TOOLS).parts[0])
            return self._contents.add((self._root / path).read_bytes())
        if path in self._unlisted or (folder_of(path) == layout.SPLITS and self._must_choose(name)):
            return self._contents.plan(f"changed {path}")
        return dvc_hash(self._root, path)

    def _fingerprint(self, path: str) -> bytes:
        try:
            return fingerprints.content(Path(path), self._root)
        except FileNotFoundError, VSRError:  # the stage says what is wrong
            return f'{{"the code of {Path(path).stem}": "missing or invalid"}}'.encode()

    def _must_choose(self, corpus: str) -> bool:
        """Whether a corpus's file in `splits/` was written for other settings or other videos."""
        if getattr(self._loaded.corpora[corpus], "excerpts", None):
            return self._has_other_excerpts(corpus)
        from pipelines.runtime.reuse import held_out

        choices = held_out.read(self._root, corpus)
        hold_out = getattr(self._loaded.corpora[corpus], "hold_out", None)
        if choices:
            return choices[0].hold_out != hold_out
        last_run = self.locked.get(kind_writing(layout.SPLITS).stage(corpus))
        recorded = last_run.params["params.yaml"][f"corpora.{corpus}"] if last_run else {}
        return bool(recorded.get("hold_out") != hold_out)

    def _has_other_excerpts(self, corpus: str) -> bool:
        """Whether the settings, code or footage of a corpus differ from those of its last `split`."""
        stage = kind_writing(layout.SPLITS).stage(corpus)
        last_run, today = self.locked.get(stage), self.definition(stage)
        if last_run is None or today is None or last_run.params != today.params:
            return True
        # Footage that is not on this machine counts as it was.
        return any(self.hash_of(path) not in (None, md5) for path, md5 in last_run.deps.items())


def dvc_hash(root: Path, path: str) -> str | None:
    """DVC's hash of a file or folder of the workspace `root`; None if it does not exist."""
    from dvc.dependency import Dependency
    from dvc.stage import Stage

    if not (root / path).exists():
        return None
    stage = Stage(repository(root), wdir=str(root))
    return str(Dependency(stage, path, hash_name="md5").get_hash().value)
