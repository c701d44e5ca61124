"""Train the demo's small methods in this process, without Ray, and print what they gain over
bicubic.

Needs the demo's data (`dvc repro ingest degrade masks`). What a method starts from is taken from
data/trained, or trained first, once. `python -m benchmarks.quality.train_small [method …]
[--profiles PROFILE …] [--seeds SEED …] [--degradations NAME …] [--iterations N]
[--zero-priors]`: `--profiles` replaces the profile of `params.yaml` by each of these, for ablations; `--seeds`
trains with each of these seeds, and the last table has the mean and the standard deviation;
`--degradations` tests under these alone; `--iterations` replaces the number of steps;
`--zero-priors` trains and tests a guided network with priors that are all zero.
"""

from __future__ import annotations

import argparse
import shutil
import tempfile
import time
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import torch

from models import Network
from pipelines import networks, params
from pipelines.clips.store import Store
from pipelines.metrics import luma, psnr
from pipelines.monitoring.progress import TrainingLog
from pipelines.params import Experiment, Params, Schedule
from pipelines.params.references import IN_STEP, NO_PRIOR, SCRATCH
from pipelines.priors import kinds
from pipelines.restoring.restore import restore
from pipelines.support.errors import VSRError
from pipelines.training import loop, saved_network
from pipelines.training.loop import Task
from pipelines.training.restoration import Restoration
from pipelines.training.state import final_weights
from stages.common import prior_store
from stages.start import task_builder as start_task_builder
from stages.train import task_builder

DATA = params.ROOT / "data"


def main(
    names: Sequence[str],
    profiles: Sequence[str] = (),
    seeds: Sequence[int] = (),
    degradations: Sequence[str] = (),
    iterations: int | None = None,
    zero_priors: bool = False,
) -> None:
    """Train each method, and what it starts from, on one thread, and print PSNR on Y of the test
    clips.
    """
    torch.set_num_threads(1)
    loaded = params.load()
    found: dict[tuple[str, str], list[float]] = {}
    with tempfile.TemporaryDirectory() as folder:
        for name in names or list(loaded.experiments):
            chosen = params.entry("experiment", loaded.experiments, name)
            for profile in profiles or [chosen.profile]:
                params.entry(f"profile of {chosen.method}", loaded.methods[chosen.method], profile)
                for seed in seeds or [chosen.seed]:
                    loaded.experiments[name] = chosen.model_copy(
                        update={"profile": profile, "seed": seed}
                    )
                    shutil.rmtree(Path(folder) / name, ignore_errors=True)
                    _make(loaded, name, Path(folder), iterations, zero_priors)
                    network = networks.load(Path(folder) / name / saved_network.WEIGHTS)
                    for degradation, mean in _table(
                        loaded, name, network, degradations, zero_priors
                    ).items():
                        found.setdefault((f"{name} ({profile})", degradation), []).append(mean)
            loaded.experiments[name] = chosen
            shutil.rmtree(Path(folder) / name)
    if len(seeds) > 1:
        print(f"PSNR on Y, mean and standard deviation over {len(seeds)} seeds")
        for (trained, degradation), means in found.items():
            print(
                f"{trained:44} {degradation:10} {np.mean(means):7.3f} {np.std(means, ddof=1):6.3f}"
            )


def _make(
    loaded: Params,
    name: str,
    folder: Path,
    iterations: int | None = None,
    zero_priors: bool = False,
) -> None:
    """Train a network into `folder/<name>`, in the layout of data/trained, unless it is there."""
    if (folder / name).exists():
        return
    task: Task
    if name in loaded.starts:
        start = loaded.starts[name]
        if start.training is None:
            raise VSRError(f"the start {name} is not trained here: name a method whose start is.")
        schedule: Schedule = start.training
        task = start_task_builder(start)()
        network = networks.create(start.network, **start.options)
    elif name in loaded.experiments:
        chosen = loaded.experiments[name]
        profile = loaded.methods[chosen.method][chosen.profile]
        training = chosen.training(profile)
        if training is None:
            raise VSRError(
                f"the profile {chosen.profile} of {chosen.method} has no training: name another method."
            )
        if iterations:
            training = training.model_copy(update={"iterations": iterations})
        if chosen.start == SCRATCH:
            (folder / SCRATCH).mkdir(exist_ok=True)
            (folder / SCRATCH / saved_network.RECORD).write_text(
                '{"name": "scratch", "notes": [], "parts": []}'
            )
        elif (DATA / "trained" / chosen.start).exists():
            shutil.copytree(
                DATA / "trained" / chosen.start, folder / chosen.start, dirs_exist_ok=True
            )
        else:
            _make(loaded, chosen.start, folder)
        schedule = training
        task = task_builder(loaded, chosen, profile, training, folder / chosen.start)[0]()
        if zero_priors:
            assert isinstance(task, Restoration)
            task.network.register_forward_pre_hook(_without_priors, with_kwargs=True)
        network = networks.create(chosen.method, **profile.options)
    else:
        raise VSRError(f"{name} is not trained here: name a method whose start is.")
    network.load_state_dict(_fit(name, task, schedule))
    saved_network.write(
        folder / name, network, {"name": name, "notes": ["trained by this benchmark"]}
    )


def _fit(name: str, task: Task, schedule: Schedule) -> dict[str, torch.Tensor]:
    progress = TrainingLog(schedule.iterations, partial(print, f"{name}:", flush=True))
    began, used = time.monotonic(), time.process_time()
    state = loop.fit(task, schedule, on_log=progress.log, on_validate=progress.validated)
    print(
        f"{name}: {time.monotonic() - began:.0f} s, of which on the processor {time.process_time() - used:.0f} s"
    )
    return final_weights(state)


def _without_priors(
    network: Network, clip: tuple[Any, ...], given: dict[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """A forward pre-hook that replaces a network's priors by zeros."""
    return clip, {
        name: torch.zeros_like(value) if name in network.priors else value
        for name, value in given.items()
    }


def _table(
    loaded: Params, name: str, network: Network, degradations: Sequence[str], zero_priors: bool
) -> dict[str, float]:
    """Print a line per test clip and return the mean PSNR under every degradation.

    Tests under `degradations`; if there are none, under the degradation learnt, or under every
    tested one if it is drawn in the step.
    """
    chosen = loaded.experiments[name]
    test = params.entry("tested corpus", loaded.tests.corpora, chosen.corpus)
    hr = Store(DATA / "hr" / chosen.corpus)
    learnt = loaded.tests.degradations if chosen.degradation == IN_STEP else [chosen.degradation]
    means = {}
    for degradation in degradations or learnt:
        path = DATA / "lr" / chosen.corpus / degradation
        if not path.exists():
            print(f"{degradation}: no LR clips, left out")
            continue
        lr = Store(path)
        rows = []
        for clip in hr.split(test.split):
            height, width = lr.clips[clip.name].attributes.parameters["crop"]
            truth = [frame[:height, :width] for frame in hr.frames(clip.name)]
            priors = (
                _priors(network, chosen, clip.name, zero_priors) if chosen.prior != NO_PRIOR else {}
            )
            row = []
            for restorer, seen in ((networks.create("bicubic"), {}), (network, priors)):
                size = (height, width) if restorer.any_scale else None
                restored = restore(
                    restorer,
                    lr.frames(clip.name),
                    window=test.passes.window,
                    overlap=test.passes.overlap,
                    priors=seen,
                    size=size,
                )
                row.append(
                    np.mean(
                        [
                            psnr(luma(ours), luma(true))
                            for ours, true in zip(restored, truth, strict=True)
                        ]
                    )
                )
            rows.append(row)
            print(f"{clip.name:24} {row[0]:7.3f} {row[1]:7.3f} {row[1] - row[0]:+7.3f}")
        mean = np.mean(rows, axis=0)
        means[degradation] = float(mean[1])
        print(
            f"{name} ({chosen.profile}) {degradation} {mean[0]:7.3f} {mean[1]:7.3f} {mean[1] - mean[0]:+7.3f}  (PSNR on Y: bicubic, trained, gain)\n"
        )
    return means


def _priors(
    network: Network, chosen: Experiment, clip: str, zero: bool
) -> dict[str, Iterator[np.ndarray]]:
    store = Store(prior_store(chosen.prior, f"lr/{chosen.corpus}/{chosen.degradation}"))
    planes = {name: kinds.clip_planes(kinds.get(name), store, clip) for name in network.priors}
    return {name: map(np.zeros_like, found) for name, found in planes.items()} if zero else planes


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="method")
    parser.add_argument("--profiles", nargs="+", default=(), metavar="PROFILE")
    parser.add_argument("--seeds", nargs="+", type=int, default=(), metavar="SEED")
    parser.add_argument("--degradations", nargs="+", default=(), metavar="NAME")
    parser.add_argument("--iterations", type=int, metavar="N")
    parser.add_argument("--zero-priors", action="store_true")
    options = parser.parse_args()
    main(**vars(options))
