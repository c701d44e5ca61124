"""Stage `restore`: restores the test clips of a pair with a trained method or a baseline."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from pipelines import params
from pipelines.clips import fit
from pipelines.clips.store import Clip, Store, assemble
from pipelines.evaluation.results import DEFERRED, FAILED_TRAINING, Restored
from pipelines.graph.kinds.restore import RESTORE
from pipelines.graph.kinds.shared import HR_CLIPS, LR_CLIPS, TESTED_NETWORK
from pipelines.params.fitting import at_any_rate
from pipelines.params.references import why_not_given
from pipelines.priors import assignment
from pipelines.restoring.any_rate import RateChange
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.resources import device_here
from pipelines.training import saved_network
from stages.common import Job, begin, check_data, end, main


def run(job: Job) -> None:
    """Write a method's restored frames to `data/restored/<method>/<corpus>/<degradation>`.

    If the method does not apply to the pair, the store is empty and records the reason.
    """
    name, corpus, degradation = job.keys
    out = job.output
    check_data(job, TESTED_NETWORK, HR_CLIPS, LR_CLIPS)
    # Half of all pairs end here. They have no work to resume, so they skip the run key, which takes
    # DVC a second to compute.
    about = _about(job)
    if not about.applicable:
        assemble(out, [], out, about.model_dump(mode="json"))
        print(f"{name} on {corpus} {degradation}: not applicable, {about.reason}")
        return
    stage = begin(job)
    about = about.model_copy(update={"inputs": stage.inputs})
    if job.options["frames"] == "discard":
        # The run key makes the scores stale whenever the frames would be.
        assemble(out, [], out, about.model_dump(mode="json") | {DEFERRED: stage.run_key})
        print(f"{name} on {corpus} {degradation}: no frames are kept, so `score` restores them")
    else:
        restore_clips(job, about, stage, stage.work, out)
    end(stage)


def _about(job: Job) -> Restored:
    """Return the record that describes a method's restored clips on a pair.

    Its `applicable` is false if the method cannot be tested on the pair, e.g. because their scales
    differ, and `reason` then says why. Its `inputs` stay empty, because they are known only once
    the stage has begun.
    """
    loaded = job.loaded
    name, corpus, degradation = job.keys
    test = loaded.tests.corpora[corpus]
    record = saved_network.read(job.path(TESTED_NETWORK))
    hr, lr = Store(job.path(HR_CLIPS)), Store(job.path(LR_CLIPS))
    lr_clips = lr.split(test.split) if lr.clips else []
    clips = [clip.name for clip in lr_clips]
    priors = _priors(job, record)
    any_rate = at_any_rate(loaded, *job.keys)
    reason = fit.untestable(hr, lr, degradation) or _misfit(record, hr, lr, clips, any_rate)
    for prior in loaded.priors_for(name):
        reason = reason or why_not_given(loaded, prior, corpus, degradation)
    if reason is None and record["priors"] and not priors:
        reason = (
            f"the network sees {' and '.join(record['priors'])}, and none were computed of "
            f"lr/{corpus}/{degradation}"
        )
    if reason is None and "masks" in priors:
        from pipelines.priors import kinds  # imports torch, which takes seconds

        reason = None if kinds.has_masks(Store(priors["masks"]), clips) else kinds.NO_MASKS
    notes = list(record["notes"])
    if any_rate and reason is None:
        for time_factor in sorted(set(map(fit.time_factor, lr_clips))):
            notes += RateChange.between(time_factor, record["time_scale"]).notes
    lr_size = fit.size(lr_clips[0]) if lr_clips else None
    return Restored(
        method=name,
        network=record["network"],
        profile=record["params"].get("profile"),
        weights=record["params"].get("weights"),
        prior=dict(record["prior"]) if record.get("prior") else None,
        corpus=corpus,
        degradation=degradation,
        split=test.split,
        lr=lr_size,
        applicable=reason is None,
        reason=reason,
        notes=tuple(notes),
        caveats=(FAILED_TRAINING,) if "failures" in record else (),
        inputs={},
        trained_on=record["trained_on"],
        random=tuple(record.get("random", ())),
        training_precision=record.get("precision"),
        training_device=record.get("device"),
        run_key=record["run_key"],
        seed=record["params"].get("training.seed"),
    )


def _announce(
    method: str, checkpoint: Path, passes: params.Passes, lr: Store, clips: list[str]
) -> None:
    """Print the downloads, memory and time that a method with frozen pretrained parts needs.

    The time is an estimate for one worker restoring all clips.
    """
    from models.common.threads import limit_threads
    from pipelines.restoring import forecast
    from pipelines.runtime.placement import on_worker

    sizes = [(clip.frames, fit.size(clip)) for clip in map(lr.clip, clips)]
    job = forecast.Job(sizes, passes.window, passes.overlap, passes.mirrored)

    def sentences() -> list[str]:
        with limit_threads(1):  # as in a worker
            return forecast.of_file(checkpoint, job, device_here())

    print(
        f"{method}, if one worker restores all clips:",
        *on_worker(sentences, reserve=True),
        sep="\n  ",
        flush=True,
    )


def restore_clips(job: Job, about: Restored, stage: Stage, work: Path, out: Path) -> None:
    """Restore the test clips of a cell in parallel, and write them to the store `out`.

    Args:
        job: the cell's stage `restore`.
        about: is saved in the store.
        stage: the running stage, which is `restore`, or `score` if the test keeps no frames.
        work: a folder within the stage's work folder. It collects the finished clips, so that an
            interrupted run resumes after them.
    """
    from pipelines.restoring.pair_worker import Restore
    from pipelines.runtime import run_stage

    loaded = job.loaded
    method, corpus, _ = job.keys
    record = saved_network.read(job.path(TESTED_NETWORK))
    checkpoint = job.path(TESTED_NETWORK) / saved_network.WEIGHTS
    lr = Store(job.path(LR_CLIPS))
    passes = loaded.tests.corpora[corpus].passes
    priors = _priors(job, record)
    captions = job.path(HR_CLIPS) if loaded.reads_captions(method, corpus) else None
    texts = loaded.prompt_for(method, corpus) or None, captions
    adaptation = saved_network.adaptation(record)
    any_rate = at_any_rate(loaded, *job.keys)
    clips = run_stage.ClipWork(
        label=job.label,
        source=lr,
        jobs={clip: clip for clip in lr.names(about.split)},
        factory=lambda device: partial(
            Restore, checkpoint, lr.path, passes, device, priors, adaptation, *texts, any_rate
        ),
        out=out,
        seconds_per_pixel=_seconds_per_pixel(record, checkpoint),
        runs_network=saved_network.has_weights(checkpoint.parent),
        is_light=bool(adaptation) and _is_small(record, checkpoint, lr, about.split),
        folder="restored",
    )
    lengths = {}
    for clip in lr.split(about.split):
        # Frames are added only between the given ones.
        lengths[clip.name] = _time_scale(record, clip, any_rate) * (clip.frames - 1) + 1
    announce = partial(_announce, method, checkpoint, passes, lr)
    run_stage.make_store(
        stage,
        clips,
        work=work,
        announce=announce if record.get("pretrained") else None,
        about=lambda device: about.model_dump(mode="json") | {"device": device},
        lengths=lengths,
        native=clips.runs_network,
        compress=True,
    )


def _seconds_per_pixel(record: saved_network.Record, checkpoint: Path) -> float | None:
    """Estimate the seconds of work to restore an LR pixel, from the checkpoint's size.

    The estimate decides whether starting Ray is worthwhile. It is None if the size says too little:
    for a network that adapts to each clip, or whose frozen pretrained parts are not in its
    checkpoint.
    """
    from pipelines.runtime import placement

    if record.get("adaptation") or record.get("pretrained"):
        return None
    parameters = checkpoint.stat().st_size / 4  # four bytes each
    per_frame = placement.PARAMETER * parameters + placement.PIXEL * record["scale"] ** 2
    return float(record["time_scale"] * per_frame)


def _is_small(record: saved_network.Record, checkpoint: Path, lr: Store, split: str) -> bool:
    """Whether a network and its clips are so small that other stages may share their GPU."""
    from pipelines.runtime import placement

    has_few_parameters = not record.get("pretrained") and checkpoint.stat().st_size < 2 * 10**7
    return has_few_parameters and placement.pixels(lr, lr.names(split)) < 5 * 10**6


def _time_scale(record: saved_network.Record, lr: Clip, any_rate: bool) -> int:
    """Return how many times higher the frame rate of the restored clip is than the LR clip's."""
    return fit.time_factor(lr) if any_rate else record["time_scale"]


def _misfit(
    record: saved_network.Record, hr: Store, lr: Store, clips: list[str], any_rate: bool
) -> str | None:
    """Return why the restored frames would not match the HR frames in size or time, or None."""
    scale = None if record["any_scale"] else record["scale"]
    first = lr.clip(clips[0])
    if any_rate and record["time_scale"] > 1 and any(lr.clip(clip).frames == 1 for clip in clips):
        return "the network interpolates between frames, and an LR clip has only one"
    if not fit.has_truth(first):
        corpus_scale = first.attributes.parameters["crop"][0] / first.attributes.height
        if scale in (None, corpus_scale) and _time_scale(record, first, any_rate) == 1:
            return None
        return (
            f"the corpus is restored at a scale of {corpus_scale:g} and its own frame rate, "
            "and the network has others"
        )
    for clip in clips:
        time_scale = _time_scale(record, lr.clip(clip), any_rate)
        reason = fit.misfit(hr.clip(clip), lr.clip(clip), scale, time_scale)
        if reason:
            return reason
    return None


def _priors(job: Job, record: saved_network.Record) -> dict[str, Path]:
    """Return the store of each of a method's priors on a pair, by the network's keyword.

    The result is empty if the method has no prior, or one of them does not exist on this pair.

    Raises:
        VSRError: the method's priors are not those that its network reads.
    """
    method, corpus, degradation = job.keys
    if not job.loaded.priors_for(method):
        return {}
    frames = f"lr/{corpus}/{degradation}"
    stores = assignment.stores(job.root, job.loaded, method, frames, record["priors"])
    return stores if job.entry.values["priors"] else {}


if __name__ == "__main__":
    main(RESTORE, run)
