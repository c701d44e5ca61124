"""After random edits, each unmarked score is that of a new workspace, and nothing is trained twice."""

import copy
import random
import re
import shutil
from dataclasses import dataclass, replace
from functools import cache
from itertools import product

import pytest
import yaml

from pipelines import results
from pipelines.runtime.dvc import freshness
from tests.e2e.test_edits import BI_X4, NETWORK, PARAMS, RECIPES, add_clip
from tests.support.project import IDENTITY, workspace

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800)]

VALUES = {
    "iterations": (2, 3),
    "gain": (1, 2),
    "train": ("ab", "abc"),
    "test": ("d", "de"),
    "name": ("net", "other"),
    "metrics": (("psnr",), ("ssim", "psnr")),
}


@dataclass(frozen=True)
class State:
    iterations: int = 2
    gain: int = 1
    train: str = "ab"
    test: str = "d"
    name: str = "net"
    metrics: tuple = ("psnr",)

    @property
    def identity(self):
        return self.iterations, self.gain, self.train


def put_clips(root, state):
    for clip in "abcde":
        folder = root.parent / "clips" / clip
        if clip not in state.train + state.test:
            shutil.rmtree(folder, ignore_errors=True)
        elif not folder.exists():
            add_clip(root, clip)


def put(root, *states):
    """Write the files of a workspace with one experiment for each state, on the first one's clips."""
    tree, recipes = yaml.safe_load(PARAMS), yaml.safe_load(RECIPES)
    experiment = tree["experiments"].pop("net")
    del tree["suites"], tree["corpora"]["own"]["hold_out"]
    tree["baselines"] = {}
    tree["corpora"]["own"]["splits"] = dict.fromkeys(states[0].test, "test")
    tree["tests"]["corpora"]["own"]["metrics"] = list(states[0].metrics)
    for index, state in enumerate(states):
        method = f"tiny{index}"
        text = RECIPES.replace("iterations: 2", f"iterations: {state.iterations}")
        recipes |= yaml.safe_load(text.replace("tiny", method))
        code = NETWORK.replace("return nn.", f"return {state.gain} * nn.")
        (root / f"networks/{method}.py").write_text(code.replace("tiny", method))
        tree["experiments"][state.name] = experiment | {"method": method}
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    (root / "recipes/methods.yaml").write_text(yaml.safe_dump(recipes))
    put_clips(root, states[0])


@pytest.fixture(scope="module")
def build(tmp_path_factory, empty):
    """Builds a workspace from nothing, once for each set of states."""

    @cache
    def built(*states):
        files = BI_X4 | {"kernel.txt": "1"}
        project = workspace(tmp_path_factory.mktemp("new") / "ws", files)
        project.environment["VSR_IN_PROCESS"] = "1"
        shutil.copy(empty, project.root)
        put(project.root, *states)
        said = project.run("dvc", "repro", "score")
        assert "reused" not in said
        return project

    return built


def check(root, state, truth):
    """Compare the unmarked results with those of a new workspace; return how many there are."""
    current = [cell for cell in freshness.load_results(root) if not cell.outdated]
    for cell in current:
        assert cell.method == state.name
        true = truth(state)
        assert cell.lead.metrics == {name: true.lead.metrics[name] for name in state.metrics}
        rows = [row for row in true.frames().to_dict("records") if row["metric"] in state.metrics]
        assert cell.frames().to_dict("records") == rows
    return len(current)


def play(seed, length, folder, build, truth):
    """Apply random edits to a finished workspace, each followed by no run, a partial or a whole one."""
    rng = random.Random(seed)
    state = State()
    project = copy.copy(build(state))
    shutil.copytree(project.root.parent, folder, dirs_exist_ok=True)
    root = project.root = folder / "ws"
    trained, commits = {state.identity}, []
    for number in range(length):
        project.run("git", "add", "--all")
        project.run("git", *IDENTITY, "commit", "--allow-empty", "--message", "edit")
        commits.append((project.run("git", "rev-parse", "HEAD").strip(), state))
        edit = rng.choice([*VALUES, "checkout"])
        if edit == "checkout":
            commit, state = rng.choice(commits)
            project.run("git", "checkout", "--detach", commit)
            put_clips(root, state)
        else:
            (other,) = {*VALUES[edit]} - {getattr(state, edit)}
            state = replace(state, **{edit: other})
            put(root, state)
        target = rng.choice([None, None, None, None, "ingest", "train", "score"])
        target = "score" if number == length - 1 else target
        print(edit, target, state)
        check(root, state, truth)
        if target:
            said = project.run("dvc", "repro", target)
            if re.search(r"step \d/\d", said):
                assert state.identity not in trained, said
                trained.add(state.identity)
            assert check(root, state, truth) or target != "score"
    return root, state


def test_a_short_sequence_is_true_only_with_the_freshness_check(tmp_path, build, monkeypatch):
    def truth(state):
        return results.load(build(state).root / "results")[0]

    root, state = play(1516, 4, tmp_path, build, truth)  # an undone edit, a test clip and a metric
    put(root, state := replace(State(), name=state.name))
    assert not check(root, state, truth)
    monkeypatch.setattr(freshness.Freshness, "mark", lambda self, cell: cell)
    with pytest.raises(AssertionError):
        check(root, state, truth)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(20))
def test_sequences_of_eight_edits(seed, tmp_path, build):
    def truth(state):
        """One new workspace has all recipes, codes and metrics on the same clips."""
        variants = [
            replace(state, iterations=i, gain=gain, name=f"n{i}{gain}", metrics=("ssim", "psnr"))
            for i, gain in product(VALUES["iterations"], VALUES["gain"])
        ]
        cells = results.load(build(*variants).root / "results")
        return next(cell for cell in cells if cell.method == f"n{state.iterations}{state.gain}")

    play(seed, 8, tmp_path, build, truth)
