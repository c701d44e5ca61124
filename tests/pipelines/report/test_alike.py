"""A row without a mark really got the samples and the validated frames of its rivals."""

import hashlib
import io
import random

import pandas as pd
import pytest
import torch

from pipelines import params as schema
from pipelines.params import Experiment, Training
from pipelines.report.analysis import alike, compare, overview, summary, tables, trainings
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.render import formats, latex
from pipelines.training import tasks
from pipelines.training.experiment import Setup
from tests.pipelines.report.test_lineup import comparison, printed, score
from tests.support import choices, moving
from tests.support.comparisons import NINE, collage, study

CPU = torch.device("cpu")
BUDGET = {"iterations": 4, "batch": 2, "crop": 8, "clip_length": 3}
BICUBIC = [{"op": "bicubic", "scale": 4}]

# For each key, values that differ from the comparison's, or that only spell its value otherwise.
CHANGES = {
    "iterations": [3, 6],
    "batch": [1, 3],
    "crop": [6, 12],
    "clip_length": [2, 5],
    "seed": [1, 7],
    "validate_every": [1, 4],
    "initial": ["default"],
    "mirror": [True],
    "upright": [True],
    "flips": [["transpose", "vertical", "horizontal"], ["vertical"]],
    "keep_misregistration": [False, True],
    "reverse": [False, True],
    "intervals": [[1], [1, 2]],
    "augment": [[], [{"code": "torch.flipud", "takes": "frame"}]],
    "within_shots": [True, False],
    "samples_after": [1, 9],
    "keep": ["last"],
    "patience": [1, 5],
    "validate_by": ["psnr", "ssim"],
    "validate_on": [{"frames": 2, "crop": 48}, {"frames": 5, "crop": 8}],
    "optimiser": [moving.ADAM],
    "rate": [1e-2, 1e-5],
    "final_rate": [0, 1e-6],
    "schedule": ["constant"],
    "periods": [[{"iterations": 2, "weight": 1}] * 2],
    "warmup": [1, 3],
    "clip_gradients": [None, 0.1],
    "ema": [0.5, 0.9],
    "losses": [[{"kind": "l1", "weight": 1}], [{"kind": "fft", "weight": 2}]],
    "groups": [[{"prefix": "", "rate": 0.5, "frozen": 0}]],
    "precision": ["bfloat16", "torch_default"],
    "recompute": [True],
    "compile": [True],
    "drop_frames": [False],
}
# These need another kind of network or data. `e2e/test_comparison.py` hashes Ada-VSR's samples.
ELSEWHERE = {"meta", "degradation", "sharpened", "inherits"}


def marks(loaded, cells=()):
    entrants = Lineup(loaded)
    return entrants.other_budgets(entrants.entrants(loaded.compared), cells)


def two_rows(root, training):
    """A comparison of one small network under two names, the first with this `training`."""
    methods = [{"method": "one", "training": training}, "other"]
    tree = study(methods=methods, degradations=["bi_x4"], training=BUDGET, references=[])
    tree["comparisons"]["papers"]["tune"] = False
    tree["corpora"] = {"own": collage(1, side=96, train=2, validation=1, test=1)}
    tree["methods"] = {"bicubic": tree["methods"]["bicubic"]}
    tree["recipes"] = {"bi_x4": BICUBIC}
    (root / "networks").mkdir(exist_ok=True)
    for name in "one", "other":
        (root / f"networks/{name}.py").touch()
    return schema.load(choices.put(root, tree))


def digests(loaded, name, root):
    """Hashes of all that a training draws, and of the frames that it validates on."""
    experiment = loaded.experiments[name].model_copy(update={"method": "dap_64"})
    small = choices.shipped()["methods"]["dap_64"]["compared"]["options"]
    methods = {"dap_64": {"compared": schema.Profile(options=small)}}
    loaded = loaded.model_copy(update={"experiments": {name: experiment}, "methods": methods})
    setup = Setup(loaded, name, root)
    training = experiment.training(setup.profile)
    task = setup.plan(training, None, [])[0]()
    batches = [task.batch(step, range(training.batch)) for step in range(training.iterations)]
    found = []
    for parts in batches, [task.source.middle(view, CPU) for view in task.views]:
        frames = [part[key].numpy().tobytes() for part in parts for key in ("lr", "hr")]
        found.append(hashlib.sha256(b"".join(frames)).hexdigest())
    return found


def test_each_key_that_is_declared_the_methods_own_is_tried():
    assert alike.METHODS_OWN - set(Experiment.model_fields) <= CHANGES.keys() | ELSEWHERE
    assert CHANGES.keys() | ELSEWHERE <= set(Training.model_fields)


@pytest.mark.slow
def test_any_changed_key_gives_a_mark_or_the_same_samples_and_validated_frames(tmp_path):
    for folder in "data/hr", "data/lr/own":
        (tmp_path / folder).mkdir(parents=True)
    moving.lr_store(moving.hr_store(tmp_path / "data/hr/own"), tmp_path / "data/lr/own/bi_x4")
    usual = digests(two_rows(tmp_path, {}), "papers_other", tmp_path)
    assert digests(two_rows(tmp_path, {"reverse": True}), "papers_one", tmp_path)[0] != usual[0]
    assert digests(two_rows(tmp_path, {"keep": "last"}), "papers_one", tmp_path) == usual

    edits = [{key: value} for key, values in CHANGES.items() for value in values]
    draw = random.Random(0)
    own = sorted(alike.METHODS_OWN & CHANGES.keys() - {"schedule"})
    for _ in range(5):
        edits.append({key: draw.choice(CHANGES[key]) for key in draw.sample(own, 4)})
    unmarked = set()
    for edit in edits:
        if edit.get("schedule"):
            edit["final_rate"] = None  # it belongs to the cosine
        loaded = two_rows(tmp_path, edit)
        if not marks(loaded):
            assert digests(loaded, "papers_one", tmp_path) == usual, edit
            unmarked.update(edit)
    assert unmarked >= alike.METHODS_OWN & CHANGES.keys()


def test_a_key_counts_unless_it_is_declared_the_methods_own(tmp_path, monkeypatch):
    loaded = two_rows(tmp_path, {"warmup": 1})
    assert marks(loaded) == {}
    monkeypatch.setattr(alike, "METHODS_OWN", alike.METHODS_OWN - {"warmup"})
    assert marks(loaded)["papers_one"] == ("warmup",)


@pytest.mark.parametrize(
    ("keys", "marked"),
    [
        ({}, {}),
        ({"seeds": [0, 1], "train": "each"}, {}),
        ({"training": {"clip_length": 7}}, {"edvr": ("clip length",)}),
        ({"start": "scratch"}, dict.fromkeys(["sdatc", "star"], ("initial", "initial checkpoint"))),
    ],
)
def test_the_nine_are_marked_only_where_they_differ(keys, marked, tmp_path):
    loaded = schema.load(choices.put(tmp_path, study(methods=NINE, **keys)))
    assert marks(loaded) == {f"papers_{word}": aspects for word, aspects in marked.items()}


def test_a_network_that_could_not_begin_near_bicubic_is_marked(tmp_path, monkeypatch):
    loaded = comparison(tmp_path, degradations=["bi_x4"])
    profile = loaded.profile_of("papers_edvr")
    monkeypatch.setattr(tasks, "output_layer", lambda network: None)
    _, notes = tasks._initialise("edvr_m", profile.options, profile.training, None)
    cells = score(tmp_path, loaded, {"papers_edvr": 1}, notes=notes)
    assert marks(loaded, cells) == {"papers_edvr": ("initial",)}


def test_every_format_names_what_differs(tmp_path):
    changed = {"method": "basicvsr", "training": {"clip_length": 9, "keep": "last"}}
    loaded = comparison(tmp_path, methods=[changed, "edvr", "rdg"], degradations=["bi_x4"])
    names = ["papers_basicvsr", "papers_edvr", "papers_rdg"]
    cells = score(tmp_path, loaded, dict.fromkeys(names, 1))
    said = "clip length, validate every, keep"
    suite = tables.suite(loaded, "papers", cells)
    trained = summary.how_trained(loaded, cells, summary.summaries(loaded, cells))
    (compared,) = compare.compare(loaded, cells, names)
    texts = [printed(loaded, cells), formats.markdown(suite), latex.latex(suite)]
    texts += [trainings.as_csv(trained), compare.as_csv([compared])]
    for text in [*texts, compare.terminal(compared).caption.plain]:
        assert said in text and "methods, trained alike" not in text
    text = overview.csv(loaded, tables.tested_pairs(loaded), names, cells)
    rows = pd.read_csv(io.StringIO(text), keep_default_na=False)
    assert set(zip(rows.method, rows.other_budget, strict=True)) == {
        ("papers_basicvsr", said),
        ("papers_edvr", ""),
        ("papers_rdg", ""),
    }
