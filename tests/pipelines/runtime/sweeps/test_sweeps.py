"""What `dvc exp run --set-param` can set, and what a queued point says about its validation."""

import pytest
import yaml
from dvc.utils.hydra import apply_overrides

from pipelines.runtime.sweeps import overrides, scores
from pipelines.runtime.sweeps.points import Point
from pipelines.support.errors import VSRError
from tests.support import choices

PARENT = {"rate": 1, "optimiser": {"kind": "adam", "decay": 0}, "losses": [{"weight": 1}]}


def methods():
    return {"m": {"parent": {"training": PARENT}, "heir": {"training": {"inherits": "m.parent"}}}}


@pytest.mark.parametrize(
    ("override", "written"),
    [
        ("rate=2", {"rate": 2}),
        ("optimiser.decay=2", {"optimiser": {"kind": "adam", "decay": 2}}),
        ("+optimiser.eps=2", {"optimiser": {"kind": "adam", "decay": 0, "eps": 2}}),
        ("losses.0.weight=2", {"losses": [{"weight": 2}]}),
        ("keep=best", {"keep": "best"}),
    ],
)
def test_inherited_and_default_keys_can_be_set(override, written, tmp_path):
    key = override.lstrip("+")
    override = f"{override.removesuffix(key)}m.heir.training.{key}"
    values = methods()
    overrides.write_out_inherited(values, [override])
    file = tmp_path / "methods.yaml"
    file.write_text(yaml.safe_dump(values))
    apply_overrides(file, [overrides.adding_missing(values, override)])
    profiles = yaml.safe_load(file.read_text())["m"]
    assert profiles["heir"]["training"] == {"inherits": "m.parent", **written}
    assert profiles["parent"]["training"] == PARENT


def test_a_misspelt_profile_is_not_created():
    with pytest.raises(VSRError, match="did you mean 'parent'"):
        overrides.adding_missing(methods(), "m.parnet.options.channels=2")


def test_a_point_says_how_to_get_validation_clips():
    loaded = choices.systems().model_copy(deep=True)
    name, entry = next(iter(loaded.experiments.items()))
    override = f"{entry.method}.{entry.profile}.training.rate=1"
    point = Point.of("rate-2", [override], [f"dvc.yaml:train@{name}"])
    assert (point.sweep, point.experiments(loaded), point.advice(loaded)) == ("rate", [name], [])
    (advice,) = Point.of("puffy-daws", [override], []).advice(loaded)
    assert f"add train@{name} to the command" in advice
    del loaded.corpora[entry.corpus].clips["validation"]
    (advice,) = point.advice(loaded)
    assert "has no validation clips" in advice and "`keep: best`" in advice


def test_a_failed_point_shows_no_scores():
    from dvc.repo.experiments.serialize import ExpRange, ExpState, SerializableExp

    stashed = SerializableExp("rev", params={"rate": {}}, metrics={"data/trained": {"data": 30}})
    ((row,),) = scores.without_scores(
        {"base": [ExpRange([ExpState("rev", data=stashed)])]}
    ).values()
    assert (row.revs[0].data.metrics, row.revs[0].data.params) == ({}, {"rate": {}})


def test_test_scores_of_an_earlier_training_are_not_shown(monkeypatch):
    monkeypatch.setattr(scores, "_read", lambda repo: {"swept": 31.0, "same": 29.0, "old": None})
    reported = {
        "report/dvc/metrics/swept.json": {"data": {"validation_psnr": 30.0, "psnr": 1}},
        "report/dvc/metrics/same.json": {"data": {"validation_psnr": 29.0, "psnr": 2}},
        "report/dvc/metrics/old.json": {"data": {"psnr": 4}},
        "report/dvc/metrics/bicubic.json": {"data": {"psnr": 3}},
    }
    assert [content["data"] for content in scores.with_validation(None, reported).values()] == [
        {"swept": {"validation_psnr": 31.0}, "same": {"validation_psnr": 29.0}},
        {"psnr": 2},
        {"psnr": 3},
    ]
