"""Turns an experiment of params.yaml into its initial network, its training task and its record."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import cast

from models import Network
from models.common.registry import is_foreign
from pipelines import networks
from pipelines.clips.store import MANIFEST, Store
from pipelines.params import Experiment, Params, Profile, Training
from pipelines.params.augmentation import Flip
from pipelines.params.methods import IN_STEP, SCRATCH, published_profile
from pipelines.params.overlaps import qualified
from pipelines.params.own_code import OwnCode, entries_in
from pipelines.priors import assignment
from pipelines.restoring.prompts import tell
from pipelines.support import layout
from pipelines.support.console.notes import show
from pipelines.support.disk import files
from pipelines.support.errors import VSRError
from pipelines.training import saved_network, search
from pipelines.training.batches import captions, symmetry
from pipelines.training.batches.clip_sets import Cuts
from pipelines.training.preflight import check_discriminator, rehearsal
from pipelines.training.restoration import Restoration
from pipelines.training.saved_network import Record
from pipelines.training.starts.warm_start import Beginning, begin_with
from pipelines.training.tasks import Clips, initial_network, task_on

_OF_TRAINING = ("corpus", "degradation", "trained_on", "precision", "device", "frozen", "failures")
"""Record fields that an untrained experiment copies from its initial checkpoint."""


@dataclass(frozen=True)
class Setup:
    """Builds the network, the training task and the record of one experiment.

    It holds only plain data, so it can be sent to a worker.

    Args:
        loaded: the contents of params.yaml.
        name: the experiment's key under `experiments`.
        root: the workspace.
        left_out: the `qualified` names of the training clips not to train on.
    """

    loaded: Params
    name: str
    root: Path
    left_out: frozenset[str] = frozenset()

    @property
    def entry(self) -> Experiment:
        """The experiment's entry in params.yaml."""
        return self.loaded.experiments[self.name]

    @property
    def profile(self) -> Profile:
        """The profile of the experiment's method, with its options and its training recipe."""
        return self.loaded.profile_of(self.name)

    @property
    def start(self) -> Path | None:
        """The folder of the initial checkpoint; None for a training from scratch."""
        return (
            None if self.entry.start == SCRATCH else self.root / layout.TRAINED / self.entry.start
        )

    @property
    def _is_strict(self) -> bool:
        return self.entry.strict is not False

    def _clips(self, corpus: str, degradation: str, network: Network, cuts: Cuts | None) -> Clips:
        """The stores of one of its pairs.

        Raises:
            VSRError: the experiment's priors are not those that the network reads.
        """
        frames = f"lr/{corpus}/{degradation}"
        prefix = qualified(corpus, "", self.entry.corpora)

        def own(names: Iterable[str]) -> list[str]:
            return [name.removeprefix(prefix) for name in names if name.startswith(prefix)]

        return Clips(
            hr=self.root / layout.HR / corpus,
            lr=None if degradation == IN_STEP else self.root / layout.DATA / frames,
            priors=assignment.stores(self.root, self.loaded, self.name, frames, network.priors),
            cuts={name: cuts[prefix + name] for name in own(cuts)} if cuts else None,
            left_out=own(self.left_out),
            prefix=prefix,
        )

    def network(self) -> Network:
        """Create the network, with the layers and frozen parts of its initial checkpoint."""
        return self._initialise()[0]

    def _initialise(self) -> tuple[Network, Beginning]:
        network = networks.create(self.entry.method, **self.profile.arguments)
        return network, begin_with(network, self.start, self._is_strict)

    def plan(
        self, training: Training, cuts: Cuts | None, cut_notes: list[str]
    ) -> tuple[Callable[[], Restoration], Record]:
        """Prepare the experiment's training, after checking that the network fits it.

        Args:
            training: the recipe.
            cuts: the scene cuts that no sample may span, by the `qualified` names of the clips.
            cut_notes: notes on the scene cuts, for the record.

        Returns:
            A function that each worker calls to build the training task, and the part of the
            network's record that is known before the training.
        """
        entry, profile = self.entry, self.profile
        network, beginning = self._initialise()
        check_discriminator(network, training)
        if is_foreign(network) and not network.frozen:
            rehearsal.check_shapes(network, training, self._test_shapes(network.scale))
        pairs, flip_notes = [], []
        for pair in entry.pairs:
            turning = self.turning_flips(training, *pair)
            flipped, notes = symmetry.without_turning_flips(training, turning)
            pairs.append((self._clips(*pair, network, cuts), flipped))
            flip_notes += [note for note in notes if note not in flip_notes]
        corpora = "+".join(entry.corpora)
        show(flip_notes)
        choices: dict[str, object] = {"start": entry.start, "profile": entry.profile}
        for part, source in network.frozen_sources.items():
            choices[f"pretrained.{part}"] = {"sha256": source.sha256, "licence": source.licence}
        record: Record = {
            "name": self.name,
            "method": entry.method,
            "corpus": corpora,
            "trained_on": entry.trained_on,
            **_adaptation(profile),
            "random": list(beginning.random),
            "precision": training.precision,
            "notes": [
                *filter(None, [beginning.note]),
                *cut_notes,
                *flip_notes,
                *own_code_note(training),
                *_adaptation_note(profile),
                *profile_note(self.loaded.methods[entry.method], entry),
            ],
            "params": saved_network.flat(
                {**choices, **_profile_settings(profile), "training": training.model_dump()}
            ),
        }
        if entry.degradation != IN_STEP:
            record["degradation"] = "+".join(entry.degradations)
        elif scales := training.scales:
            record["trained_on"] = f"{corpora}/any scale ({scales.low:g} to {scales.high:g})"
        build = partial(
            task_on, pairs, entry.method, profile.arguments, self.start, self._is_strict
        )
        if prompt := self.loaded.prompt_for(self.name, entry.corpora[0]):
            build, record["prompt"] = partial(_with_prompt, build, prompt), prompt
        if any(self.loaded.reads_captions(self.name, corpus) for corpus in entry.corpora):
            stores = {clips.prefix: clips.hr for clips, _ in pairs}
            build = partial(_with_captions, build, stores, prompt)
            for hr in stores.values():
                record["notes"] += captions.notes(hr)
        return build, record

    def turning_flips(self, training: Training, corpus: str, degradation: str) -> set[Flip]:
        """Return the flips that would change the degradation of a pair's stored LR clips.

        Raises:
            VSRError: the blur has to be measured, and the clips are not here or do not fit.
        """
        if not symmetry.may_leave_out_flips(training):
            return set()
        steps = self.loaded.recipes.get(degradation)
        turning = symmetry.turning_steps(steps or [])
        if steps is None or any(entries_in(steps)):
            hr, lr = (
                Store(self.root / layout.HR / corpus),
                Store(self.root / layout.LR / corpus / degradation),
            )
            turning |= symmetry.turning_measured(hr, lr)
        return turning

    def _test_shapes(self, scale: float) -> Iterator[rehearsal.Shape]:
        """Yield (frames, height, width) of each LR clip that will be validated or tested on.

        The sizes are those of the HR clips divided by `scale`. Corpora that are not yet ingested
        are skipped.
        """
        tested = [(corpus, test.split) for corpus, test in self.loaded.tests.corpora.items()]
        validated = [(corpus, "validation") for corpus in self.entry.corpora]
        for corpus, split in *validated, *tested:
            if files.local(self.root / layout.HR / corpus / MANIFEST).is_file():
                for clip in Store(self.root / layout.HR / corpus).clips.values():
                    if (hr := clip.attributes).split == split:
                        yield clip.frames, int(hr.height / scale), int(hr.width / scale)

    def save_diverged(self, training: Training, record: Record) -> Record:
        """Save a point of a search that has diverged, and return its completed record.

        It gets its initial weights, so that it is a network like any other to the later stages.
        """
        network = initial_network(self.entry.method, self.profile.arguments, training, self.start)
        record = {**record, "notes": [search.DIVERGED], "failures": [search.DIVERGED]}
        return saved_network.write(self.root / layout.TRAINED / self.name, network, record)

    def adopt_start(self, run_key: str) -> None:
        """Save an experiment that has no training, with the weights of its initial checkpoint.

        The weights then run under another profile, or as a part of another network. They are
        written to `data/trained/<experiment>`, with the stage's `run_key` in their record.

        Raises:
            VSRError: the initial checkpoint lacks a parameter of the network.
        """
        entry, profile = self.entry, self.profile
        network, beginning = self._initialise()
        if beginning.missing:
            raise VSRError(
                f"params.yaml: experiments.{self.name} is not trained, and its start {entry.start} "
                f"has no {beginning.missing[0]}: choose another start, or a profile with a `training`."
            )
        assert self.start  # params.yaml refuses an untrained experiment without one
        source = saved_network.read(self.start)
        inherited = {
            key: value
            for key, value in source.get("params", {}).items()
            if key.startswith("training.")
        }
        settings = {"start": entry.start, "profile": entry.profile, **_profile_settings(profile)}
        record: Record = {
            "name": self.name,
            "method": entry.method,
            "run_key": run_key,
            "random": [],
            "notes": [
                f"{entry.start} as it is",
                *_adaptation_note(profile),
                *source.get("notes", []),
            ],
            **_adaptation(profile),
            **cast(Record, {key: value for key, value in source.items() if key in _OF_TRAINING}),
            "params": inherited | saved_network.flat(settings),
        }
        saved_network.write(self.root / layout.TRAINED / self.name, network, record)


def _with_prompt(build: Callable[[], Restoration], prompt: str) -> Restoration:
    task = build()
    tell(task.network, prompt, "the `prompt` of the corpus")
    return task


def _with_captions(
    build: Callable[[], Restoration], hr: Mapping[str, Path], prompt: str
) -> Restoration:
    task = build()
    task.captions = captions.Captions(hr, prompt, task.training)
    return task


def _profile_settings(profile: Profile) -> dict[str, object]:
    """Return a profile's settings for the network's record, omitting those that are null."""
    return {key: value for key, value in profile.model_dump().items() if value is not None}


def _adaptation(profile: Profile) -> Record:
    """Return the record's `adaptation` entry; empty unless the network adapts to each clip."""
    return {"adaptation": profile.adaptation.model_dump()} if profile.adaptation else {}


def _adaptation_note(profile: Profile) -> list[str]:
    """Return a note that describes the profile's per-clip adaptation; empty if it has none."""
    settings = profile.adaptation
    if settings is None:
        return []
    steps = f"{settings.steps} step{'' if settings.steps == 1 else 's'}"
    return [
        f"learns from every clip before it restores it: {steps} of {settings.optimiser} at "
        f"{settings.rate:g}, kernel {settings.kernel}"
    ]


def own_code_note(training: Training) -> list[str]:
    """Return a note for the record that names the user's code in a recipe, if it has any."""
    discriminator = training.adversarial.discriminator if training.adversarial else None
    parts: dict[str, Iterable[object]] = {
        "degradation step": entries_in(training.degradation),
        "augmentation": training.augment or (),
        "loss": training.losses,
        "discriminator": [discriminator],
        "optimiser": [training.optimiser],
        "schedule": [training.schedule],
    }
    named = []
    for kind, entries in parts.items():
        for entry in entries:
            if isinstance(entry, OwnCode):
                named.append(f"the {kind} {entry.code}")
    return [f"trained with {', '.join(named)}"] if named else []


def profile_note(profiles: Container[str], experiment: Experiment) -> list[str]:
    """Return a note for the record if the experiment does not use the published profile.

    `profiles` are the names of its method's profiles. The list is empty if the experiment uses the
    published one, or if the method has none.
    """
    published = published_profile(profiles, experiment.corpora[0])
    if published not in profiles:
        return []
    if experiment.profile == published:
        changed = "the published network with another recipe: not comparable to published figures"
        return [changed] if experiment.overrides else []
    return [
        f"profile `{experiment.profile}` and not `{published}`, the published network and recipe: "
        "not comparable to published figures"
    ]
