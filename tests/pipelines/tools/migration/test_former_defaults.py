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
