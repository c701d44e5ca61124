"""Finds earlier runs that have done the same work, or that have made some of the same clips."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

from pipelines.graph.key import WEIGHTS, Key, Keys
from pipelines.graph.run import Run


class Index:
    """The finished runs of a workspace, by their keys.

    Args:
        runs_of_kind: yields the finished runs of a kind, the newest first. The first run that has
            a key wins, so the result of a forced run replaces earlier ones.
    """

    def __init__(self, keys: Keys, runs_of_kind: Callable[[str], Iterable[Run]]) -> None:
        self.keys = keys
        self.contents = keys.contents
        self.of_kind = runs_of_kind

    def with_key(self, key: Key) -> Iterator[Run]:
        """Yield the runs whose settings, code and inputs all equal the key's, the newest first."""
        for run in self.doing_the_same(key):
            if self.keys.of(run).digest == key.digest:
                yield run

    def doing_the_same(self, key: Key) -> Iterator[Run]:
        """Yield the runs that have a key's settings and code, the newest first.

        Their inputs may differ, with one exception: if the key reads a network's weights, runs with
        other weights are left out.
        """
        for run in self.of_kind(key.kind):
            if self._reads_other_weights(run, key):
                continue
            if self.keys.without_inputs(run).does_the_same_as(key):
                yield run

    def with_code_of(self, key: Key) -> Iterator[Run]:
        """Yield the runs that have a key's code, whatever their settings, the newest first."""
        for run in self.of_kind(key.kind):
            if self.keys.without_inputs(run).code == key.code:
                yield run

    def with_clips(self, key: Key, clips: Collection[str]) -> Iterator[tuple[Run, list[str]]]:
        """Yield each run that made some of the `clips` as a stage with this `key` would make them.

        Each run comes with the names of those clips, and the newest run comes first. This suits a
        stage that writes one store.
        """
        for run in self.doing_the_same(key):
            stored = self.contents.clips(run.output()) or {}
            earlier = self.keys.of(run)
            same = []
            for clip in clips:
                if clip in stored and earlier.of_clip(clip) == key.of_clip(clip):
                    same.append(clip)
            if same:
                yield run, same

    def with_scores(
        self, key: Key, clips: Collection[str], metrics: Collection[str]
    ) -> Iterator[tuple[Run, list[str], list[str]]]:
        """Yield each run from which a `score` stage with this `key` can copy values, newest first.

        Each item is `(run, same_clips, same_metrics)`. `same_clips` are those of the `clips` that
        the run scored on the same inputs. `same_metrics` are those of the `metrics` that it
        computed with the same settings and code. Neither list is empty.
        """
        for run in self.of_kind(key.kind):
            procedure = self.keys.without_inputs(run)
            same_metrics = []
            for metric in metrics:
                asked = metric in procedure.settings.get("metrics", ())
                if asked and procedure.of_metric(metric).does_the_same_as(key.of_metric(metric)):
                    same_metrics.append(metric)
            if not same_metrics:
                continue
            earlier = self.keys.of(run)
            same = []
            for clip in clips:
                if earlier.of_clip(clip).inputs == key.of_clip(clip).inputs:
                    same.append(clip)
            if same:
                yield run, same, same_metrics

    def _reads_other_weights(self, run: Run, key: Key) -> bool:
        """Whether the key reads a network's weights, and the run did not read the same ones.

        This quick test rules out most runs of `restore` before their manifests are read.
        """
        if WEIGHTS not in key.inputs:
            return False
        networks = [md5 for path, md5 in run.deps.items() if path.startswith(WEIGHTS)]
        return all(self.contents.weights(md5) != key.inputs[WEIGHTS] for md5 in networks)
