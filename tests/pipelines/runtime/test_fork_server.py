"""Workers and stages are forked from a process that has imported the libraries, but no module of
this project.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psutil
import pytest
import ray

from pipelines.runtime.processes import descendants
from pipelines.runtime.ray.cluster import connect
from pipelines.runtime.shortcuts.fork_server import (
    ADDRESS,
    CLIENT,
    WORKER_MODULES,
    forked_python,
    forked_workers,
    preload,
)
from tests.support import forking
from tests.support.project import ROOT, Project

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="workers are forked only on Linux"),
]


@pytest.mark.long
def test_workers_are_forked_with_the_libraries_and_without_the_project(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("VSR_WORKERS", "2")

    @ray.remote
    def seen() -> tuple[list[str], list[str], int, str]:
        import sys

        import psutil
        import torch

        names = {name.partition(".")[0] for name in sys.modules}
        ours = [
            name
            for name in sys.modules
            if name.partition(".")[0] in ("pipelines", "stages", "models")
        ]
        parent = psutil.Process().parent()
        return (
            sorted(names),
            ours,
            torch.get_num_threads(),
            "" if parent is None else " ".join(parent.cmdline()),
        )

    @ray.remote
    def variable() -> str | None:
        return os.environ.get("VSR_TEST")

    with connect():
        folder = Path(os.environ[ADDRESS]).parent
        names, ours, threads, parent = ray.get(seen.remote())
        assert {name.partition(".")[0] for name in WORKER_MODULES} <= {*names}
        assert ours == [] and threads == 1 and "fork_server.py" in parent
        # So are workers with environment variables of their own, as all of Ray Train's are; Ray's
        # own script sets up anything else.
        assert "xmlrpc" not in names
        preload(["xmlrpc.server"])
        names, *_, parent = ray.get(
            seen.options(runtime_env={"env_vars": {"VSR_TEST": "1"}}).remote()
        )
        assert "xmlrpc" in names
        assert (
            "fork_server.py" in parent
            and ray.get(variable.options(runtime_env={"env_vars": {"VSR_TEST": "1"}}).remote())
            == "1"
        )
        *_, parent = ray.get(
            seen.options(runtime_env={"env_vars": {"VSR_TEST": "${VSR_ABSENT}"}}).remote()
        )
        assert "raylet" in parent
        # Servers may be killed when memory runs out: workers then start in Ray's usual way.
        kill(servers())
        *_, parent = ray.get(seen.options(runtime_env={"env_vars": {"VSR_TEST": "2"}}).remote())
        assert "raylet" in parent
    assert ADDRESS not in os.environ and not folder.exists() and not servers()


def test_workers_draw_different_ids(monkeypatch: pytest.MonkeyPatch) -> None:
    """Ray ends a worker that creates an object with the id of another one's."""
    monkeypatch.setenv("VSR_WORKERS", "2")
    training = {"env_vars": {"RAY_TRAIN_TEST": "1"}}

    @ray.remote(num_cpus=1, runtime_env=training)
    class Worker:
        def draw(self) -> tuple[str, str]:
            parent = psutil.Process().parent()
            return ray.ObjectRef.from_random().hex(), "" if parent is None else " ".join(
                parent.cmdline()
            )

    with connect():
        workers = [Worker.remote() for _ in range(2)]
        (first, parent), (second, _) = ray.get([worker.draw.remote() for worker in workers])
        assert first != second and "fork_server.py" in parent


def test_one_server_forks_the_workers_of_several_clusters() -> None:
    """Each cluster counts its jobs anew, and its workers end if they are told that they belong to
    another one.
    """
    code = (
        "import ray; from pipelines.runtime.ray.cluster import connect; from pipelines.runtime.shortcuts.fork_server import forked_workers\n"
        "with forked_workers():\n"
        "    for _ in range(2):\n"
        "        with connect(): print(ray.get(ray.remote(lambda: 'done').remote()))"
    )
    environment = {
        name: value for name, value in os.environ.items() if name not in ("RAY_ADDRESS", ADDRESS)
    }
    shown = subprocess.run(
        [sys.executable, "-c", code], env=environment, capture_output=True, text=True, timeout=120
    ).stdout
    assert shown == "done\n" * 2


def servers() -> list[psutil.Process]:
    """The fork servers of this process, and those of its jobs, without the one that other tests
    share.
    """
    return [
        process
        for process, words in descendants(psutil.Process.cmdline).items()
        if "fork_server.py" in " ".join(words) and not set(forking.addresses) & set(words)
    ]


def kill(processes: list[psutil.Process]) -> None:
    """Kill servers, and wait for them: a dying one would still take a request."""
    assert processes
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.kill()
    psutil.wait_procs(processes, timeout=5)


def test_a_server_cleans_up_after_a_killed_program(tmp_path: Path) -> None:
    code = (
        "import os, signal\n"
        "from pipelines.runtime.shortcuts.fork_server import ADDRESS, forked_workers\n"
        "with forked_workers():\n"
        "    print(os.environ[ADDRESS], flush=True)\n"
        "    os.kill(os.getpid(), signal.SIGKILL)\n"
    )
    with psutil.Popen([sys.executable, "-c", code], stdout=-1, text=True) as program:
        folder = Path(program.stdout.readline().strip()).parent
        assert folder.name.startswith("vsr-")
    for _ in range(600):
        if not folder.exists():
            break
        time.sleep(0.1)
    assert not folder.exists()


def test_the_server_of_a_job_ends_when_it_is_idle() -> None:
    code = (
        "import os, sys\n"
        "from pipelines.runtime.shortcuts import fork_server\n"
        "fork_server.JOB_IDLE_SECONDS = 0.1\n"
        "fork_server._serve_job(sys.argv[1], fork_server._listen(sys.argv[1]))\n"
    )
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:  # a socket's path must be short
        with subprocess.Popen(
            [sys.executable, "-c", code, f"{folder}/fork"], stdin=subprocess.PIPE
        ) as server:
            assert server.wait(60) == 0
        assert not os.listdir(folder)


PROBE = """
import os, signal, sys, time
ours = [name for name in sys.modules if name.partition(".")[0] in ("pipelines", "stages", "models", "ray")]
print(__name__, sys.argv[1:], os.getcwd(), os.environ["WORD"], "torch" in sys.modules, ours, flush=True)
match sys.argv[1]:
    case "fail":
        sys.exit("error: told")
    case "die":
        os.kill(os.getpid(), signal.SIGKILL)
    case "wait":
        try:
            print(os.getpid(), flush=True)
            for _ in range(600):  # Python handles a signal that comes just before a sleep after it
                time.sleep(0.1)
        except KeyboardInterrupt:
            sys.exit(7)
"""


@pytest.fixture(scope="module")
def probe(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A folder with a module, while a server runs."""
    folder = tmp_path_factory.mktemp("probe")
    (folder / "probe.py").write_text(PROBE)
    with forked_workers():
        yield folder


def started(folder: Path, *words: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [forked_python() or "", "-m", "probe", *words],
        cwd=folder,
        env={**os.environ, "WORD": "as given"},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


def said(folder: Path, *words: str) -> str:
    return f"__main__ {[*words]} {folder} as given True []\n"


def test_a_module_runs_as_with_python(probe: Path) -> None:
    process = started(probe, "pass", "a b")
    assert process.communicate() == (said(probe, "pass", "a b"), "") and process.returncode == 0
    process = started(probe, "fail")
    assert (
        process.communicate() == (said(probe, "fail"), "error: told\n") and process.returncode == 1
    )
    process = started(probe, "die")
    assert (
        process.communicate() == (said(probe, "die"), "") and process.returncode == -signal.SIGKILL
    )
    missing = subprocess.run(
        [forked_python() or "", "-m", "missing"], cwd=probe, capture_output=True, text=True
    )
    assert missing.returncode == 1 and "No module named missing" in missing.stderr


def test_a_stage_may_clean_up_when_all_processes_get_a_signal(probe: Path) -> None:
    process = started(probe, "wait")
    process.stdout.readline()
    stage = psutil.Process(int(process.stdout.readline()))
    stage.parent().terminate()
    time.sleep(0.5)
    stage.send_signal(signal.SIGINT)
    process.communicate()
    assert process.returncode == 7


def test_the_safe_path_of_a_stage_does_not_reach_the_scripts_that_it_starts(
    probe: Path, tmp_path: Path
) -> None:
    stage = (
        "import os, subprocess, sys; assert os.getcwd() not in sys.path; "
        "subprocess.check_call([sys.executable, 'tool.py'])"
    )
    (tmp_path / "tool.py").write_text("import neighbour")
    (tmp_path / "neighbour.py").write_text("print('found')")
    done = subprocess.run(
        [forked_python() or "", "-P", "-m", "timeit", "-n1", "-r1", stage],
        cwd=tmp_path,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0 and done.stdout.startswith("found\n"), done.stderr


def test_a_script_runs_as_with_python(probe: Path) -> None:
    """A stage that someone adds may be `python script.py`."""
    (probe / "script.py").write_text(
        "import sys, time; time.sleep(0.5); print(sys.argv[1:]); sys.exit(3)"
    )
    done = subprocess.run(
        [forked_python() or "", "script.py", "a b"],
        cwd=probe,
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert (done.returncode, done.stdout) == (3, "['a b']\n"), done.stderr


def test_a_module_gets_signals_and_ends_with_its_client(probe: Path) -> None:
    process = started(probe, "wait")
    assert process.stdout and process.stdout.readline() == said(probe, "wait")
    program = psutil.Process(int(process.stdout.readline()))
    assert "fork_server.py" in " ".join(program.cmdline())
    os.killpg(process.pid, signal.SIGINT)
    assert process.wait(30) == 7 and not program.is_running()

    for client in (True, False):
        process = started(probe, "wait")
        assert process.stdout and process.stdout.readline() == said(probe, "wait")
        program = psutil.Process(int(process.stdout.readline()))
        (
            psutil.Process(process.pid) if client else program.parent()
        ).kill()  # the parent waits for its exit status
        program.wait(30)
        process.communicate()


def test_a_module_is_interrupted_if_the_process_that_started_it_is_killed(probe: Path) -> None:
    start = f"import subprocess; subprocess.run([{str(forked_python())!r}, '-m', 'probe', 'wait'])"
    environment = {**os.environ, "WORD": "as given"}
    parent = subprocess.Popen(
        [sys.executable, "-c", start], cwd=probe, env=environment, stdout=subprocess.PIPE, text=True
    )
    assert parent.stdout and parent.stdout.readline()
    program = psutil.Process(int(parent.stdout.readline()))
    parent.kill()
    program.wait(30)


def test_an_interruption_while_the_client_starts() -> None:
    code = (
        "import runpy, signal, sys\n"
        "class Interrupting:\n"
        "    def find_spec(self, name, *rest):\n"
        "        if name == 'socket': signal.raise_signal(signal.SIGINT)\n"
        "sys.meta_path.insert(0, Interrupting())\n"
        f"runpy.run_path({str(CLIENT)!r}, run_name='__main__')"
    )
    client = subprocess.run(
        [sys.executable, "-ISc", code, "-m", "json"], capture_output=True, text=True
    )
    assert (client.returncode, client.stderr) == (-signal.SIGINT, "")


def test_a_module_may_have_more_threads(probe: Path) -> None:
    """A measurement uses all cores, also in a forked process."""
    (probe / "threads.py").write_text(
        "from pipelines.support.machine.cpu import all_threads; import os, torch; first = torch.get_num_threads()\n"
        "torch.set_num_threads(all_threads()); a = torch.rand(2000, 2000); a @ a\n"
        "print(first, torch.get_num_threads(), len(os.listdir('/proc/self/task')) >= all_threads())"
    )
    environment = {key: value for key, value in os.environ.items() if key != "OMP_NUM_THREADS"}
    forked, real = (
        subprocess.run(
            [python, "-m", "threads"],
            cwd=probe,
            env=environment,
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for python in (forked_python() or "", sys.executable)
    )
    count = real.split()[0]
    assert forked == f"1 {count} True\n" and real == f"{count} {count} True\n"


def test_a_module_runs_without_a_server(probe: Path) -> None:
    kill(servers())
    process = started(probe, "pass")
    assert (
        process.communicate() == (said(probe, "pass").replace("True", "False"), "")
        and process.returncode == 0
    )


INTERRUPTING = """
import os, pathlib, signal

forks = 0

def renew_locks():
    global forks
    forks += 1
    if forks == 2:  # the first child only supervises the program
        signal.raise_signal(signal.SIGINT)
        pathlib.Path(__file__).with_name("renewed").touch()

os.register_at_fork(after_in_child=renew_locks)
"""


def test_an_interruption_during_the_fork_ends_the_program(tmp_path, monkeypatch):
    (tmp_path / "interrupting.py").write_text(INTERRUPTING)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.delenv(ADDRESS, raising=False)
    with forked_workers():
        preload(["interrupting"])
        done = subprocess.run([forked_python(), "-m", "this"], capture_output=True)
    assert (done.returncode, done.stdout, done.stderr) == (130, b"", b"")
    assert (tmp_path / "renewed").exists()


def test_a_plain_dvc_repro_forks_only_our_heavy_stages(tmp_path: Path) -> None:
    forked = {"stages.preflight.code": False, "users_own": False, "stages.train": True}
    for module in forked:
        file = tmp_path / f"{module.replace('.', '/')}.py"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("import sys; print('torch' in sys.modules)")
    (tmp_path / "stages/__init__.py").touch()
    program = (
        "import subprocess, sys; from pipelines.runtime.shortcuts import fork_server\n"
        "fork_server.fork_stages(); print(fork_server.forked_python(), flush=True)\n"
        "for module in sys.argv[1:]: subprocess.run(['python', '-m', module], check=True)"
    )
    python, *said = (
        Project(ROOT)
        .run(sys.executable, "-c", f"import os; os.chdir({str(tmp_path)!r}); {program}", *forked)
        .split()
    )
    assert said == [*map(str, forked.values())] and not Path(python).exists()


REPORTING_STAGE = """
import os, sys
was_imported = "pipelines.support.psnr" in sys.modules
from pipelines import params
from pipelines.runtime.tracking import connection
from pipelines.support import psnr
print(was_imported, psnr.PSNR_CAP, params.ROOT.name, os.environ["MLFLOW_HTTP_REQUEST_TIMEOUT"])
"""


@pytest.mark.slow
def test_stages_share_imports_but_run_the_current_code_of_their_own_folder(tmp_path, monkeypatch):
    for folder in tmp_path / "one", tmp_path / "other":
        for name in "pipelines", "models", "stages", "recipes":
            shutil.copytree(ROOT / name, folder / name)
        for name in "dvc.yaml", "params.yaml":
            shutil.copy(ROOT / name, folder)
        (folder / "stages/reporting.py").write_text(REPORTING_STAGE)
    time.sleep(0.2)  # or the copies would count as edited during the import
    monkeypatch.delenv(ADDRESS, raising=False)
    monkeypatch.delenv("MLFLOW_HTTP_REQUEST_TIMEOUT", raising=False)

    def stage(folder, **variables):
        command = [forked_python(), "-m", "stages.reporting"]
        return subprocess.check_output(
            command, cwd=tmp_path / folder, env=os.environ | variables, text=True
        ).strip()

    with forked_workers():
        assert stage("one", MLFLOW_HTTP_REQUEST_TIMEOUT="7") == "True 100.0 one 7"
        assert stage("one") == "True 100.0 one 30"
        edited = tmp_path / "one/pipelines/support/psnr.py"
        edited.write_text(edited.read_text().replace("PSNR_CAP = 100.0", "PSNR_CAP = 99.0"))
        assert stage("one") == "False 99.0 one 30"
        assert stage("other") == "True 100.0 other 30"
        assert stage("one") == "True 99.0 one 30"
        working_in = descendants(psutil.Process.cwd)
        kill([each for each in servers() if working_in.get(each, "").startswith(str(tmp_path))])
        assert stage("one") == "True 99.0 one 30"


@pytest.mark.slow
def test_warming_up_leaves_nothing_that_a_fork_would_break():
    program = """
import os, sys, threading, psutil, torch
torch._C._cuda_getDeviceCount = torch._C._cuda_init = lambda: os._exit(3)
from pipelines.runtime.shortcuts import warm_up
warm_up.prepare()
opened = [file.path for file in psutil.Process().open_files() if file.fd > 2]
print(threading.active_count(), opened, "ray" in sys.modules, "stages" in sys.modules)
"""
    said = subprocess.check_output([sys.executable, "-c", program], cwd=ROOT, text=True)
    assert said == "1 [] False False\n"
