"""Random edits of a finished workspace, each followed by no run, a partial one or a whole one.

Some edits of code are made while a training runs, and undone before or after its end.

After every step:

- Each unmarked score is that of a new workspace with the same files.
- A score is marked as outdated only if something that it uses was edited.
- The plan has announced exactly the trainings that ran, and none has run twice.
- The scores of a forced run have not given way to older ones.
"""

import copy
import random
import re
import shutil
import subprocess
import tempfile
import time
from dataclasses import replace
from pathlib import Path

import pytest

from pipelines import params
from pipelines.evaluation import results
from pipelines.runtime.reuse import freshness, held_out
from tests.support.edited_workspace import PIECES, VALUES, State, put, put_clips, put_piece
from tests.support.project import IDENTITY, workspace

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800)]

METHODS = ("net", "bright", "tool")
"""`net` is the experiment, under either of its names."""


def training_of(root, state):
    """All that the experiment's weights depend on."""
    corpus = params.load(root / "params.yaml").corpora["own"]
    clips, _ = held_out.list_clips(root, "own", corpus)
    splits = tuple((clip.name, clip.split) for clip in clips if clip.name in state.train)
    return state.iterations, splits, *(getattr(state, piece) for piece in PIECES)


def makings(root, state):
    """By method, all that its restored frames depend on."""
    own = {"net": training_of(root, state), "bright": state.baseline_file, "tool": state.tool}
    return {method: (method, own[method], state.step, state.test) for method in METHODS}


class NewWorkspaces:
    """Builds workspaces from nothing, and remembers their results by what they depend on."""

    def __init__(self, folders, empty_store):
        self._folders, self._empty_store = folders, empty_store
        self._results = {}
        self.first = self._build(State(metrics=VALUES["metrics"][1]), None, METHODS)

    def results(self, root, state, methods):
        """The true results of these methods in a workspace; a clone would get its `splits/`."""
        wanted = makings(root, state)
        if missing := [method for method in methods if wanted[method] not in self._results]:
            plain = replace(state, name="net", metrics=VALUES["metrics"][1], written_out=False)
            self._build(plain, root / "splits", missing)
        return {method: self._results[wanted[method]] for method in methods}

    def _build(self, state, splits, methods):
        project = workspace(self._folders.mktemp("new") / "ws", {})
        project.environment |= {"VSR_IN_PROCESS": "1", "ERA": "0"}
        shutil.copy(self._empty_store, project.root)
        put(project.root, state)
        if splits:
            shutil.copytree(splits, project.root / "splits")
        names = [state.name if method == "net" else method for method in methods]
        stages = [f"score@{name}-own-dark" for name in names]
        assert "reused" not in project.run("dvc", "repro", *stages)
        made = makings(project.root, state)
        for cell in results.load(project.root / "results"):
            self._results[made[cell.method]] = cell
        return project


class Researcher:
    """Edits and runs a copy of the first workspace, and keeps track of what must be true."""

    def __init__(self, folder, new):
        self._new = new
        self.project = copy.deepcopy(new.first)
        shutil.copytree(new.first.root.parent, folder, dirs_exist_ok=True)
        self.root = self.project.root = folder / "ws"
        self.state = State(metrics=VALUES["metrics"][1])
        self._commits = []
        self._trained = {training_of(self.root, self.state)}
        self._scored = self._with_labels()
        self._era = 0
        self._forced = {}
        """The era of the last forced scores, by training and test clip."""

    def _with_labels(self):
        """By method, all that its result depends on, with its metrics and its name."""
        made = makings(self.root, self.state)
        labelled = {method: (made[method], self.state.metrics) for method in METHODS}
        return labelled | {"net": (*labelled["net"], self.state.name)}

    def commit(self):
        self.project.run("git", "add", "--all")
        self.project.run("git", *IDENTITY, "commit", "--allow-empty", "--message", "edit")
        self._commits.append((self.project.run("git", "rev-parse", "HEAD").strip(), self.state))

    def check_out(self, rng):
        commit, self.state = rng.choice(self._commits)
        self.project.run("git", "checkout", "--detach", commit)
        put_clips(self.root, self.state)
        # dvc.lock now describes other results than those on the disk, and may have older scores.
        self._scored, self._forced = {}, {}

    def edit(self, field):
        (other,) = {*VALUES[field]} - {getattr(self.state, field)}
        self.state = replace(self.state, **{field: other})
        put(self.root, self.state)

    def run(self, target, during=None):
        """Run up to `target`. `during` maps moments of the training to what happens at them."""
        targets = [target]
        plan = self.project.run("vsr", "repro", "--dry", *targets)
        began_with = self.state
        said = self._reproduce(targets, during or {})
        ended_with, self.state = self.state, began_with
        trained = bool(re.search(r"step \d/\d", said))
        assert trained == bool(re.search(r"Will be (re)?(trained|continued)", plan)), plan + said
        training = training_of(self.root, self.state)
        assert not (trained and training in self._trained), said
        if target != "ingest":
            self._trained.add(training)
        if target == "train" and self._scored.get("net") != self._with_labels()["net"]:
            self._scored.pop("net", None)  # the workspace may have other weights now
        if target == "score":
            self._scored = self._with_labels()
        self.state = ended_with
        return said

    def _reproduce(self, targets, during):
        if not during:
            return self.project.run("dvc", "repro", *targets, ERA=str(self._era))
        with tempfile.TemporaryDirectory() as gates, tempfile.TemporaryFile("w+") as output:
            environment = self.project.environment | {"ERA": str(self._era), "GATES": gates}
            command = ["dvc", "repro", *targets]
            process = subprocess.Popen(
                command, cwd=self.root, env=environment, stdout=output, stderr=output
            )
            for moment in "start", "forward":
                while not Path(gates, moment).is_dir() and process.poll() is None:
                    time.sleep(0.05)
                during.get(moment, lambda: None)()
                Path(gates, moment, "open").mkdir(parents=True)
            process.wait()
            output.seek(0)
            said = output.read()
        assert not process.returncode, said
        return said

    def edit_code(self, piece):
        """Like `edit`, but writes no other file, as an editor would."""
        version = 3 - getattr(self.state, piece)
        self.state = replace(self.state, **{piece: version})
        put_piece(self.root, piece, version)

    def run_and_edit(self, target, piece, undoes):
        """Edit a piece before the training has imported it. If it `undoes`, do that in its steps."""
        moments = ["start", "forward"] if undoes else ["start"]
        return self.run(target, dict.fromkeys(moments, lambda: self.edit_code(piece)))

    def force(self):
        """Train and score again, as after the upgrade of a library."""
        self.run("score")
        self._era += 1
        stages = f"train@{self.state.name}", f"score@{self.state.name}-own-dark"
        said = self.project.run("dvc", "repro", "-sf", *stages, ERA=str(self._era))
        assert re.search(r"step \d/\d", said) and "reused" not in said, said
        for clip in self.state.test:
            self._forced[training_of(self.root, self.state), clip] = self._era

    def check(self, has_run=False):
        cells = [cell for cell in freshness.load_results(self.root) if not cell.outdated]
        current = {"net" if cell.method == self.state.name else cell.method: cell for cell in cells}
        for method, labelled in self._with_labels().items():
            assert method in current or self._scored.get(method) != labelled, method
        for method, true in self._new.results(self.root, self.state, current).items():
            assert_same_scores(current[method], true, self.state.metrics)
        for clip in self.state.test if has_run else ():
            era = self._forced.get((training_of(self.root, self.state), clip))
            assert era in (None, current["net"].lead.clips[clip].metrics["era"])


def assert_same_scores(cell, true, metrics):
    assert cell.lead.metrics.keys() == {*metrics, "era"}
    assert all(cell.lead.metrics[name] == true.lead.metrics[name] for name in metrics)
    ours, theirs = (each.frames().to_dict("records") for each in (cell, true))
    for metric in metrics:
        rows = [row for row in theirs if row["metric"] == metric]
        assert [row for row in ours if row["metric"] == metric] == rows


@pytest.fixture(scope="module")
def new(tmp_path_factory, empty):
    return NewWorkspaces(tmp_path_factory, empty)


@pytest.mark.long
def test_each_edit_outdates_what_uses_it_and_the_check_notices_a_missing_mark(
    tmp_path, new, monkeypatch
):
    researcher = Researcher(tmp_path, new)
    everything = {"net", "bright", "tool"}
    users = {"step": everything, "test": everything, "metrics": everything, "written_out": set()}
    users |= {"baseline_file": {"bright"}, "tool": {"tool"}}
    for field in VALUES:
        researcher.edit(field)
        outdated = {
            cell.method for cell in freshness.load_results(tmp_path / "ws") if cell.outdated
        }
        assert outdated == users.get(field, {"net"}), field
        researcher.edit(field)
    researcher.check()
    researcher.edit("metrics")
    monkeypatch.setattr(freshness, "_why_outdated", lambda *arguments: None)
    with pytest.raises(AssertionError):
        researcher.check()


@pytest.mark.long
def test_code_that_is_edited_during_a_run_outdates_its_results_until_that_is_undone(tmp_path, new):
    researcher = Researcher(tmp_path, new)
    researcher.edit("iterations")
    said = researcher.run_and_edit("score", "network", undoes=False)
    assert "train@net ran the code from before own_network changed" in said
    cells = freshness.load_results(researcher.root)
    assert [cell.method for cell in cells if cell.outdated] == ["net"]
    researcher.edit("network")
    researcher.check(has_run=True)
    researcher.run("score")


@pytest.mark.long
def test_a_training_survives_a_branch_that_has_neither_its_code_nor_its_params(tmp_path, new):
    researcher = Researcher(tmp_path, new)
    researcher.edit("iterations")

    def switch():
        put(researcher.root, replace(researcher.state, name="other", iterations=2))
        for piece in PIECES:
            (researcher.root / f"networks/own_{piece}.py").unlink()

    researcher.run("train", {"start": switch})
    put(researcher.root, researcher.state)
    assert "train@net' didn't change" in researcher.run("score")
    researcher.check(has_run=True)


@pytest.mark.long
def test_forced_scores_outlast_an_undone_edit(tmp_path, new):
    researcher = Researcher(tmp_path, new)
    researcher.edit("metrics")
    researcher.force()
    researcher.edit("metrics")  # DVC's run cache had a score for this state
    researcher.run("score")
    researcher.check(has_run=True)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(20))
def test_sequences_of_eight_edits(seed, tmp_path, new):
    rng = random.Random(seed)
    researcher = Researcher(tmp_path, new)
    edited = []
    for number in range(8):
        researcher.commit()
        action = rng.choice([*VALUES, "hold_out", "checkout", "force", "force", *["undo"] * 4])
        if action == "undo":
            action = rng.choice(edited or [*VALUES])
        if action == "checkout":
            researcher.check_out(rng)
        elif action == "force":
            researcher.force()
        else:
            researcher.edit(action)
            edited.append(action)
        target = rng.choice([None, None, None, None, "ingest", "train", "score"])
        target = "score" if number == 7 else target
        print(action, target, researcher.state)
        researcher.check()
        if target in ("train", "score") and number < 7 and rng.random() < 0.5:
            piece = rng.choice([*PIECES])
            researcher.run_and_edit(target, piece, undoes=rng.random() < 0.5)
            edited.append(piece)
            researcher.check()
        elif target:
            researcher.run(target)
            researcher.check(has_run=target == "score")
