"""A fingerprint covers what a user's code names, and what it was seen to use."""

import importlib
import json
import os
import shutil
import sys
import textwrap

import pytest
import torch

from models.common import registry
from pipelines import networks, params
from pipelines.own_code import Piece, file_names, observed
from pipelines.runtime.dependencies import fingerprints, named_files
from pipelines.support.disk import checks

PARAMS = """
    version: 3
    corpora: {own: {kind: frames, source: ../clips, split: test}}
    degradations: [first, second]
    experiments: {}
    baselines: {}
    tests:
      corpora:
        own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
      degradations: [first]
"""
STEP = "[{op: own, code: 'networks/%s.py:step', takes: frame, %s}, {op: bicubic, scale: 4}]"
IMPORTS = """
import importlib, os, runpy, sys, numpy as np, torch
from contextlib import suppress
from pathlib import Path
"""
READS_BY_OPTION = """
    import numpy as np
    def step(frame, number=1, noise=0):
        return frame * float(np.loadtxt(f"gain_{number}.txt"))
"""


class Workspace:
    """A workspace with the recipes `first` and `second`, whose steps run as in a stage."""

    def __init__(self, root):
        self.root = root
        self.write("params.yaml", PARAMS)
        self.write("recipes/methods.yaml", "{}")
        self.write("gain_1.txt", "1")
        self.write("gain_2.txt", "2")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(textwrap.dedent(text))

    def define(self, source, first="options: {}", second="options: {number: 2}", file="mine"):
        self.write("networks/mine.py", source)
        recipes = f"first: {STEP % ('mine', first)}\nsecond: {STEP % (file, second)}"
        self.write("recipes/degradations.yaml", recipes)

    def piece(self, recipe):
        entry = params.load(self.root / "params.yaml").recipes[recipe][0]
        return Piece(entry, "the step", root=self.root)

    def run(self):
        for recipe in "first", "second":
            self.piece(recipe)(torch.ones(1))

    def fingerprints(self):
        paths = {name: fingerprints.RECIPES / f"{name}.json" for name in ("first", "second")}
        return {name: fingerprints.content(path, self.root) for name, path in paths.items()}

    def keys(self):
        """The part of each fingerprint that decides whether finished work is reused."""
        first = observed.all_first_states(self.root)
        contents = self.fingerprints()
        return {name: observed.significant(first, json.loads(contents[name])) for name in contents}

    def outdated_by(self, name, text):
        before = self.keys()
        self.write(name, text)
        return [recipe for recipe, now in self.keys().items() if now != before[recipe]]


@pytest.fixture
def workspace(tmp_path, monkeypatch):
    made = Workspace(tmp_path / "ws")
    monkeypatch.chdir(made.root)
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr(checks, "current", checks.Session(str(tmp_path), lambda path: False))
    yield made
    for name in "script", "labkit", "labkit.camera":
        sys.modules.pop(name, None)
    sys.path_importer_cache.pop("../fork", None)


def test_a_computed_path_outdates_only_its_reader_and_only_once_it_is_edited(workspace):
    workspace.define(READS_BY_OPTION)
    before = workspace.keys()
    workspace.run()
    assert workspace.keys() == before
    assert workspace.outdated_by("gain_2.txt", "0.5") == ["second"]
    edited = workspace.keys()
    workspace.run()
    assert workspace.keys() == edited
    workspace.write("gain_2.txt", "2")
    assert workspace.keys() == before


def test_clones_with_different_files_never_share_a_fingerprint(workspace, tmp_path, monkeypatch):
    workspace.define(READS_BY_OPTION)
    other = Workspace(tmp_path / "other")
    other.define(READS_BY_OPTION)
    other.write("gain_1.txt", "0.5")
    workspace.run()
    ours = workspace.fingerprints()
    assert other.fingerprints()["first"] != ours["first"]
    monkeypatch.chdir(other.root)
    other.run()
    assert other.fingerprints()["first"] != ours["first"]
    assert other.fingerprints()["second"] == ours["second"]
    theirs = observed.significant(observed.all_first_states(other.root), json.loads(ours["first"]))
    assert theirs != other.keys()["first"]


@pytest.mark.parametrize(
    ("body", "file"),
    [
        ("os.path.exists('late' + '.txt')", "late.txt"),
        ("Path('sub', 'late.txt').is_file()", "sub/late.txt"),
        ("with suppress(OSError): open('late' + '.txt')", "late.txt"),
        ("with suppress(OSError): np.loadtxt('late' + '.txt')", "late.txt"),
        ("np.loadtxt('../data/' + 'gain.txt')", "../data/gain.txt"),
        ("np.loadtxt('data/trained/' + 'teacher/gain.txt')", "data/trained/teacher/gain.txt"),
        ("Path('.' + 'gain').read_text()", ".gain"),
        (
            "import pkgutil; sys.path.append('../fork'); pkgutil.get_data('script', 'gain')",
            "../fork/gain",
        ),
        ("runpy.run_path('../fork/' + 'script.py')", "../fork/script.py"),
        ("sys.path.append('../fork'); importlib.import_module('script')", "../fork/script.py"),
    ],
)
def test_a_file_counts_wherever_it_lies_and_also_if_it_is_missing(workspace, body, file):
    workspace.write("../fork/script.py", "")
    if "late" not in file:
        workspace.write(file, "1")
    workspace.define(f"{IMPORTS}\ndef step(frame, number=1):\n    {body}")
    workspace.piece("first")(1.0)
    assert workspace.outdated_by(file, "2") == ["first"]


def test_an_editable_library_counts_for_all_that_import_it(workspace, tmp_path, monkeypatch):
    library = tmp_path / "far/a/b/src"
    workspace.write(library / "labkit/__init__.py", "from . import camera")
    workspace.write(library / "labkit/camera.py", "GAIN = 1")
    workspace.write(library / "labkit/unused.py", "GAIN = 1")
    monkeypatch.syspath_prepend(library)
    monkeypatch.setattr(file_names, "_SEARCH_PATH", list(sys.path))
    importlib.import_module("labkit")  # before any watch
    workspace.define("import labkit\ndef step(frame, number=1): return frame")
    workspace.run()
    assert b'"reads library labkit/camera.py"' in workspace.fingerprints()["first"]
    assert workspace.outdated_by(library / "labkit/unused.py", "GAIN = 2") == []
    assert workspace.outdated_by(library / "labkit/camera.py", "GAIN = 2") == ["first", "second"]


def test_what_only_python_or_a_temporary_folder_needs_does_not_count(workspace):
    workspace.define(f"""{IMPORTS}
import importlib.metadata, inspect, pkgutil, subprocess, tempfile
sys.path.insert(0, os.path.dirname(__file__))
def step(frame, number=1):
    importlib.metadata.version("torch"), list(pkgutil.iter_modules()), inspect.stack()
    os.makedirs("networks", exist_ok=True)
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["touch", f"{{folder}}/made"], check=True)
        open(f"{{folder}}/made").close()
    if not os.path.exists(cache := f"cache_{{number}}"):
        torch.save(frame, cache)
    return torch.load(cache)
""")
    before = workspace.fingerprints()
    workspace.run()
    workspace.run()
    workspace.write("networks/unrelated.py", "")
    assert workspace.fingerprints() == before


def test_a_clone_comes_to_the_same_verdict(workspace, tmp_path):
    workspace.define(READS_BY_OPTION)
    workspace.run()
    workspace.write("gain_1.txt", "0.5")
    expected = workspace.fingerprints()
    ignored = shutil.ignore_patterns(".vsr")
    workspace.root = shutil.copytree(workspace.root, tmp_path / "clone", ignore=ignored)
    assert workspace.fingerprints() == expected


def test_the_record_outlasts_a_checkout_and_a_conflict(workspace):
    workspace.define(READS_BY_OPTION)
    workspace.run()
    record = (workspace.root / observed.FILE).read_text()
    (workspace.root / observed.FILE).unlink()
    assert workspace.outdated_by("gain_1.txt", "0.5") == ["first"]
    shutil.rmtree(workspace.root / ".vsr")
    workspace.write(observed.FILE, f"<<<<<<< ours\n{record}=======\n>>>>>>> theirs\n")
    assert workspace.outdated_by("gain_2.txt", "0.5") == ["second"]


def test_a_module_behind_sys_path_counts_for_all_that_import_it(workspace):
    source = """
        import sys
        sys.path.insert(0, "library")
        import hidden_helper
        def step(frame, number=1): return frame
    """
    workspace.write("library/hidden_helper.py", "GAIN = open('gain_' + '1.txt').read()")
    workspace.write("networks/other.py", source)
    workspace.define(source, file="other")
    sys.path_importer_cache.pop("library", None)
    workspace.run()
    assert workspace.outdated_by("gain_1.txt", "0.5") == ["first", "second"]
    assert workspace.outdated_by("library/hidden_helper.py", "GAIN = 3") == ["first", "second"]


def test_a_new_file_in_a_listed_folder_counts(workspace):
    workspace.write("kernels/a.txt", "1")
    workspace.define("import glob\ndef step(frame, number=1): return glob.glob('kernels/*')")
    workspace.run()
    assert workspace.outdated_by("kernels/b.txt", "1") == ["first", "second"]


def test_a_file_that_the_code_also_writes_does_not_count(workspace):
    workspace.define("""
        from pathlib import Path
        def step(frame, number=1):
            file = Path(f"gain_{number}.txt")
            file.write_text(file.read_text() + "1")
    """)
    before = workspace.fingerprints()
    workspace.run()
    workspace.run()
    assert workspace.fingerprints() == before


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_process_is_observed(workspace):
    workspace.define(READS_BY_OPTION)
    piece = workspace.piece("first")
    piece.reset()
    if (child := os.fork()) == 0:
        try:
            piece(1.0)
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    assert workspace.outdated_by("gain_1.txt", "0.5") == ["first"]


def test_listed_files_count_without_a_run_and_reach_other_nodes(workspace):
    workspace.write("tables/deep/a.png", "1")
    workspace.define(READS_BY_OPTION, first="files: [tables]")
    assert workspace.outdated_by("tables/deep/a.png", "22") == ["first"]
    assert list(map(str, named_files.find(workspace.root))) == [
        "gain_1.txt",
        "gain_2.txt",
        "tables",
    ]


def test_an_imported_package_counts_by_its_version(workspace, monkeypatch):
    workspace.define("import yaml\ndef step(frame, number=1): return frame")
    workspace.run()
    before = workspace.fingerprints()
    monkeypatch.setattr(observed, "version", lambda package: None)  # a head node may lack it
    assert workspace.fingerprints() == before
    monkeypatch.setattr(observed, "version", lambda package: "99")
    assert workspace.keys()["first"]["package yaml"] == "99"


def test_clones_that_begin_with_different_versions_share_no_result(workspace, monkeypatch):
    source = "import yaml, numpy, torch\ndef step(frame, number=1): return frame"
    workspace.define(source)
    before = workspace.keys()
    workspace.run()
    assert workspace.keys() == before
    ours = json.loads(workspace.fingerprints()["first"])
    assert [entry for entry in ours if "package " in entry] == ["reads package yaml"]

    other = Workspace(workspace.root.with_name("other"))
    other.define(source)
    monkeypatch.chdir(other.root)
    monkeypatch.setattr(observed, "version", lambda package: "99")
    other.run()
    assert json.loads(other.fingerprints()["first"]) != ours
    theirs = observed.significant(observed.all_first_states(other.root), ours)
    assert theirs != other.keys()["first"]


def test_a_network_is_observed_in_its_forward_pass(workspace, monkeypatch):
    workspace.define("""
        import numpy as np, torch
        class Net(torch.nn.Module):
            def forward(self, clip):
                return clip * float(np.loadtxt("gain_" + "1.txt"))
    """)
    profile = "{network: {class: 'networks/mine.py:Net', scale: 1, takes: clip}}"
    workspace.write("recipes/methods.yaml", f"gained: {{plain: {profile}}}")
    monkeypatch.setenv("VSR_NETWORKS", str(workspace.root / "networks"))
    networks.create("gained").eval()(torch.ones(1, 2, 3, 4, 4))
    path = fingerprints.NETWORKS / "gained.json"
    before = fingerprints.of(path, workspace.root)["reads gain_1.txt"]
    workspace.write("gain_1.txt", "0.5")
    assert fingerprints.of(path, workspace.root)["reads gain_1.txt"] != before


def test_a_registered_network_imports_and_depends_on_its_neighbour(workspace, monkeypatch):
    workspace.define("")
    workspace.write("networks/own_blocks.py", "GAIN = 3")
    workspace.write("models/__init__.py", "raise ImportError('the models of another project')")
    source = """
        import own_blocks
        from models import Network, register

        @register("neighbourly")
        class Net(Network):
            def forward(self, clip):
                return clip * own_blocks.GAIN
    """
    workspace.write("networks/neighbourly.py", source)
    monkeypatch.setenv("VSR_NETWORKS", str(workspace.root / "networks"))
    monkeypatch.setattr(registry, "_IMPORTED", dict(registry._IMPORTED))
    assert networks.create("neighbourly")(torch.ones(1, 1, 3, 1, 1)).mean() == 3
    path = fingerprints.NETWORKS / "neighbourly.json"
    before = fingerprints.of(path, workspace.root)
    workspace.write("networks/own_blocks.py", "GAIN = 3  # a comment")
    assert fingerprints.of(path, workspace.root) == before
    workspace.write("networks/own_blocks.py", "GAIN = 4")
    assert fingerprints.of(path, workspace.root) != before
