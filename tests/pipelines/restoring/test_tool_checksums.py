"""The checksum of another tool follows its files, but not what the tool writes itself."""

import subprocess
from types import SimpleNamespace

import pytest

from pipelines import params
from pipelines.restoring.external import checksums
from pipelines.support.errors import VSRError

WRITES = "mkdir -p cache; date +%N >> history.txt; date +%N > cache/$$.pt; date +%N > last.yaml"


class Tool:
    """A tool in `../tool`, or in the workspace itself."""

    def __init__(self, home, folder, command=("sh", "run.sh", "{output}")):
        self.root = home / "ws"
        self.folder = self.root / (folder or ".")
        self.root.mkdir()
        self.folder.mkdir(exist_ok=True)
        self.external = params.External(command=list(command), folder=folder)

    def write(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def checksum(self):
        tests = SimpleNamespace(corpora={}, degradations=[])
        loaded = SimpleNamespace(externals={"tool": self.external}, tests=tests)
        checksums.record(loaded, "tool", self.root)
        return (self.root / "data/tools/tool/command.json").read_text()

    def run(self, meanwhile=lambda: None):
        def once():
            subprocess.run(["sh", "run.sh"], cwd=self.folder, check=True)
            meanwhile()

        checksums.run_unedited("tool", self.external, self.root, once)


@pytest.mark.parametrize(
    ("file", "counts"),
    [
        ("archs/model.py", True),
        ("weights/x4.pth", True),
        ("kernel", True),
        ("results/0001.png", False),
        ("train.log", False),
        (".git/index", False),
        ("venv/lib/torch.py", False),
    ],
)
def test_the_files_of_its_folder_count(tmp_path, file, counts):
    tool = Tool(tmp_path, "../tool")
    tool.write("venv/pyvenv.cfg", "")
    tool.write(file, "one")
    before = tool.checksum()
    tool.write(file, "two")
    assert (tool.checksum() != before) == counts
    tool.write(file, "one")
    assert tool.checksum() == before


@pytest.mark.parametrize("start", [["run.py"], ["-m", "run"]])
def test_in_the_workspace_only_what_its_script_imports_or_names_counts(tmp_path, start):
    tool = Tool(tmp_path, None, ["python", *start, "{output}"])
    tool.write("run.py", "import blocks")
    tool.write("blocks.py", "GAIN = open('kernels/gain.txt').read()")
    tool.write("kernels/gain.txt", "1")
    before = tool.checksum()
    tool.write("networks/mine.py", "")
    tool.write("notes.txt", "")
    assert tool.checksum() == before
    tool.write("kernels/gain.txt", "2")
    edited = tool.checksum()
    tool.write("blocks.py", "GAIN = 2 * open('kernels/gain.txt').read()")
    assert len({before, edited, tool.checksum()}) == 3


@pytest.mark.parametrize("folder", ["../tool", None])
@pytest.mark.parametrize("has_run_before", [False, True])
def test_what_it_writes_counts_only_once_someone_else_edits_it(tmp_path, folder, has_run_before):
    tool = Tool(tmp_path, folder)
    tool.write("run.sh", WRITES)
    if has_run_before:
        subprocess.run(["sh", "run.sh"], cwd=tool.folder, check=True)
    seen = {tool.checksum()}
    for _ in range(2):
        tool.run(meanwhile=lambda: seen.add(tool.checksum()))
        seen.add(tool.checksum())
    assert len(seen) == 1
    tool.write("last.yaml", "model: another")
    assert tool.checksum() not in seen


def test_an_edit_before_or_during_a_run_fails_it(tmp_path):
    tool = Tool(tmp_path, "../tool")
    tool.write("run.sh", WRITES)
    tool.write("model.py", "one")
    before = tool.checksum()
    tool.write("model.py", "two")
    with pytest.raises(VSRError, match="tool changed after its files were hashed"):
        tool.run()
    tool.write("model.py", "one")
    edits = ["two"]
    with pytest.raises(VSRError, match="model.py changed while tool ran"):
        tool.run(meanwhile=lambda: edits and tool.write("model.py", edits.pop()))
    assert tool.checksum() != before
