"""Jobs on a remote cluster: what is sent, and a complete job on a Ray head on this machine."""

from __future__ import annotations

import hashlib
import json
import os
import platform
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import zipfile
from collections.abc import AsyncIterator, Iterator
from importlib import metadata
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ray.runtime_env import RuntimeEnv

from pipelines.runtime import job, submit
from pipelines.runtime.storage import package, sent_files
from pipelines.runtime.submission import Submission, not_forwarded, pack, submission
from pipelines.runtime.submit import save_lock
from pipelines.support.errors import VSRError
from tests.support.project import IDENTITY, Project, clone, smallest, wheel, workspace
from tests.support.servers import free_port, ray_start

DEGRADE = "degrade@parallax-bi_x4"
SECRETS = {"AWS_ACCESS_KEY_ID": "idNotToBeShown", "AWS_SECRET_ACCESS_KEY": "keyNotToBeShown"}


def git(root: Path, *words: str) -> str:
    return subprocess.run(
        ["git", *IDENTITY, *words], cwd=root, check=True, capture_output=True, text=True
    ).stdout


@pytest.fixture
def root(initialised: Path, tmp_path: Path) -> Path:
    """A DVC repository with a commit and a remote."""
    root = tmp_path / "home"
    shutil.copytree(initialised, root)
    (root / ".dvc" / "config").write_text(
        "[core]\n    remote = store\n['remote \"store\"']\n    url = s3://bucket/vsr\n"
    )
    (root / "models").mkdir()
    (root / ".gitignore").write_text("ignored\n")
    (root / "code.py").write_text("one = 1\n")
    git(root, "add", "--all")
    git(root, "commit", "--quiet", "--message", "first")
    return root


def of(root: Path, *targets: str, **environment: str) -> Submission:
    return submission(root, targets, 2, environment)


@pytest.mark.slow
def test_the_same_work_has_the_same_key(root: Path) -> None:
    clean = of(root)
    assert (
        not clean.diff and clean.edited == "" and clean.key == of(root, VSR_TRAIN_WORKERS="2").key
    )
    assert (
        clean.key.startswith(git(root, "rev-parse", "HEAD")[:8])
        and of(root, "bicubic").key != clean.key
    )
    (root / "ignored").write_text("x")
    assert of(root).key == clean.key
    (root / "code.py").write_text("one = 2\n")
    edited = of(root)
    assert (
        edited.key != clean.key
        and edited.edited in edited.description()
        and edited.files == ("code.py",)
    )
    (root / "nohup.out").write_text("x")
    (root / "key.pem").write_text("x")
    assert of(root) == edited
    (root / "models/new.py").write_bytes(bytes(range(256)))
    assert of(root).edited not in ("", edited.edited)
    made = of(root)
    assert made.files == ("code.py", "models/new.py")
    (root / "dvc.lock").write_text("stages: {}\n")
    assert (
        of(root).key == made.key and "dvc.lock" in of(root).files
    )  # it is sent, but does not change the key
    (root / "dvc.lock").unlink()
    assert git(root, "status", "--porcelain").splitlines() == [
        " M code.py",
        "?? key.pem",
        "?? models/",
        "?? nohup.out",
    ]  # git's index is left alone


def test_the_job_checks_out_the_submitted_files(root: Path, tmp_path: Path) -> None:
    (root / "code.py").write_text("one = 2  \n")
    (root / "models/new.py").write_bytes(bytes(range(256)))
    wanted = of(root, "bicubic")
    there = tmp_path / "there"
    with pack(wanted) as sent:
        spec = json.loads((sent / "job.json").read_text())
        assert spec["key"] == wanted.key and spec["targets"] == ["bicubic"] and spec["jobs"] == 2
        assert spec["remote"] == {"core.remote": "store", "remote.store.url": "s3://bucket/vsr"}
        assert {path.name for path in sent.iterdir()} == {
            "commit.pack",
            "changes.diff",
            "job.json",
            "job.py",
        }
        job._check_out(sent, there, spec["commit"])
    assert not sent.exists() and git(there, "rev-parse", "HEAD") == git(root, "rev-parse", "HEAD")
    for name in ("code.py", "models/new.py", ".dvc/config"):
        assert (there / name).read_bytes() == (root / name).read_bytes()
    # Runs there are of the commit, and say that it was edited.
    assert git(there, "status", "--porcelain", "--untracked-files=no") == " M code.py\n"


@pytest.mark.slow
def test_secrets_stay_here(root: Path) -> None:
    config = "['remote \"store\"']\n    access_key_id = idNotToBeShown\n    endpointurl = https://s3.example.org\n"
    (root / ".dvc" / "config.local").write_text(config)
    wanted = of(
        root, VSR_GPU_SHARE="0.5", MLFLOW_TRACKING_URI="https://tracker.example.org", **SECRETS
    )
    assert wanted.remote["remote.store.endpointurl"] == "https://s3.example.org" and set(
        not_forwarded(SECRETS)
    ) == set(SECRETS)
    assert wanted.variables == {
        "VSR_GPU_SHARE": "0.5",
        "MLFLOW_TRACKING_URI": "https://tracker.example.org",
    }
    with pack(wanted) as sent:
        assert not any(b"NotToBeShown" in path.read_bytes() for path in sent.iterdir())
    with pytest.raises(
        VSRError,
        match="MLFLOW_TRACKING_URI contains a password, .*: set it in the environment of the cluster",
    ):
        of(root, MLFLOW_TRACKING_URI="https://me:word@tracker.example.org")
    subprocess.run(
        [
            sys.executable,
            "-m",
            "dvc",
            "remote",
            "modify",
            "store",
            "url",
            "s3://me:word@bucket/vsr",
        ],
        cwd=root,
        check=True,
    )
    with pytest.raises(VSRError, match="the address of the DVC remote 'store' contains a password"):
        of(root)
    with (root / ".dvc" / "config").open("a") as shared:
        shared.write("    secret_access_key = keyNotToBeShown\n")
    with pytest.raises(VSRError, match="has the secret `secret_access_key`: move that line"):
        of(root)


@pytest.mark.slow
def test_an_invalid_submission_is_explained(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    subprocess.run([sys.executable, "-m", "dvc", "remote", "remove", "store"], cwd=root, check=True)
    with pytest.raises(
        VSRError, match="there is no default DVC remote, .*`dvc remote add --default store"
    ):
        of(root)
    monkeypatch.delenv("RAY_API_SERVER_ADDRESS", raising=False)
    with pytest.raises(VSRError, match="no cluster is given: set --address"):
        submit.connect(None)
    with pytest.raises(VSRError, match="the cluster at http://127.0.0.1:1 does not answer"):
        submit.connect("http://127.0.0.1:1")
    said = (
        "Traceback (most recent call last):\n"
        + "  File x\n" * 100
        + "ValueError: Package size (513MiB) exceeds the maximum size of 512MiB. To\n"
    )
    with (
        pytest.raises(
            VSRError,
            match=r"a:1 rejects the request \(ValueError: Package size .* remove large files from the commit",
        ),
        submit._translate_errors("a:1"),
    ):
        raise RuntimeError(f"Request failed with status code 500: {said}.")


def test_a_lock_that_was_changed_meanwhile_is_left_alone(root: Path) -> None:
    lock = root / "dvc.lock"
    assert job.unpack(job.pack(b"x" * 10**5)) == b"x" * 10**5 and len(job.pack(b"x" * 10**5)) < 1000
    none, made, more, old = (
        "",
        *(hashlib.sha256(text).hexdigest() for text in (b"made", b"more", b"old")),
    )
    assert save_lock(root, "vsr-1", none, b"made") == lock and lock.read_bytes() == b"made"
    assert save_lock(root, "vsr-2", made, b"more") == lock and lock.read_bytes() == b"more"
    lock.write_bytes(b"changed here")
    beside = save_lock(root, "vsr-3", more, b"most")
    assert beside.read_bytes() == b"most" and lock.read_bytes() == b"changed here"
    assert save_lock(root, "vsr-4", old, b"changed here") == lock


class Cluster:
    """A job server with one job, which writes a dvc.lock."""

    def __init__(self) -> None:
        self.jobs: list[SimpleNamespace] = []

    def get_address(self) -> str:
        return "http://cluster:8265"

    def list_jobs(self) -> list[SimpleNamespace]:
        return self.jobs

    def submit_job(self, submission_id: str, metadata: dict[str, str], **options: object) -> None:
        self.jobs.append(
            SimpleNamespace(submission_id=submission_id, metadata=metadata, status="SUCCEEDED")
        )

    def get_job_info(self, name: str) -> SimpleNamespace:
        return self.jobs[0]

    def stop_job(self, name: str) -> None:
        self.states = iter(("RUNNING", "STOPPED"))

    def get_job_status(self, name: str) -> str:
        self.jobs[0].status = next(self.states)
        return self.jobs[0].status

    async def tail_job_logs(self, name: str) -> AsyncIterator[str]:
        yield f"{job.OWN_CODE} {job.pack(json.dumps(['f', 'kernel.txt', 'abc']).encode())}\n"
        yield f"working\n{job.RESULT} {job.pack(b'of the job')}\n"


@pytest.mark.slow
def test_a_job_that_is_followed_later_leaves_a_changed_lock_alone(root: Path) -> None:
    cluster: Any = Cluster()
    name, new = submit.attach_or_start(cluster, of(root))
    assert new
    (root / "dvc.lock").write_text("changed here")
    assert submit.attach_or_start(cluster, of(root)) == (name, False)
    said: list[str] = []
    assert submit.follow(cluster, name, root, said.append) == (
        "SUCCEEDED",
        root / ".vsr/jobs" / f"{name}.dvc.lock",
    )
    assert (root / "dvc.lock").read_text() == "changed here" and said == ["working"]
    assert "kernel.txt" in (root / "own-code.lock").read_text()


@pytest.mark.slow
def test_files_that_the_users_code_names_are_sent_or_named(root: Path, monkeypatch, caplog) -> None:
    for name in ("kernel [1].txt", "ignored", "unrelated.txt"):
        (root / name).write_text("1")
    needed = sent_files.Needed(frozenset({Path("kernel [1].txt"), Path("ignored")}))
    monkeypatch.setattr(sent_files, "needed", lambda root: needed)
    before = of(root)
    assert before.files == ("kernel [1].txt",) and "your code names ignored" in caplog.text
    (root / "own-code.lock").write_text("\n")
    assert of(root).key == before.key and "own-code.lock" in of(root).files


@pytest.mark.slow
def test_a_job_gets_the_branch_that_submits_it(root: Path) -> None:
    before = of(root)
    git(root, "checkout", "--quiet", "-b", "idea")
    wanted = of(root)
    assert wanted.key != before.key
    assert json.loads(wanted.environment["VSR_BRANCH"])["name"] == "idea"


@pytest.mark.slow
def test_a_job_that_was_stopped_is_not_followed(root: Path) -> None:
    cluster: Any = Cluster()
    name, _ = submit.attach_or_start(cluster, of(root))
    submit.stop(cluster, name)
    assert submit.attach_or_start(cluster, of(root)) == (f"{name.removesuffix('1')}2", True)


def test_a_stopped_job_ends_when_its_command_has_cleaned_up(tmp_path: Path) -> None:
    command = (
        "import signal, sys, time; from pathlib import Path\n"
        "signal.signal(signal.SIGTERM, lambda *_: sys.exit(Path('clean').touch()))\n"
        "print('started', flush=True)\n"
        "for _ in range(5000): time.sleep(0.1)"
    )
    script = (
        "import signal, sys; from pathlib import Path; from pipelines.runtime import job\n"
        f"signal.signal(signal.SIGTERM, job._end); job._run(Path.cwd(), sys.executable, '-c', {command!r})"
    )
    with subprocess.Popen(
        [sys.executable, "-c", script], cwd=tmp_path, stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout and process.stdout.readline() == "started\n"
        process.terminate()
        try:
            assert (
                process.wait(timeout=100) == 128 + signal.SIGTERM and (tmp_path / "clean").exists()
            )
        finally:
            process.kill()


@pytest.fixture(scope="module")
def head(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """A Ray head with a dashboard and a token; gives the environment of a client."""
    folder = tmp_path_factory.mktemp("head")
    (folder / "token").write_text(secrets.token_hex(32))
    client = {"RAY_AUTH_MODE": "token", "RAY_AUTH_TOKEN_PATH": str(folder / "token")}
    port, dashboard, remote = (free_port() for _ in range(3))
    environment = {
        key: value
        for key, value in os.environ.items()
        if not key.startswith(("VSR_", "RAY_", "MLFLOW_", "AWS_"))
    }
    environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment.pop("PYTHONPATH", None)
    with (
        tempfile.TemporaryDirectory(prefix="ray", ignore_cleanup_errors=True) as temporary,
        (folder / "log").open("w") as log,
    ):
        command = [
            *ray_start(),
            "--head",
            "--block",
            "--num-cpus=2",
            "--disable-usage-stats",
            f"--temp-dir={temporary}",
        ]
        ports = [
            f"--port={port}",
            f"--dashboard-port={dashboard}",
            f"--ray-client-server-port={remote}",
        ]
        process = subprocess.Popen(
            [*command, *ports, "--node-ip-address=127.0.0.1", "--include-dashboard=true"],
            cwd=folder,
            env={**environment, **client, "VSR_JOBS": str(folder / "jobs"), "HOME": str(folder)},
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            yield {
                **client,
                "RAY_API_SERVER_ADDRESS": f"http://127.0.0.1:{dashboard}",
                "LOG": str(folder / "log"),
            }
        finally:
            process.send_signal(signal.SIGTERM)  # it ends its processes
            process.wait(timeout=60)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1500)
def test_from_here_to_a_cluster_and_home(head: dict[str, str], tmp_path: Path) -> None:
    """A job is submitted, left running and followed again; afterwards nothing is left to run here."""
    project: Project = clone(tmp_path / "home", smallest)
    project.run("dvc", "remote", "add", "--default", "store", str(tmp_path / "remote"))
    environment = {**head, **SECRETS}
    deadline = time.monotonic() + 120
    while True:
        listing = project.start("vsr", "jobs", **head)
        said, _ = listing.communicate(timeout=120)
        if listing.returncode == 0:
            break
        assert time.monotonic() < deadline and "does not answer" in said, (
            said + Path(head["LOG"]).read_text()
        )
    assert said == "There are no jobs.\n"
    no_token = {name: value for name, value in head.items() if name != "RAY_AUTH_TOKEN_PATH"} | {
        "RAY_AUTH_TOKEN": "f" * 64
    }
    assert "rejects the token" in project.run("vsr", "jobs", status=1, **no_token)

    (tmp_path / "remote").write_text("where the folder of the remote would be")
    (project.root / "models/draft.py").write_text("# not committed")
    process = project.start("vsr", "submit", "--jobs", "2", "degrade", **environment)
    assert process.stdout
    lines = [process.stdout.readline() for _ in range(4)]
    name = lines[0].split(":")[0]
    assert name.startswith("vsr-"), "".join([*lines, process.communicate()[0]])
    assert "degrade of commit" in lines[0] and "with uncommitted edits" in lines[0]
    assert lines[1] == "sent with your edits: .dvc/config\n"
    assert lines[2] == "sent, although untracked: models/draft.py\n"
    assert (
        lines[3]
        == "not sent, must be set on the cluster: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY\n"
    )
    lines.append(process.stdout.readline())
    process.send_signal(signal.SIGINT)
    rest, _ = process.communicate(timeout=60)
    assert (
        process.returncode == 130
        and f"{name} keeps running: run the same command again to follow it" in rest
        and "Traceback" not in rest
    )

    following = project.start("vsr", "submit", "--jobs", "2", "degrade", **environment)
    assert following.stdout
    said = ""
    while "to run" not in said:
        said += following.stdout.readline()
    assert f"{name}: degrade of commit" in said and "(already submitted)" in said.splitlines()[0]
    rest, _ = following.communicate(timeout=600)
    assert (
        following.returncode == 1
        and f"[{DEGRADE}] done" in rest
        and "error: the results were not uploaded: check" in rest
    )
    assert not (project.root / "dvc.lock").exists()
    (tmp_path / "remote").unlink()

    said = project.run("vsr", "submit", "--jobs", "2", "degrade", **environment)
    again = said.split(":")[0]
    assert again != name and f"[{DEGRADE}]" not in said
    assert (
        "uploading finished results" in said
        and f"{again}: wrote the dvc.lock of the job to dvc.lock" in said
    )
    made = project.locked()
    assert (
        set(made) == {"code", "ingest@parallax", DEGRADE} and not (project.root / "data").exists()
    )
    listed = [line.split()[:2] for line in project.run("vsr", "jobs", **head).splitlines()]
    assert listed == [[again, "SUCCEEDED"], [name, "FAILED"]]

    lock = (project.root / "dvc.lock").read_bytes()
    said = project.share_forks().run("dvc", "repro", "--pull", DEGRADE)
    assert "Running stage" not in said and (project.root / "dvc.lock").read_bytes() == lock
    assert (project.root / "data/lr/parallax/bi_x4").is_dir()
    assert "Running stage 'adopt@bicubic'" in project.run("dvc", "repro", "--pull", "adopt@bicubic")
    made |= {"adopt@bicubic": project.locked()["adopt@bicubic"]}
    project.run("dvc", "repro", "--force", "--no-run-cache", "--single-item", DEGRADE)
    assert project.locked() == made

    shown = project.run(
        sys.executable,
        "-c",
        "import os; from ray.job_submission import JobSubmissionClient\n"
        "client = JobSubmissionClient(os.environ['RAY_API_SERVER_ADDRESS'])\n"
        "for one in client.list_jobs(): print(one, client.get_job_logs(one.submission_id) if one.submission_id else '')",
        **head,
    )
    assert name in shown and "NotToBeShown" not in shown


def run_job(
    wanted: Submission, folder: Path, **changes: object
) -> subprocess.CompletedProcess[str]:
    """Run a job's script as a cluster would, with `changes` in its job.json."""
    with pack(wanted) as sent:
        spec = json.loads((sent / "job.json").read_text())
        (sent / "job.json").write_text(json.dumps(spec | changes))
        return subprocess.run(
            [sys.executable, "job.py"],
            cwd=sent,
            env=os.environ | {"VSR_JOBS": str(folder)},
            capture_output=True,
            text=True,
        )


@pytest.mark.slow
def test_a_job_names_an_unsuitable_python_or_ray(root: Path, tmp_path: Path) -> None:
    wanted = of(root)
    for changes, found, needed in (
        ({"python": ">=4"}, f"Python {platform.python_version()}", "Python >=4"),
        ({"requirements": ["ray[train]<2"]}, f"Ray {metadata.version('ray')}", "Ray <2"),
    ):
        done = run_job(wanted, tmp_path / "jobs", **changes)
        assert done.returncode == 1 and not (tmp_path / "jobs").exists()
        assert done.stdout.startswith(f"error: the cluster has {found}, but vsr needs {needed}:")


@pytest.mark.slow
def test_a_job_that_lacks_libraries_is_replaced_by_one_that_brings_them(root, tmp_path) -> None:
    wanted = of(root)
    done = run_job(wanted, tmp_path, requirements=["ray", "numpy", "torch<1", "of-no-index"])

    class Bare(Cluster):
        async def tail_job_logs(self, name: str) -> AsyncIterator[str]:
            yield done.stdout

        def get_job_info(self, name: str) -> Any:
            info = super().get_job_info(name)
            info.status = "FAILED"
            return info

        def submit_job(self, runtime_env: dict[str, Any], **options: Any) -> None:
            self.runtime_env = RuntimeEnv(**runtime_env)  # as Ray validates it
            super().submit_job(**options)

    cluster: Any = Bare()
    name, _ = submit.attach_or_start(cluster, wanted)
    assert "uv" not in cluster.runtime_env
    with pytest.raises(submit.LibrariesMissing, match="versions of torch, of-no-index$") as caught:
        submit.follow(cluster, name, root)
    assert caught.value.ray == metadata.version("ray")
    assert submit.restart_with_libraries(cluster, wanted, "2.57.1") != name  # or it has that log
    expected = {"ray[default,train]==2.57.1", f"dvc=={metadata.version('dvc')}"}
    assert expected < set(cluster.runtime_env["uv"]["packages"])


@pytest.mark.slow
def test_a_checkout_sends_what_its_wheel_has(tmp_path: Path) -> None:
    """A workspace of an editable install needs the shipped recipes on the cluster too."""
    with zipfile.ZipFile(wheel(tmp_path)) as archive:
        names = {name for name in archive.namelist() if ".dist-info/" not in name}
    names -= {path.as_posix() for path in sent_files.strays()}
    assert package.files().keys() == names | {"pipelines/runtime/shortcuts/vsr_dvc.pth"}


@pytest.mark.slow
@pytest.mark.long
def test_the_sent_package_plans_a_comparison_without_being_installed(tmp_path: Path) -> None:
    project = workspace(tmp_path / "study", {})
    project.run("vsr", "add", "papers")
    project.run("dvc", "remote", "add", "--default", "store", str(tmp_path / "remote"))
    done = run_job(of(project.root), tmp_path / "jobs", targets=["--dry", "ingest"])
    assert "1 ingest" in done.stdout, done.stderr
