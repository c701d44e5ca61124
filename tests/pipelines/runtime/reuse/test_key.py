"""Which edits change a key, on a pipeline that runs on paper."""

import pytest

from pipelines.graph.key import run_key
from pipelines.graph.run import Run
from tests.support.paper_pipeline import TRAINING, PaperPipeline


@pytest.fixture
def finished():
    return PaperPipeline().run()


def reason(pipeline, kind="score"):
    return pipeline.today().reason(pipeline.stage(kind))


def is_done(pipeline, kind):
    today = pipeline.today()
    return any(today.index.with_key(today.key(pipeline.stage(kind))))


def inherit(pipeline, **parent):
    pipeline.inherited = TRAINING | parent
    pipeline.profile["training"] = {"inherits": "tiny.base"}


def train_with(**keys):
    return lambda pipeline: pipeline.profile["training"].update(keys)


WITHOUT_EFFECT = {
    "nothing": lambda p: None,
    "seed_written_out": lambda p: p.experiment.update(seed=0),
    "defaults_written_out": train_with(groups=[], upright=False, keep="last", within_shots=True),
    "option_written_out": lambda p: p.profile.update(options={"channels": 16}),
    "no_options": lambda p: p.profile.update(options={}, adaptation=None),
    "float_for_int": train_with(clip_gradients=1.0),
    "float_scale": lambda p: p.steps[0].update(scale=4.0),
    "order_of_keys": lambda p: p.profile.update(training=dict(reversed(TRAINING.items()))),
    "inherited": inherit,
    "more_curves": train_with(validate_every=1),
    "renamed_profile": lambda p: setattr(p, "profile_name", "fast"),
    "passes_written_out": lambda p: p.test["passes"].update(mirrored=False),
    "frames_kept": lambda p: p.test.update(keep_frames=True),
    "metric_in_capitals": lambda p: p.test.update(metrics=["PSNR"]),
}


@pytest.mark.parametrize("edit", WITHOUT_EFFECT.values(), ids=WITHOUT_EFFECT)
def test_an_edit_without_effect_keeps_every_key(finished, edit):
    edit(finished)
    assert reason(finished) is None
    assert is_done(finished, "train") and is_done(finished, "score")


RETRAINING = {
    "training.seed was 0 and now is 1": lambda p: p.experiment.update(seed=1),
    "training.iterations was 2 and now is 3": train_with(iterations=3),
    "training.batch was 2 and now is 4": lambda p: inherit(p, batch=4),
    "training.keep was unset and now is 'best'": train_with(keep="best"),
    "options.channels was unset and now is '8'": lambda p: p.profile.update(
        options={"channels": 8}
    ),
    "options.channels was unset and now is '16.0'": lambda p: p.profile.update(
        options={"channels": 16.0}
    ),
    "networks/tiny.py changed": lambda p: p.code.update(network="second"),
    "steps was": lambda p: p.steps[0].update(scale=2),
    "the footage in clips changed": lambda p: p.clips.update(a=("train", "dog")),
}


@pytest.mark.parametrize(("said", "edit"), RETRAINING.items())
def test_an_edit_of_a_training_outdates_its_score_and_says_why(finished, said, edit):
    edit(finished)
    assert reason(finished).startswith(said)
    assert not is_done(finished, "train")
    assert not finished.today().uncertain_inputs(finished.stage("train"))


def run_key_of(pipeline, kind="train"):
    stage = pipeline.stage(kind)
    return run_key(stage, pipeline.today().run(stage))


@pytest.mark.parametrize("edit", RETRAINING.values(), ids=RETRAINING)
def test_other_work_has_another_run_key(finished, edit):
    before = run_key_of(finished)
    edit(finished)
    assert run_key_of(finished) != before


@pytest.mark.parametrize("edit", ["defaults_written_out", "float_for_int", "more_curves"])
def test_the_spelling_of_a_recipe_leaves_the_run_key(finished, edit):
    before = run_key_of(finished)
    WITHOUT_EFFECT[edit](finished)
    assert run_key_of(finished) == before


def test_names_and_selections_count_in_a_run_key(finished):
    training, restoring = run_key_of(finished), run_key_of(finished, "restore")
    finished.test["split"] = "validation"
    assert run_key_of(finished, "restore") != restoring
    finished.profile_name = "fast"
    assert is_done(finished, "train") and run_key_of(finished) != training


def test_an_empty_mapping_can_be_a_setting():
    def given(**keys):
        corpus = {"kind": "pairs", "source": "a", "hr": "gt", "lr": "lq", "offset": {"frames": 1}}
        values = {"params.yaml": {"corpora.own": corpus | keys}}
        return run_key("given@own", Run("", values, {"data/code/stages/given.json": "1"}, {}))

    assert given() == given(offsets={}) != given(offsets={"exempt": {}})


def test_all_params_of_a_users_stage_count_even_if_it_depends_on_our_code():
    def upload(corpus):
        values = {"params.yaml": {"experiments.net.corpus": corpus}}
        return run_key("upload", Run("", values, {"data/code/stages/train.json": "1"}, {}))

    assert upload("own") != upload("other")


def test_the_interval_of_validations_counts_if_they_select_weights():
    pipeline = PaperPipeline()
    pipeline.profile["training"]["keep"] = "best"
    pipeline.run().profile["training"]["validate_every"] = 1
    assert not is_done(pipeline, "train")


def test_a_seed_counts_alike_in_the_profile_and_in_the_experiment():
    pipeline = PaperPipeline()
    pipeline.experiment["seed"] = 5
    pipeline.run().experiment.clear()
    inherit(pipeline, seed=5)
    assert reason(pipeline) is None


def test_new_names_are_reused_before_anything_has_run(finished):
    old = finished.stage("score")
    finished.name, finished.corpus, finished.profile_name = "final", "mine", "fast"
    assert is_done(finished, "train") and is_done(finished, "score")
    assert "params.yaml has no" in finished.today().reason(old)


def test_a_new_test_clip_is_the_only_new_work(finished):
    finished.clips["d"] = "test", "fox"
    assert reason(finished) == "the footage in clips changed"
    assert is_done(finished, "train")
    today = finished.run("ingest", "degrade", "train").today()
    found = today.index.with_clips(today.key(finished.stage("restore")), "cd")
    assert [clips for _, clips in found] == [["c"]]
    assert reason(finished) == "its clips changed: d"


@pytest.mark.parametrize("codec", [[], [{"op": "x264", "crf": 25, "preset": "fast"}]])
def test_another_fps_retrains_only_under_a_codec_of_the_recipe(codec):
    pipeline = PaperPipeline()
    pipeline.profile["training"]["degradation"] = [{"op": "bicubic", "scale": 4}, *codec]
    pipeline.run().fps = 30
    assert is_done(pipeline.run("ingest", "degrade"), "train") == (not codec)
    assert not is_done(pipeline, "score")


def test_a_new_training_clip_keeps_the_test_clips(finished):
    finished.clips["0"] = "train", "fox"  # it moves all others in the shards
    assert not is_done(finished, "train")
    today = finished.run("ingest").today()
    found = today.index.with_clips(today.key(finished.stage("degrade")), "0abc")
    assert [clips for _, clips in found] == [["a", "b", "c"]]


def test_clips_of_different_runs_add_up_to_a_finished_training(finished):
    finished.clips |= {"d": ("train", "fox")}
    finished.run()
    del finished.clips["d"]
    finished.clips["e"] = "test", "elk"
    assert is_done(finished, "train")


@pytest.mark.parametrize("code", ["step", "degrade", "ingest"])
def test_edited_code_before_a_training_may_give_the_same_clips(finished, code):
    finished.code[code] = "second"
    assert "data/lr" in finished.today().uncertain_inputs(finished.stage("train"))
    assert is_done(finished.run("ingest", "degrade"), "train")


def test_a_score_stays_outdated_while_the_workspace_has_other_weights(finished):
    finished.profile["training"]["iterations"] = 3
    finished.run("train").profile["training"]["iterations"] = 2
    assert reason(finished) == "training.iterations was 3 and now is 2"
    assert reason(finished.run("train")) is None


def scores_found(pipeline, metrics):
    today = pipeline.today()
    found = today.index.with_scores(today.key(pipeline.stage("score")), "c", metrics)
    ages = {id(run): age for age, run in enumerate(pipeline.finished)}
    return [(ages[id(run)], same) for run, _, same in found]


def test_each_metric_has_its_own_key():
    pipeline = PaperPipeline()
    metrics = pipeline.test["metrics"] = ["psnr", "ssim", "mine", "yours"]
    pipeline.metric_code = {"mine": "first", "yours": "first"}
    pipeline.run().metric_code["mine"] = "second"
    pipeline.test |= {"metrics": [*metrics, "niqe"], "sparse": {"ssim": 2}}
    assert scores_found(pipeline, pipeline.test["metrics"]) == [(0, ["psnr", "yours"])]
    pipeline.test["protocols"] = ["rgb"]
    assert not scores_found(pipeline, metrics)


def test_the_newest_run_of_a_key_comes_first(finished):
    finished.run("score")
    assert scores_found(finished, ["psnr"]) == [(0, ["psnr"]), (1, ["psnr"])]


def test_without_the_cache_results_are_judged_by_hashes(finished):
    finished.cache.clear()
    assert reason(finished) is None
    finished.experiment["seed"] = 0
    assert reason(finished) is None
    finished.code["network"] = "second"
    assert reason(finished) == "the code or the recipe of its network changed"
