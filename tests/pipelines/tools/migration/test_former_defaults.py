"""A comparison of 0.11 keeps the defaults with which it was trained."""

from pipelines import params
from pipelines.tools.migration import former_defaults
from pipelines.tools.migration.params1 import PARAMS
from tests.support import choices
from tests.support.comparisons import study


def test_an_own_method_stays_untuned_and_each_stage_is_validated_twice(tmp_path):
    (tmp_path / "networks").mkdir()
    (tmp_path / "networks/mine.py").touch()
    tree = study(methods=["sdatc", "mine"])
    tree["methods"] = {"bicubic": tree["methods"]["bicubic"]}
    file = choices.put(tmp_path, tree)
    texts = {PARAMS: file.read_text()}
    assert former_defaults.pin(tmp_path, texts, "0.12") == (texts[PARAMS], [])

    text, lines = former_defaults.pin(tmp_path, texts, "0.11")
    assert "comparisons.papers gets `tune: false`, with" in lines[1]
    file.write_text(text)
    made = params.load(file)
    spacings = {name: each.overrides["validate_every"] for name, each in made.experiments.items()}
    assert spacings == {"papers_sdatc_stage1": 60, "papers_sdatc": 15, "papers_mine": 75}
    assert former_defaults.pin(tmp_path, {PARAMS: text}, "0.11") == (text, [])


def test_only_a_comparison_that_would_lose_work_keeps_its_conventions_and_networks(tmp_path):
    tree = study(methods=["rdg", "sdatc"], size="published")
    tree["methods"] = {"bicubic": tree["methods"]["bicubic"]}
    comparisons = tree["comparisons"]
    comparisons["planned"] = dict(comparisons["papers"])
    comparisons["small"] = comparisons["papers"] | {"size": "small"}
    file = choices.put(tmp_path, tree)
    begun = ["train@papers_sdatc_stage1", "train@small_rdg", "start@planned_stable_diffusion"]
    file.write_text(former_defaults.pin(tmp_path, {PARAMS: file.read_text()}, "0.11", begun)[0])
    made = params.load(file)
    assert [name for name, each in made.comparisons.items() if not each.conventions] == ["papers"]
    assert [name for name, each in made.comparisons.items() if each.generation == 1] == ["small"]
    assert made.experiments["small_rdg"].profile == "compared"
    assert made.starts[made.experiments["small_rdg"].start].weights == "rdg_s_compared"
    decoder = made.profile_of("papers_sdatc").training
    assert (decoder.iterations, decoder.batch, decoder.precision) == (150_000, 8, "float32")
    assert made.experiments["papers_sdatc"].start == "papers_sdatc_stage1"
    assert made.profile_of("papers_rdg").training.rate == 1e-3
