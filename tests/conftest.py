"""Fixtures shared by the tests; real footage and weights are used where they are and never needed."""

from __future__ import annotations

import gc
import os
import secrets
import shutil
import signal
import socketserver
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pipelines.clips.store import Store
from pipelines.runtime.processes import descendants
from pipelines.support.console import logs
from pipelines.support.disk import files
from pipelines.support.machine.cpu import collect_rarely, freeze_objects, prepare_process
from tests.support import moving

if TYPE_CHECKING:  # importing torch takes seconds
    from moto.server import ThreadedMotoServer

    from tests.support.front_door import Vsr

REPOSITORY = Path(__file__).resolve().parent.parent
# Ray's workers and the commands that tests start import this checkout and the tests' own helpers.
os.environ["PYTHONPATH"] = os.pathsep.join([str(REPOSITORY), os.environ.get("PYTHONPATH", "")])
os.environ["DVC_NO_ANALYTICS"] = (
    "1"  # each command in a repository of a test would start a process that reports it
)
# Ray's dashboard asks the metadata services of clouds where it runs, even without usage statistics.
# A closed port as the proxy keeps these requests on this machine.
os.environ |= {"http_proxy": "http://127.0.0.1:9", "no_proxy": "127.0.0.1,localhost,::1"}
os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"  # it would ask huggingface.co even for a local hub
os.environ["VSR_OFFLINE"] = "1"  # no test asks a publisher, except those that lift this
os.environ |= {"RAY_worker_niceness": "0"}  # or other tests would starve Ray's workers
# Ray saves a token when it first starts. No test may depend on whether that has happened yet.
_TOKEN = Path.home() / ".ray" / "auth_token"
if not _TOKEN.exists():
    _TOKEN.parent.mkdir(exist_ok=True)
    _TOKEN.touch(0o600)
    _TOKEN.write_text(secrets.token_hex(32))

prepare_process()
collect_rarely()
logs.configure()

for number, handler in (
    (signal.SIGINT, signal.default_int_handler),
    (signal.SIGHUP, signal.SIG_DFL),
):
    if (
        signal.getsignal(number) == signal.SIG_IGN
    ):  # as in the background of a shell or under nohup; commands of tests inherit it
        signal.signal(number, handler)

LONGEST = (
    "test_guide.py",
    "test_repro.py",
    "test_edits.py",
    "test_cells.py",
    "test_tune.py",
    "test_submit.py",
    "test_diffusion_repro.py",
    "test_pretend_device.py",
    "test_workspace.py",
    "test_orchestration.py",
    "test_nodes.py",
    "test_learners.py",
    "test_trainer.py",
    "test_migrate.py",
    "test_networks.py",
    "test_outbox.py",
    "test_pool.py",
    "test_shipped.py",
    "test_spandrel.py",
)
"""Modules that begin first where several processes share the tests, so that none of them is left
for the end.
"""


def pytest_collectstart() -> None:
    """Collect no garbage while tests are imported: all of it stays."""
    gc.disable()


def pytest_collection_finish() -> None:
    """Leave out what was imported from every garbage collection to come."""
    gc.collect()
    freeze_objects()
    gc.enable()


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the other cases of `sampled` tests as long, and put the longest modules first."""
    numbers: Counter[str] = Counter()
    for item in items:
        if sampled := item.get_closest_marker("sampled"):
            test = item.nodeid.partition("[")[0]
            if numbers[test] % sampled.args[0]:
                item.add_marker(pytest.mark.long)
            numbers[test] += 1
    items.sort(
        key=lambda item: (
            LONGEST.index(item.path.name) if item.path.name in LONGEST else len(LONGEST)
        )
    )


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer() -> Generator[None, Any, Any]:
    """Kill the processes of a test that runs out of time: `with Popen(…)` would wait for them."""
    result = yield
    began, fail = time.time() - 1, signal.getsignal(signal.SIGALRM)

    def kill_and_fail(*arguments: Any) -> None:
        descendants(lambda process: process.create_time() >= began and process.kill())
        fail(*arguments)

    if callable(fail):
        signal.signal(signal.SIGALRM, kill_and_fail)
    return result


@pytest.fixture(autouse=True)
def keep_networks_folder() -> Iterator[None]:
    """Undo what a command that runs in this process does: it points VSR_NETWORKS to its workspace."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("VSR_NETWORKS", os.environ.get("VSR_NETWORKS", ""))
        yield


@pytest.fixture(scope="session", autouse=True)
def servers_let_clients_hang_up() -> Iterator[None]:
    """Keep a test's server from printing a traceback into the output of a command that hangs up."""
    report = socketserver.BaseServer.handle_error

    def report_others(*arguments: Any) -> None:
        if not isinstance(sys.exception(), ConnectionError):
            report(*arguments)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socketserver.BaseServer, "handle_error", report_others)
        yield


@pytest.fixture(scope="module", autouse=True)
def no_earlier_workspace() -> Iterator[None]:
    """Hide the workspace of any file of tests that ran before in this process."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("VSR_NETWORKS", "")
        patch.setattr(files, "_remote", None)
        yield


def _shared(variable: str, folder: str) -> Path:
    path = Path(os.environ.get(variable) or REPOSITORY.parent / "shared" / folder)
    if not path.is_dir():
        pytest.skip(f"needs {folder}: set {variable} to a folder that has it")
    return path


@pytest.fixture
def s3_server(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[ThreadedMotoServer]:
    """An S3 server of moto, with its address and keys in the environment."""
    from moto.server import ThreadedMotoServer

    server = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    server.start()
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    settings = {
        "CONFIG_FILE": str(tmp_path / "none"),
        "SHARED_CREDENTIALS_FILE": str(tmp_path / "none"),
        "ACCESS_KEY_ID": "someone",
    }
    settings |= {
        "SECRET_ACCESS_KEY": "notToBeShown0123456789",
        "ENDPOINT_URL": "http://{}:{}".format(*server.get_host_and_port()),
    }
    for name, value in settings.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    yield server
    server.stop()


@pytest.fixture
def s3(s3_server: ThreadedMotoServer) -> Any:
    """A client of this server, which has an empty bucket called `bucket`."""
    import boto3

    client = boto3.client("s3", region_name="us-east-1")
    client.create_bucket(Bucket="bucket")
    return client


@pytest.fixture
def one_thread() -> Iterator[None]:
    """Small tensors gain nothing from more threads, and lose much where cores are busy."""
    import torch

    threads = torch.get_num_threads()
    torch.set_num_threads(1)
    yield
    torch.set_num_threads(threads)


@pytest.fixture(scope="module")
def narrow_flow_network() -> Iterator[tuple[int, ...]]:
    """SPyNet with few channels: small recurrent networks would spend nearly all of their time in
    it. Gives its real ones.
    """
    from models import spynet

    full = spynet.WIDTHS
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(spynet, "WIDTHS", (8, 4, 8, 4, 4, 2))
        yield full


@pytest.fixture
def full_flow_network(
    narrow_flow_network: tuple[int, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """SPyNet as it is, for tests that count parameters in a module with `narrow_flow_network`."""
    from models import spynet

    monkeypatch.setattr(spynet, "WIDTHS", narrow_flow_network)


@pytest.fixture
def vsr(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Vsr]:
    """Runs the command in this process, as `main` is all that its script calls."""
    from pipelines import cli
    from tests.support.front_door import Done

    handler = signal.getsignal(signal.SIGTERM)

    def call(*words: object) -> Done:
        monkeypatch.setattr(sys, "argv", ["vsr", *map(str, words)])
        code: object = 0
        try:
            cli.main()
        except SystemExit as ended:
            code = ended.code
        shown = capsys.readouterr()
        if isinstance(code, str):  # what the interpreter makes of a sentence
            return Done(1, shown.out, shown.err + code + "\n")
        return Done(int(code or 0), shown.out, shown.err)  # type: ignore[call-overload]

    yield call
    signal.signal(signal.SIGTERM, handler)


@pytest.fixture(scope="session")
def shared_data() -> Path:
    """Real footage: `Vid4/GT/<clip>/<frame>.png`, `Vid4/published/…`, `video/*.mp4`."""
    return _shared("VSR_DATA", "data")


@pytest.fixture(scope="session")
def shared_weights() -> Path:
    """Pretrained weights, by file name."""
    return _shared("VSR_WEIGHTS", "weights")


@pytest.fixture(scope="session")
def empty() -> Path:
    """An MLflow database with its tables, to be copied."""
    from tests.support.project import empty_database

    return empty_database()


@pytest.fixture(scope="session")
def initialised(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An empty repository of Git and DVC, to be copied: `dvc init` takes a second."""
    path = tmp_path_factory.mktemp("initialised")
    for command in (("git", "init", "--quiet"), (sys.executable, "-m", "dvc", "init", "--quiet")):
        subprocess.run(command, cwd=path, check=True)
    return path


@pytest.fixture(scope="module")
def cluster() -> Iterator[None]:
    """Ray on two cores of this machine."""
    import ray

    from pipelines.runtime.ray.cluster import connect
    from tests.support import forking

    if ray.is_initialized():
        yield
        return
    with pytest.MonkeyPatch.context() as patch:
        for name, value in {"VSR_WORKERS": "2", **forking.variables()}.items():
            patch.setenv(name, value)
        with connect():
            yield


@pytest.fixture(scope="session")
def recording(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A short film, see `films.record`."""
    from tests.support.films import record

    path = tmp_path_factory.mktemp("recording") / "recording.mp4"
    record(path)
    return path


@pytest.fixture(scope="module")
def hr(tmp_path_factory: pytest.TempPathFactory) -> Store:
    """The HR clips of `moving`."""
    return moving.hr_store(tmp_path_factory.mktemp("hr") / "hr")


@pytest.fixture(scope="module")
def lr(hr: Store) -> Store:
    """Their LR clips."""
    return moving.lr_store(hr, hr.path.with_name("lr"))


@pytest.fixture(scope="module")
def truth(hr: Store) -> Store:
    """Their exact flow."""
    return moving.truth_store(hr, hr.path.with_name("truth"))


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A folder on a file system of its own, 2 MB large."""
    place = tmp_path / "disk"
    place.mkdir()
    mounted = os.geteuid() == 0 and shutil.which("mount")
    if (
        not mounted
        or subprocess.run(
            ["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", place], capture_output=True
        ).returncode
    ):
        pytest.skip("needs the right to mount a disk")
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)


@pytest.fixture(scope="module")
def browser() -> Iterator[Any]:
    """Chromium, the system's or playwright's own."""
    sync_api = pytest.importorskip(
        "playwright.sync_api", reason="needs playwright: pip install playwright"
    )
    found = (
        shutil.which("chromium")
        or shutil.which("chromium-browser")
        or shutil.which("google-chrome")
    )
    with sync_api.sync_playwright() as playwright:
        if not found and not Path(playwright.chromium.executable_path).is_file():
            pytest.skip("needs Chromium: apt-get install chromium, or playwright install chromium")
        running = playwright.chromium.launch(
            executable_path=found, args=["--no-sandbox", "--disable-gpu"]
        )
        yield running
        running.close()
