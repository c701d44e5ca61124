"""params.yaml as people type it: read as they mean it, or refused in their own words, all mistakes
at once.
"""

import re

import pytest

from pipelines import params, weights
from pipelines.params import yaml_files
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.scheduler import readiness
from pipelines.runtime.scheduler.plan import Times
from pipelines.support.errors import VSRError
from pipelines.workspace import costs, creation, templates, yaml_editor
from tests.support import claims

STARTER = creation.params_of(["starter"]).text
OWN = "mine: {kind: frames, source: clips, split: train}"


@pytest.fixture
def load(tmp_path):
    (tmp_path / "recipes").mkdir()
    for file in params.FILES.values():
        (tmp_path / file).write_text(templates.files(tmp_path)[file])

    def loaded(text):
        (tmp_path / "params.yaml").write_text(text)
        return params.load(tmp_path / "params.yaml")

    return loaded


def faults(load, text):
    with pytest.raises(VSRError) as raised:
        load(text)
    return str(raised.value).split("\nerror: ")


@pytest.mark.parametrize(
    ("place", "line", "word"),
    [
        (
            "corpora",
            "mine: {kind: frames, source: clips, split: train, splits: {011: test}}",
            "011",
        ),
        ("corpora", "mine: {kind: frames, source: 2024, split: train}", "2024"),
        ("corpora", "no: {kind: frames, source: clips, split: train}", "no"),
        (
            "baselines",
            "theirs: {method: basicvsr, profile: published, prior: none, weights: ./a.pth, sha256: 03141527}",
            "03141527",
        ),
    ],
)
def test_a_name_that_yaml_does_not_read_as_text_needs_quotes(load, place, line, word):
    text = yaml_editor.with_entry(STARTER, [place], line)
    number = text[: text.index(line)].count("\n") + 1
    assert faults(load, text) == [
        f"params.yaml: {word} in line {number} is not read as text: put it in quotes, '{word}'."
    ]
    load(text.replace(line, line.replace(word, f"'{word}'", 1)))


def test_a_leading_zero_is_not_octal(load):
    assert load(STARTER.replace("frames: 20", "frames: 020")).corpora["parallax"].frames == 20


def test_all_mistakes_at_once(load):
    first, second = faults(
        load, STARTER.replace("seed: 0", "sead: 0").replace("window: 100", "window: -1")
    )
    assert "did you mean 'seed'" in first and "window' is -1" in second
    said = faults(
        load,
        STARTER.replace("method: basicvsr,", "method: basicvsx,").replace("[bicubic,", "[bicubik,"),
    )
    assert (
        len(said) == 2
        and "did you mean 'basicvsr'" in said[0]
        and "did you mean 'bicubic'" in said[1]
    )


def test_splits_are_checked_before_any_stage(load):
    text = yaml_editor.with_entry(STARTER, ["corpora"], OWN).replace(
        "corpus: parallax", "corpus: mine"
    )
    loaded = load(
        text.replace("    parallax: {split", "    mine: {split").replace(
            "corpora: [parallax]", "corpora: [mine]"
        )
    )
    with pytest.raises(
        VSRError,
        match=r"no clips in the split 'test': set `split` to train",
    ):
        readiness.check(loaded, readiness.all_stages(loaded))


def test_a_missing_encoder_is_named_before_any_stage(load, tmp_path, monkeypatch):
    (bare := tmp_path / "ffmpeg").write_text("#!/bin/sh\necho Codec is not recognized by FFmpeg.\n")
    bare.chmod(0o755)
    monkeypatch.setenv("IMAGEIO_FFMPEG_EXE", str(bare))
    with pytest.raises(VSRError, match="degradations.av1_x4: .*no libaom-av1"):
        readiness.check(load(STARTER), ["degrade@parallax-bi_x4", "degrade@parallax-av1_x4"])


def test_skip_missing_passes_over_the_scores_of_a_metric_without_weights(load, monkeypatch):
    monkeypatch.setattr(weights, "local", lambda name: None)
    loaded = load(re.sub(r"metrics: \[psnr", "metrics: [lpips_squeeze, psnr", STARTER))
    score = "score@bicubic-parallax-bi_x4"
    (reason,) = readiness.missing(loaded, [score, "degrade@parallax-bi_x4"]).items()
    assert reason[0] == score and "vsr weights --download squeezenet1_1" in reason[1]
    with pytest.raises(VSRError, match="not all metrics can be computed here"):
        readiness.check(loaded, [score])


def test_the_limit_of_a_file(tmp_path, monkeypatch):
    def nested(levels):
        lines = [
            f"a{n}: &a{n} [{', '.join([f'*a{n - 1}' if n else 'x'] * 10)}]" for n in range(levels)
        ]
        (tmp_path / "file").write_text("\n".join(lines))
        return tmp_path / "file"

    assert len(yaml_files.read(nested(5))) == 5
    for levels in (6, 60):
        with pytest.raises(
            VSRError,
            match="more than 1,000,000 values with its aliases written out: .* raise VSR_MAX_YAML_VALUES",
        ):
            yaml_files.read(nested(levels))
    (tmp_path / "file").write_text("a: &a [*a]")
    with pytest.raises(VSRError, match="an alias contains itself"):
        yaml_files.read(tmp_path / "file")
    monkeypatch.setenv("VSR_MAX_YAML_VALUES", "1300000")
    assert len(yaml_files.read(nested(6))) == 6


def test_the_estimate_follows_the_length_of_a_training(tmp_path):
    Times(tmp_path / "times.json", {"train@a": 4}).record("train@a", 8)
    later = Times(tmp_path / "times.json", {"train@a": 400, "train@b": 40})
    assert later.expected(["train@a", "train@b", "ingest@c"]) == {"train@a": 800, "train@b": 80}
    made = claims.tree(subject="steps")
    made["methods"]["basicvsr"]["wide"]["training"]["iterations"] *= 100
    work = costs.pixels(claims.checked(made))
    assert work["train@wide_1"] == 100 * work["train@narrow_1"]


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("\n    title", "\n\ttitle", "with spaces, not tabs"),
        ("version: 3", "version:\xa03", "replace the no-break space in line 3"),
        ("# All", "```yaml\n# All", "remove the Markdown fence in line 1"),
    ],
)
def test_invisible_faults_are_named(load, old, new, said):
    assert said in faults(load, STARTER.replace(old, new, 1))[0]


def test_a_key_that_overrides_a_merged_one_is_no_duplicate(tmp_path):
    (tmp_path / "file").write_text("a: {<<: &b {<<: {x: 1}, x: 2}}\nb: *b")
    assert yaml_files.read(tmp_path / "file") == {"a": {"x": 2}, "b": {"x": 2}}


def test_a_recipe_has_only_the_keys_that_differ(load, tmp_path):
    file = tmp_path / params.FILES["methods"]
    shipped = file.read_text()

    def profiles(first, second):
        file.write_text(
            f"{shipped}mine:\n  a: {{training: {first}}}\n  b: {{training: {second}}}\n"
        )
        return load(STARTER).methods

    found = profiles("{inherits: mine.b, batch: 3}", "{inherits: basicvsr.small, iterations: 7}")
    changed = {"batch": 3, "iterations": 7}
    expected = found["basicvsr"]["small"].training.model_dump() | changed
    assert found["mine"]["a"].training.model_dump() == expected

    path = fingerprints.PROFILES / "mine.a.json"
    before = fingerprints.content(path, tmp_path)
    profiles("{inherits: mine.b, batch: 3}", "{inherits: basicvsr.small, iterations: 8}")
    assert fingerprints.content(path, tmp_path) != before

    with pytest.raises(VSRError, match="leads back to mine"):
        profiles("{inherits: mine.b}", "{inherits: mine.a}")
    with pytest.raises(VSRError, match="mine.b.training.inherits: .*did you mean 'basicvsr.small'"):
        profiles("{inherits: mine.b}", "{inherits: basicvsr.smal}")
