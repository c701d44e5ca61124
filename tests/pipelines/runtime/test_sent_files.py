"""Only what a job or a worker needs leaves the machine."""

from __future__ import annotations

import io
import json
import os
import subprocess
import sys
import threading
import zipfile
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from pipelines.runtime import job, submission
from pipelines.runtime.dependencies import read_paths
from pipelines.runtime.storage import sent_files
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.workspace import creation
from tests.support.project import IDENTITY

NETWORK = """from pathlib import Path
import helper
class Net:
    def __init__(self, checkpoint, table):
        self.options = checkpoint["config"]
        self.sizes = (Path("config") / "sizes.yaml").read_text()
        self.gain = open(Path(__file__).with_name("gain.txt")).read()
"""
METHODS = """bicubic: {published: {}}
mine:
  base:
    network: {class: "networks/net.py:Net", scale: 4, takes: image}
    options: {table: table.csv}
"""
PARAMS = """version: 3
corpora: {own: {kind: frames, source: ../clips, split: test}}
degradations: [bi_x4]
baselines: {mine: {method: mine, profile: base, prior: none}}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
"""
READ = ["config/sizes.yaml", "networks/gain.txt", "networks/helper.py", "table.csv"]
SECRETS = [
    *(".env", "config/credentials.yaml", "models/keys.py", "recipes/.env", "recipes/keys.yaml"),
    *("networks/.env", "networks/key.pem", "networks/tokens.py", "splits/token", "votes/.netrc"),
]


def git(root: Path, *words: str) -> bytes:
    return subprocess.check_output(["git", *IDENTITY, *words], cwd=root)


def write(root: Path, names: list[str], text: str) -> None:
    for name in names:
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """A workspace with an untracked network, untracked secrets, and a secret in git's history."""
    root = tmp_path / "workspace"
    creation.create(root, PARAMS, {Path("recipes/methods.yaml"): METHODS})
    write(root, ["old.txt"], "madeUpSecret")
    git(root, "add", "--all")
    git(root, "commit", "--quiet", "--message", "first")
    git(root, "rm", "--quiet", "old.txt")
    git(root, "commit", "--quiet", "--message", "second")
    remote = f'[core]\nremote = store\n[remote "store"]\nurl = {tmp_path}/store\n'
    write(root, [".dvc/config.local"], remote)
    write(root, ["networks/net.py"], NETWORK)
    write(root, READ, "1")
    write(root, SECRETS, "madeUpSecret")
    return root


@pytest.fixture
def cluster() -> Iterator[tuple[str, list[bytes]]]:
    """The address of a server that answers like Ray's and fails every job, and its uploads."""
    uploads: list[bytes] = []

    class Handler(BaseHTTPRequestHandler):
        def answer(self, status: int, value: object) -> None:
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(value).encode())

        def do_GET(self) -> None:
            if self.path.endswith("version"):
                self.answer(200, {"version": "4", "ray_version": "2.60.0", "ray_commit": ""})
            else:
                self.answer(200 if self.path.endswith("jobs/") else 404, [])

        def do_PUT(self) -> None:
            uploads.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.answer(200, "")

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.answer(200, {"job_id": "1", "submission_id": "1"})

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", uploads
        server.shutdown()


@pytest.mark.slow
def test_a_submitted_package_has_no_secret_and_no_history(root, cluster, tmp_path):
    address, uploads = cluster
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RAY_")}
    environment["HOME"] = str(tmp_path)  # without a token, as the server wants none
    said = subprocess.run(
        [sys.executable, "-P", "-m", "pipelines.cli", "submit", "--address", address],
        cwd=root,
        env=environment | {"no_proxy": "127.0.0.1"},
        capture_output=True,
        text=True,
    )
    expected = sorted([*READ, "networks/net.py"])
    assert f"sent, although untracked: {', '.join(expected)}\n" in said.stdout, said.stderr

    (upload,) = uploads
    zipfile.ZipFile(io.BytesIO(upload)).extractall(package := tmp_path / "package")
    commit = git(root, "rev-parse", "HEAD")
    job._check_out(package, there := tmp_path / "job", commit.decode().strip())
    assert git(there, "log", "--format=%H") == commit
    assert b"madeUpSecret" not in git(there, "cat-file", "--batch-all-objects", "--batch")
    assert b"madeUpSecret" not in (package / "changes.diff").read_bytes()
    assert git(there, "ls-files", "--others", "--exclude-standard").decode().split() == expected


@pytest.mark.slow
def test_a_hidden_file_is_sent_only_if_files_names_it(root):
    write(root, ["networks/helper.py"], "open('networks/.env')")
    with pytest.raises(VSRError, match="your code reads networks/.env, .* list it under `files`"):
        submission.submission(root, [], None, {})
    write(root, ["recipes/methods.yaml"], METHODS + "    files: [networks/.env, config]\n")
    write(root, ["config/.netrc"], "madeUpSecret")
    sent = set(submission.submission(root, [], None, {}).untracked)
    assert sent == {*READ, "networks/net.py", "networks/.env", "config/credentials.yaml"}


@pytest.mark.slow
def test_a_worker_gets_code_and_what_it_reads(root):
    from pipelines.runtime.ray import driver

    copied = driver.inspect(root / "networks", root).files
    assert set(copied) == {"README.md", "gain.txt", "helper.py", "net.py", "tokens.py"}
    assert list(map(str, sent_files.needed(root).topmost())) == sorted([*READ, "networks/net.py"])


@pytest.mark.slow
def test_ray_uploads_no_stray_file_of_a_checkout(tmp_path, monkeypatch):
    from ray._private.runtime_env.packaging import create_package

    from pipelines.runtime.ray import cluster

    write(tmp_path, ["pipelines/__init__.py", "models/lite.safetensors"], "")
    git(tmp_path, "init", "--quiet")
    git(tmp_path, "add", "--all")
    write(tmp_path, ["models/new.py", "models/.env", "models/key *.pem"], "")
    monkeypatch.setattr(checkout, "CODE", tmp_path)
    excludes = cluster._code()["excludes"]
    create_package(str(tmp_path / "models"), tmp_path / "sent.zip", True, excludes=excludes)
    assert set(zipfile.ZipFile(tmp_path / "sent.zip").namelist()) == {"lite.safetensors", "new.py"}


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("state['config'], state['token']", []),
        ("open('token')", ["token"]),
        ("KERNEL = 'config/x4.txt'", ["config/x4.txt"]),
        ("top = Path('config'); read(top / 'x4.txt')", ["config/x4.txt"]),
        ("os.path.join(os.path.dirname(__file__), 'config', f'x{scale}.txt')", ["config/x4.txt"]),
        ("Path(__file__).resolve().parents[0] / 'config/x{}.txt'.format(4)", ["config/x4.txt"]),
        ("open(f'config/{name}.yaml')", ["config/small.yaml"]),
        ("open(path); open(f'{a}/{b}.txt'); os.listdir('.')", []),
        ("a / b, folder / 'keys.yaml', open(name), 'keys', 'token'", []),
        ("Path('config').glob('*.txt')", ["config/x4.txt"]),
        ("os.listdir('config')", ["config/keys.yaml", "config/small.yaml", "config/x4.txt"]),
        ("open('config/x4.txt', 'w'); np.savetxt('config/x4.txt', x)", []),
    ],
)
def test_the_files_that_code_reads(tmp_path, code, expected):
    write(tmp_path, ["token", "config/keys.yaml", "config/small.yaml", "config/x4.txt"], "")
    write(tmp_path, ["net.py"], code)
    found = read_paths.files_read_by(tmp_path / "net.py", tmp_path, {"small"}) - {Path("net.py")}
    assert sorted(map(str, found)) == expected
