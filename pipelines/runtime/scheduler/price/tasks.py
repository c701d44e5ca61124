"""Lists what each stage of a study asks of a GPU, without counting it yet."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path

from pipelines import params
from pipelines.degradations.draw import scale_of
from pipelines.graph import registry
from pipelines.graph.kind import Entry
from pipelines.graph.registry import kind_of, kind_writing
from pipelines.params import BaseTraining, Params
from pipelines.params.methods import PIPELINE
from pipelines.runtime.dvc import cells_file
from pipelines.runtime.scheduler.price import questions
from pipelines.runtime.scheduler.price.questions import Question
from pipelines.runtime.storage import corpus_sizes
from pipelines.runtime.storage.corpus_sizes import MeasuredCorpus
from pipelines.support import layout
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.training.costs.work import Clip, Sample, Size

TRAININGS, LATENTS, PRIORS, RESTORING, WEIGHTS = (
    "trainings",
    "latents",
    "priors",
    "restoring",
    "weights",
)
"""The purposes of tasks. One for `WEIGHTS` only copies given weights into the workspace."""


@dataclass(frozen=True)
class Task:
    """The work of one stage, as an `amount` of equal units: steps, typical clips, or frames.

    Attributes:
        question: counts a sample of a training, or a clip.
        schedule: that of a training.
        profile: `METHOD.PROFILE` of an experiment, by which a timed step of it is found.
        prior: the model of a prior.
        pixels: those of a frame that the prior is computed of.
        unknown: why the amount is not known, as a clause; None if it is.
        key: a digest of the settings and code of a unit. For a `question`, it is that of its counts.
    """

    stage: str
    purpose: str
    amount: float = 1
    question: Question | None = None
    schedule: BaseTraining | None = None
    profile: str | None = None
    prior: params.Sam | params.Raft | None = None
    pixels: int = 0
    unknown: str | None = None
    key: str = ""


@dataclass(frozen=True)
class _Clips:
    """Some clips, as a `count` of clips of a typical `shape` (frames, height, width) and `scale`."""

    count: float
    shape: tuple[int, int, int]
    scale: float

    @property
    def pixels(self) -> float:
        return self.count * math.prod(self.shape)


def of_stages(root: Path, loaded: Params, stages: Collection[str]) -> list[Task]:
    """The tasks of those `stages` that use a GPU or store weights, in the order of a run."""
    tasks = list(_Lister(root, loaded, stages).tasks())
    keys = iter(questions.keys(root, [task.question for task in tasks if task.question]))
    keyed = []
    for task in tasks:
        key = next(keys) if task.question else digests.of_text(repr((task.prior, task.pixels)))
        keyed.append(replace(task, key=key))
    return keyed


class _Lister:
    """Makes the tasks of some stages. It measures each of their corpora once."""

    def __init__(self, root: Path, loaded: Params, stages: Collection[str]) -> None:
        self._root, self._loaded, self._stages = root, loaded, stages
        self._measured = cache(partial(corpus_sizes.measure, root, loaded))

    def tasks(self) -> Iterator[Task]:
        schedules = registry.schedules(self._loaded)
        for stage, entry in registry.stages(cells_file.study(self._root, self._loaded)).items():
            if stage not in self._stages:
                continue
            task = None
            if stage in schedules:
                task = self._training(stage, entry.key, schedules[stage])
            elif kind_of(stage).writes(layout.TRAINED):
                is_latents = entry.key in self._loaded.latents
                task = (
                    self._latents(stage, entry) if is_latents else self._weights(stage, entry.key)
                )
            elif kind_of(stage).writes(layout.PRIORS) and "prior" in entry.values:
                task = self._prior(stage, entry)
            elif kind_of(stage).writes(layout.RESTORED):
                task = self._restoring(stage, entry)
            if task:
                yield task

    def _training(self, stage: str, name: str, schedule: BaseTraining) -> Task:
        task = Task(stage, TRAININGS, schedule.iterations, schedule=schedule)
        if start := self._loaded.starts.get(name):
            arguments = {"schedule": schedule}
            question = Question("of_part_step", Sample, start.network, start.options, arguments)
            return replace(task, question=question)
        experiment = self._loaded.experiments[name]
        samples_latents = experiment.start not in self._loaded.latents
        question = self._about(
            name, "of_step", Sample, training=schedule, samples_latents=samples_latents
        )
        return replace(task, question=question, profile=f"{experiment.method}.{experiment.profile}")

    def _weights(self, stage: str, name: str) -> Task | None:
        """The task of a baseline, an initial checkpoint or an experiment that is not trained."""
        if name in self._loaded.networks_tested:
            return Task(stage, WEIGHTS, question=self._about(name, "of_weights", Size))
        start = self._loaded.starts.get(name)
        if start is None or start.network == PIPELINE:  # a pipeline stays where it is downloaded
            return None
        options = start.options
        if start.profile:
            options = self._loaded.methods[start.network][start.profile].arguments
        return Task(
            stage, WEIGHTS, question=Question("of_weights", Size, start.network, options, {})
        )

    def _latents(self, stage: str, entry: Entry) -> Task:
        latents = self._loaded.latents[entry.key]
        of_pairs = []
        for corpus, degradation in latents.pairs:
            clips = self._clips(corpus, entry.split, degradation)
            if clips is None:
                return Task(stage, LATENTS, unknown=_unknown_size(corpus))
            of_pairs.append(clips)
        shape = max(of_pairs, key=lambda clips: clips.pixels).shape
        count = sum(clips.pixels for clips in of_pairs) / math.prod(shape)
        return Task(
            stage, LATENTS, count, self._about(latents.start, "of_latents", Clip, shape=shape)
        )

    def _prior(self, stage: str, entry: Entry) -> Task | None:
        model = self._loaded.priors[entry.values["prior"]]
        if entry.values["prior"] in self._loaded.own_priors:
            return Task(stage, PRIORS, unknown="it is your own code")
        if not isinstance(model, params.Sam | params.Raft):  # it runs on a CPU
            return None
        _, corpus, *degradation = entry.values["frames"].split("/")
        clips = self._clips(corpus, entry.split, *degradation)
        if clips is None:
            return Task(stage, PRIORS, prior=model, unknown=_unknown_size(corpus))
        frames, height, width = clips.shape
        return Task(stage, PRIORS, clips.count * frames, prior=model, pixels=height * width)

    def _restoring(self, stage: str, entry: Entry) -> Task | None:
        method, corpus = entry.values["method"], entry.values["corpus"]
        if method in self._loaded.externals:
            return Task(stage, RESTORING, unknown="it is another tool")
        clips = self._clips(corpus, entry.split, entry.values["degradation"])
        if clips is None:
            return Task(stage, RESTORING, unknown=_unknown_size(corpus))
        if not clips.count:
            return None
        question = self._about(
            method,
            "of_restoring",
            Clip,
            shape=clips.shape,
            scale=clips.scale,
            passes=self._loaded.tests.corpora[corpus].passes,
            adaptation=self._loaded.profile_of(method).adaptation,
        )
        return Task(stage, RESTORING, clips.count, question)

    def _about(self, name: str, function: str, returns: type, **arguments: object) -> Question:
        """A question about the network of an experiment or a baseline."""
        method = self._loaded.networks_tested[name].method
        options = self._loaded.profile_of(name).arguments
        return Question(function, returns, method, options, arguments)

    def _clips(
        self, corpus: str, split: str | None, degradation: str | None = None
    ) -> _Clips | None:
        """The LR clips of a split, or without a `degradation` its HR clips; None if unknown.

        Only the shape that has the most pixels is counted, and stands for the others by theirs.
        """
        is_ingested = kind_writing(layout.HR).stage(corpus) not in self._stages
        size = self._measured(corpus, is_ingested)
        if size is None or not size.shapes:
            return None
        pixels = size.degraded(self._loaded, corpus, degradation) if degradation else size.hr
        frames, height, width = size.typical(split)
        scale = self._scale(size, degradation)
        height, width = max(1, int(height / scale)), max(1, int(width / scale))
        return _Clips(pixels.of(split) / (frames * height * width), (frames, height, width), scale)

    def _scale(self, size: MeasuredCorpus, degradation: str | None) -> float:
        """The side of an HR frame over that of an LR frame; 1 if the corpus has no such frames."""
        if degradation in (params.GIVEN, params.RENDERED):
            return round((size.hr.of() / size.lr.of()) ** 0.5, 3) if size.lr.of() else 1
        try:
            return scale_of(self._loaded.recipes[degradation])[0] if degradation else 1
        except VSRError:  # the stage says what is wrong with the recipe
            return 1


def _unknown_size(corpus: str) -> str:
    return f"the size of the corpus {corpus} is not known"
