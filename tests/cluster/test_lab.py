"""A study goes from a laptop to a cluster of separate hosts, and comes back as a report."""

from __future__ import annotations

import json
import re
import shutil
import time
from contextlib import suppress
from functools import partial

import cv2
import psutil
import pytest
import yaml
from skimage import data

from pipelines import params, weights
from pipelines.evaluation import results
from pipelines.training import state
from tests.cluster.hosts import hosts
from tests.cluster.lab import S3, WORKERS, Lab, lacking
from tests.support import choices, side
from tests.support.own_method import shrink
from tests.support.project import IDENTITY, ROOT, smallest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3000)]

STUDY = "home/study"
REMOTE = f"dvc remote add --default store s3://lab/vsr; dvc remote modify store endpointurl {S3}"
PROGRESS = "head/home/vsr-jobs/*/.vsr/work/*/progress.log"
CHECKPOINT = "head/home/vsr-jobs/*/.vsr/work/*/last.pt"


@pytest.fixture
def lab(request):
    """A running lab. An indirect parameter replaces variables of its environment."""
    if reason := lacking():
        pytest.skip(reason)
    with hosts() as made:
        lab = Lab(made)
        made.environment |= {
            "VSR_WEIGHTS": str(made.folder),
            "VSR_TRAIN_WORKERS": "2",
            "VSR_CHECKPOINTS": "s3://lab/checkpoints",
            "VSR_CHECKPOINT_SECONDS": "3",
            **getattr(request, "param", {}),
        }
        (next(made.folder.glob("env/lib/*/site-packages")) / "own.pth").write_text(
            f"{made.disk}/lib"
        )
        for worker in WORKERS:
            (made.folder / worker / "lib").mkdir()
            (made.folder / worker / "lib/of_workers.py").write_text("SCALE = 4")
        lab.start_ray()
        lab.start_services()
        yield lab


def prepare(lab, corpus, edit=lambda tree: None):
    """Make the laptop's workspace for a corpus in ../clips, ingest and push it; return its folder."""
    lab.hosts.run("laptop", "vsr", "init", "study")
    root = lab.hosts.folder / "laptop" / STUDY
    tree = choices.shipped(root)
    smallest(tree)
    tree["corpora"] = {"mine": {"source": "../clips", "split": "train", **corpus}}
    tree["experiments"]["basicvsr_bi"]["corpus"] = "mine"
    tree["tests"]["corpora"] = {"mine": tree["tests"]["corpora"]["parallax"]}
    tree["baselines"] = {}
    edit(tree)
    choices.put(root, tree)
    (typed,) = re.findall(r"^vsr repro ingest.*", (ROOT / "infra/README.md").read_text(), re.M)
    lab.hosts.run("laptop", "sh", "-ec", f"{REMOTE}; {typed}", cwd=STUDY)
    return root


def stages(log, event):
    return set(re.findall(rf"\[(\S+)\] {event}", log))


NETWORK = """import torch
from of_workers import SCALE
from torch import nn
from torch.utils.checkpoint import checkpoint


class Net(nn.Module):
    def __init__(self, ballast=1):
        super().__init__()
        with open("kernel.txt") as file:
            self.last = nn.Conv2d(3, 3 * SCALE**2, int(file.read()))
        self.norm = nn.BatchNorm2d(3)
        self.unused = nn.Parameter(torch.ones(ballast))
        self.frozen = nn.Parameter(torch.rand(3), requires_grad=False)

    def forward(self, x):
        detail = nn.functional.pixel_shuffle(checkpoint(self.last, self.norm(x), use_reentrant=True), SCALE)
        return nn.functional.interpolate(x, scale_factor=SCALE) + 0.01 * detail
"""
"""A class with all that several workers make hard. The head lacks the package that it imports."""


STEPS = """class Dim:
    def __init__(self, gain):
        with open("kernel.txt") as file:
            self.gain = gain ** int(file.read())

    def __call__(self, frames):
        return frames * self.gain


def negative(frames):
    return 1 - frames
"""
"""Degradation steps that a worker's forked sample processes have to load for themselves."""


def own_network(tree, **options):
    network = {"class": "networks/net.py:Net", "scale": 4, "takes": "image"}
    small = tree["methods"]["basicvsr"]["small"] | {"network": network, "options": options}
    small["training"] |= {"initial": "default", "ema": None}
    tree["methods"]["own"] = {"small": small}
    tree["experiments"]["basicvsr_bi"]["method"] = "own"


def own_degradation(tree):
    """Train on samples that a class with a range and a function inside `choice` degrade."""
    own_network(tree)
    own = {"op": "own", "takes": "frame"}
    dim = own | {"code": "networks/steps.py:Dim", "options": {"gain": {"low": 0.8, "high": 1}}}
    negative = own | {"code": "networks/steps.py:negative"}
    options = [{"share": 0.5, "steps": steps} for steps in ([], [negative])]
    steps = [dim, {"op": "choice", "of": options}, {"op": "bicubic", "scale": 4}]
    tree["methods"]["own"]["small"]["training"]["degradation"] = steps
    tree["experiments"]["basicvsr_bi"]["degradation"] = "in_step"


def prepare_pans(lab, edit=own_network):
    for row, clip in enumerate("abc"):
        folder = lab.hosts.folder / "laptop/home/clips" / clip
        folder.mkdir(parents=True)
        for t in range(4):
            cv2.imwrite(str(folder / f"{t}.png"), data.coffee()[99 * row :][:64, t : t + 96])
    root = prepare(lab, {"kind": "frames", "splits": {"c": "test"}}, edit)
    (root / "networks/net.py").write_text(NETWORK)
    (root / "networks/steps.py").write_text(STEPS)
    (root / "kernel.txt").write_text("1")
    commit = f"git add kernel.txt && git {' '.join(IDENTITY)} commit --message kernel"
    lab.hosts.run("laptop", "sh", "-ec", commit, cwd=STUDY)
    return root


def test_local_footage_is_trained_on_two_hosts_and_reported_on_the_laptop(lab):
    root = prepare_pans(lab)
    log = lab.hosts.run("laptop", "vsr", "submit", cwd=STUDY)
    assert "ingest@mine" in stages(log, "downloaded") and not stages(log, "failed"), log
    assert stages(log, "uploaded") == stages(log, "done") > {"train@basicvsr_bi", "report"}
    assert log.index("[train@basicvsr_bi] uploaded") < log.index("[report] done")
    (cell,) = results.load(root / "results")
    assert cell.lead.metrics["psnr"] > 15 and (root / "report/index.html").is_file()
    assert (root / "data/trained/basicvsr_bi/model.safetensors").is_file()
    assert not (root / "data/restored").exists() and not (root / "data/lr/mine/bi_x4").exists()
    runs = "import mlflow; print(mlflow.search_runs(experiment_names=['vsr/methods']).status)"
    assert "FINISHED" in lab.python(runs)
    assert lab.hosts.environment["AWS_SECRET_ACCESS_KEY"] not in log


@pytest.mark.long
def test_a_submitted_trial_forecasts_for_each_worker_and_leaves_nothing(lab):
    root = prepare_pans(lab)
    lock = (root / "dvc.lock").read_text()
    log = lab.hosts.run("laptop", "vsr", "submit", "--trial", cwd=STUDY)
    print(log)
    assert "The trial passed" in log and "report" in stages(log, "done")
    assert all(f"{worker}: a training reads" in log for worker in WORKERS)
    assert not stages(log, "uploaded") and (root / "dvc.lock").read_text() == lock
    assert not (root / "report").exists()
    assert "vsr/methods" not in lab.python("import mlflow; print(mlflow.search_experiments())")


@pytest.mark.long
def test_a_whole_method_of_the_workspace_runs_on_the_workers(lab):
    lab.hosts.run("laptop", "vsr", "init", "study", "--study", "own_method")
    root = lab.hosts.folder / "laptop" / STUDY
    tree = choices.shipped(root)
    shrink(tree)
    choices.put(root, tree)
    lab.hosts.run("laptop", "sh", "-ec", REMOTE, cwd=STUDY)
    log = lab.hosts.run("laptop", "vsr", "submit", cwd=STUDY)
    own = {"degrade@photos-ringing_x4", "prior@dino-photos-ringing_x4", "train@dino_1"}
    assert own < stages(log, "done") and not stages(log, "failed"), log
    assert {cell.prior["name"] for cell in results.load(root / "results")} == {"dino", "blank"}
    assert "dino_helps" in (root / "report/claims.csv").read_text()


@pytest.mark.long
def test_a_network_reads_depth_from_files_on_the_workers(lab):
    """The manual's examples: depth as PNG files to train on, and a corpus that a function reads."""
    assert sum(text.count("\n") for text in side.PYTHON.values()) < 30
    lab.hosts.run("laptop", "vsr", "init", "study")
    root = lab.hosts.folder / "laptop" / STUDY
    side.write_footage(root.parent)
    for name, text in side.PYTHON.items():
        (root / name).write_text(text)
    tree = choices.shipped(root)
    smallest(tree)
    side.use_examples(tree)
    tree["baselines"] = {}
    choices.put(root, tree)
    ingest = f"{REMOTE}; vsr repro ingest && dvc push --run-cache"
    lab.hosts.run("laptop", "sh", "-ec", ingest, cwd=STUDY)
    log = lab.hosts.run("laptop", "vsr", "submit", cwd=STUDY)
    print(log)
    done = {"prior@metres-rgbd-bi_x4", "prior@metres-scans-bi_x4", "train@with_depth"}
    assert done < stages(log, "done") and not stages(log, "failed")
    of_files, of_code = results.load(root / "results")
    assert of_files.prior["model"]["side"] == "depth"
    assert of_files.lead.metrics["psnr"] == of_code.lead.metrics["psnr"] > 15


def wait_until(condition, job):
    while not condition():
        assert job.poll() is None, job.log.read_text()
        time.sleep(1)


ITERATIONS = 2500


def many_steps(tree):
    own_network(tree)
    tree["methods"]["own"]["small"]["training"] |= {"iterations": ITERATIONS, "validate_every": 250}


@pytest.mark.long
@pytest.mark.parametrize("lab", [{"VSR_CHECKPOINTS": "", "VSR_TRAIN_WORKERS": "1"}], indirect=True)
def test_a_job_of_rays_own_command_is_stopped_and_the_rayjob_resumes_it(lab):
    """The commands are those of the manual and of job.yaml. Each job gets a new folder."""
    root = prepare_pans(lab, many_steps)
    # The laptop gets no own-code.lock from these jobs, so it has to import the network itself.
    (root / "networks/net.py").write_text(
        NETWORK.replace("from of_workers import SCALE", "SCALE = 4")
    )
    laptop = partial(lab.hosts.run, "laptop", cwd=STUDY)
    (typed,) = re.findall(r"^ray job submit.*", (ROOT / "infra/README.md").read_text(), re.M)
    job = lab.hosts.start("laptop", "sh", "-ec", typed, cwd=STUDY)
    unpacked = "head/ray/session_2*/runtime_resources/working_dir_files/*"
    wait_until(lambda: any(lab.hosts.folder.glob(f"{unpacked}/.vsr/work/*/last.pt")), job)
    laptop("ray", "job", "stop", re.search(r"raysubmit_\w+", job.log.read_text())[0])
    job.wait()
    (checkpoint,) = lab.hosts.folder.glob(f"{unpacked}/.vsr/work/*/last.pt")
    step = state.load(checkpoint)["step"]
    shutil.rmtree(checkpoint.parents[2])
    assert 0 < step < ITERATIONS, job.log.read_text()

    manual = (ROOT / "infra/kuberay/README.md").read_text()
    (archive,) = re.findall(r"^git archive.*", manual, re.M)
    commit = f"git add --all && git {' '.join(IDENTITY)} commit --message study"
    laptop("sh", "-ec", f"{commit}; {archive}\nmv study.zip ..")
    lab.python(
        "import boto3; boto3.client('s3').upload_file('study.zip', 'lab', 'study-COMMIT.zip')"
    )
    spec = yaml.safe_load((ROOT / "infra/kuberay/job.yaml").read_text())["spec"]
    environment = json.dumps(yaml.safe_load(spec["runtimeEnvYAML"])).replace("BUCKET", "lab")
    submit = "ray", "job", "submit", "--runtime-env-json", environment, "--"
    log = laptop(*submit, *spec["entrypoint"].split())
    print(job.log.read_text(), log)
    assert f"resuming at step {step}/{ITERATIONS}" in log and "report" in stages(log, "uploaded")
    assert not any(lab.hosts.folder.glob("head/home/vsr-jobs/checkpoints/*"))
    runs = "import mlflow; print(*mlflow.search_runs(experiment_names=['vsr/methods']).status)"
    statuses = lab.python(runs)
    assert "FINISHED" in statuses and "KILLED" not in statuses  # the stopped run was continued

    (root / "notes.txt").write_text("An edit gives the job a new folder.")
    for log in laptop("sh", "-ec", typed), laptop("vsr", "repro", "--pull"):
        assert "train@basicvsr_bi" in stages(log, "downloaded") - stages(log, "done"), log
    (cell,) = results.load(root / "results")
    assert cell.lead.metrics["psnr"] > 15


@pytest.mark.long
def test_a_worker_that_is_lost_at_the_start_does_not_stall_the_training(lab):
    prepare_pans(lab, own_degradation)
    job = lab.hosts.start("laptop", "vsr", "submit", "train@basicvsr_bi", cwd=STUDY)
    wait_until(lambda: any(lab.hosts.folder.glob(PROGRESS)), job)
    lab.hosts.cable("worker2", "down")
    lost = time.monotonic()
    wait_until(lambda: any(lab.hosts.folder.glob(CHECKPOINT)), job)
    print(f"the first checkpoint came {time.monotonic() - lost:.0f} s after the loss")
    assert job.wait() == 0, job.log.read_text()
    assert "train@basicvsr_bi" in stages(job.log.read_text(), "done")


@pytest.mark.long
def test_a_checkpoint_and_a_resume_pass_through_the_head_in_chunks(lab):
    lab.hosts.environment["VSR_CHECKPOINT_SECONDS"] = "3600"
    prepare_pans(lab, partial(own_network, ballast=500_000_000))  # 2 GB
    job = lab.hosts.start("laptop", "vsr", "submit", "train@basicvsr_bi", cwd=STUDY)
    wait_until(lambda: any(lab.hosts.folder.glob(PROGRESS)), job)
    before_training = lab.hosts.memory("head")
    (progress,) = lab.hosts.folder.glob(PROGRESS)
    wait_until(lambda: "step" in progress.read_text(), job)
    assert not [*progress.parent.glob("*last.pt*")]
    used = []

    def watch(condition):
        wait_until(lambda: used.append(lab.hosts.memory("head")) or condition(), job)

    watch(lambda: any(lab.hosts.folder.glob(CHECKPOINT)))
    for process in lab.hosts.processes("worker2"):
        if "RayTrainWorker" in " ".join(process.cmdline()):
            process.kill()
    watch(lambda: "] done in" in job.log.read_text().partition("resuming at step 2")[2])
    print(f"the head's bytes: {before_training:,}, {used[0]:,} in training, {max(used):,} at most")
    assert max(used) - used[0] < 1e9


def with_priors_and_a_claim(tree):
    small = tree["methods"]["basicvsr"]["small"]
    small["training"] |= {"iterations": 200, "validate_every": 200}
    tree["methods"]["basicvsr"]["wide"] = small | {"options": small["options"] | {"channels": 8}}
    tree["experiments"]["wide"] = tree["experiments"]["basicvsr_bi"] | {"profile": "wide"}
    tree["claims"] = {
        "width": {
            "with": "wide",
            "without": "basicvsr_bi",
            "degradation": "bi_x4",
            "metric": "psnr",
        }
    }
    shipped = choices.shipped(ROOT, choices.SYSTEMS)
    tree["priors"] = shipped["priors"]
    tree["priors"]["raft"]["enlarge"] = 2
    tree["degradations"] = tree["tests"]["degradations"] = ["bi_x4", "bi_x4_t2"]
    tree["masks"] = {"sam": {"prior": "sam_tiny", "frames": "lr/mine/bi_x4"}}
    tree["flows"] = {"raft": {"prior": "raft", "frames": "lr/mine/bi_x4_t2"}}
    tree["methods"] |= {name: shipped["methods"][name] for name in ("seem_lite", "cascade")}
    tree["baselines"] = {
        "seem": shipped["baselines"]["seem_lite_sam"],
        "cascade": shipped["baselines"]["cascade_flow"] | {"prior": "raft"},
    }


@pytest.mark.long
def test_a_study_of_real_footage_survives_outages(shared_data, shared_weights, lab):
    if not (sam := weights.local("sam2.1_hiera_tiny")):
        pytest.skip("needs SAM: run `vsr weights --download sam2.1_hiera_tiny`")
    shutil.copytree(sam, lab.hosts.folder / sam.name)
    shutil.copy(shared_weights / "raft_small_torchvision.pth", lab.hosts.folder)
    shutil.copytree(shared_data / "scenes", lab.hosts.folder / "laptop/home/clips")
    root = prepare(lab, {"kind": "videos", "splits": {"camel": "test"}}, with_priors_and_a_claim)
    job = lab.hosts.start("laptop", "vsr", "submit", cwd=STUDY)

    wait_until(lambda: any(lab.hosts.folder.glob(CHECKPOINT)), job)
    lab.hosts.cable("worker2", "down")
    wait_until(lambda: "with 1 instead of 2 workers" in job.log.read_text(), job)
    lab.s3.kill()
    time.sleep(60)
    lab.start_s3()
    wait_until(lambda: re.search(r"\[train@\w+\] uploaded", job.log.read_text()), job)
    for name in "head", *WORKERS:
        lab.hosts.kill(name)
    assert job.wait()
    lab.hosts.erase("head")
    lab.hosts.cable("worker2", "up")
    lab.start_ray()

    log = lab.hosts.run("laptop", "vsr", "submit", cwd=STUDY)
    print(job.log.read_text(), log)
    assert stages(job.log.read_text(), "uploaded") & stages(log, "done") <= {
        "code",
        "source@mine",
    }
    assert {"masks@sam", "flows@raft"} <= stages(job.log.read_text() + log, "done")
    assert "width" in (root / "report/claims.csv").read_text()
    verdicts = "import mlflow; print(mlflow.search_runs(experiment_names=['vsr/claims'])['tags.vsr.verdict'])"
    assert "not significant" in lab.python(verdicts)  # as one test clip must give


def training_hosts(lab):
    """The workers on which a training's process runs."""
    found = set()
    for host in WORKERS:
        for process in lab.hosts.processes(host):
            with suppress(psutil.Error):
                if "RayTrainWorker" in " ".join(process.cmdline()):
                    found.add(host)
    return found


@pytest.mark.long
def test_the_study_of_footage_is_scored_on_the_workers(lab, shared_data):
    """Three methods of a comparison, of which two train at a time, each on its own host."""
    lab.hosts.environment["VSR_TRAIN_WORKERS"] = "1"
    videos = lab.hosts.folder / "laptop/home/videos"
    videos.mkdir()
    for name in "camel", "flower", "sintel":
        (videos / f"{name}.mp4").symlink_to(shared_data / f"scenes/{name}.mp4")
    lab.hosts.run("laptop", "vsr", "init", "study", "--footage", "videos")
    root = lab.hosts.folder / "laptop" / STUDY
    text = (root / "params.yaml").read_text()
    for key, value in {
        "excerpts": "{frames: 7, per_video: 1, height: 128, width: 192}}",
        "methods": "[basicvsr, dap, edvr]",
        "degradations": "[bi_x4]",
        "training": "{iterations: 20}",
        "references": "[bicubic]",
    }.items():
        text, count = re.subn(f" {key}: .*", f" {key}: {value}", text)
        assert count == 1, key
    (root / "params.yaml").write_text(text)
    ingest = f"{REMOTE}; vsr repro ingest && dvc push --run-cache"
    lab.hosts.run("laptop", "sh", "-ec", ingest, cwd=STUDY)

    job = lab.hosts.start("laptop", "vsr", "submit", "--jobs", "2", cwd=STUDY)
    seconds_on_both = 0
    while job.poll() is None:
        seconds_on_both += training_hosts(lab) == set(WORKERS)
        time.sleep(1)
    log = job.log.read_text()
    print(log, f"both workers trained at once for about {seconds_on_both} s")
    assert job.returncode == 0 and not stages(log, "failed")
    assert seconds_on_both
    assert not {"split@footage", "ingest@footage"} & stages(log, "done")
    (suite,) = params.load(root / "params.yaml").suites.values()
    psnr = {cell.method: cell.lead.metrics["psnr"] for cell in results.load(root / "results")}
    assert psnr.keys() == set(suite.methods) and len(psnr) == 4
    assert min(psnr.values()) > psnr["bicubic"] - 1
    assert (root / "report/excerpts/footage.jpg").is_file()
