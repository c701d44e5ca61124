"""The job of infra/slurm with stand-ins for Slurm's commands, and the checkpoint that it asks for."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
import torch

from pipelines.params import ROOT
from pipelines.training import loop
from pipelines.training.state import final_weights, load, save
from tests.support.networks.toys import Gan, recipe
from tests.support.processes import run_ranks


def job(folder: Path, vsr: str, seconds: int) -> tuple[subprocess.CompletedProcess[str], list[str]]:
    """Run the script as a job of two nodes with four GPUs each, that has `seconds` left; also
    returns the commands that it gave.
    """
    bodies = {
        "srun": "",
        "scontrol": "",
        "squeue": f"echo $(($(date +%s) + {seconds}))",
        "vsr": vsr,
    }
    for name, body in bodies.items():
        (folder / name).write_text(f'#!/bin/sh\necho "{name} $*" >> "{folder}/calls"\n{body}\n')
    (folder / "python").write_text(
        f'#!/bin/sh\ncase "$2" in *ray.init*) ;; *) exec "{sys.executable}" -S "$@";; esac\n'
    )
    for name in (*bodies, "python"):
        (folder / name).chmod(0o755)
    slurm = {"JOB_ID": "7", "JOB_NUM_NODES": "2", "GPUS_ON_NODE": "4", "CPUS_PER_TASK": "16"}
    environment = {f"SLURM_{name}": value for name, value in slurm.items()} | {
        "SLURMD_NODENAME": "first",
        "VSR_SLURM_MARGIN": "1",
    }
    environment["PATH"] = f"{folder}{os.pathsep}{os.environ['PATH']}"
    command = ["bash", str(ROOT / "infra/slurm/repro.sbatch"), "--jobs", "2"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120)
    return done, (folder / "calls").read_text().splitlines()


@pytest.mark.parametrize("status", [0, 1])
def test_a_job_that_ends_in_time_is_not_requeued(tmp_path: Path, status: int) -> None:
    done, calls = job(
        tmp_path,
        f'echo "$VSR_GPUS $RAY_AUTH_MODE $RAY_AUTH_TOKEN $RAY_ADDRESS"; exit {status}',
        3600,
    )
    gpus, mode, token, address = done.stdout.split()
    assert (done.returncode, gpus, mode, len(token)) == (status, "8", "token", 64)
    assert "vsr repro --jobs 2" in calls and not any(
        call.startswith("scontrol") or token in call for call in calls
    )
    (head,), (other,) = (
        [call for call in calls if option in call]
        for option in ("--nodelist=first", "--exclude=first")
    )
    assert (
        f"--head --port={address.rpartition(':')[2]} " in head and f"--address={address} " in other
    )


@pytest.mark.slow
def test_a_job_is_requeued_at_its_limit(tmp_path: Path) -> None:
    done, calls = job(tmp_path, "exec sleep 100", 4)
    assert "scontrol requeue 7" in calls and "is requeued" in done.stdout


def test_a_limit_within_the_margin_is_refused(tmp_path: Path) -> None:
    done, calls = job(tmp_path, "", 0)
    assert done.returncode == 1 and "raise --time" in done.stderr and len(calls) == 1


def _rank(rank: int, folder: Path) -> None:
    """The time has come only on the clock of the second rank, and a sharded state needs both."""
    torch.set_num_threads(1)
    torch.distributed.init_process_group(
        "gloo", init_method=f"file://{folder}/meet", rank=rank, world_size=2
    )
    keep = (lambda step, state: save(state, folder / f"{step}.pt")) if rank == 0 else None
    at = time.time() + (3600 if rank == 0 else 0)
    loop.fit(
        Gan(folder),
        recipe(validate_every=4),
        rank=rank,
        world=2,
        sharded=True,
        on_checkpoint=keep,
        checkpoint_at=at,
    )
    torch.distributed.destroy_process_group()


def test_a_training_writes_one_checkpoint_at_a_given_time(tmp_path: Path) -> None:
    run_ranks(_rank, tmp_path)
    assert sorted(path.stem for path in tmp_path.glob("*.pt")) == ["1", "4", "8"]
    resumed = loop.fit(Gan(tmp_path), recipe(validate_every=4), resume=load(tmp_path / "1.pt"))
    torch.testing.assert_close(
        final_weights(resumed), final_weights(load(tmp_path / "8.pt")), rtol=1e-4, atol=1e-5
    )
