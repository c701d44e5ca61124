"""The sides of a claim: what they differ in, and which differences are refused."""

import pytest

from pipelines import params
from pipelines.params import controls
from pipelines.support.errors import VSRError
from tests.support import choices
from tests.support.claims import NARROW, WIDE, checked, tree


def differences(made):
    loaded = checked(made)
    return controls.differences(loaded, loaded.claims["width"])


def with_training(**changes):
    made = tree()
    made["methods"]["basicvsr"]["wide"]["training"] |= changes
    return made


def fine_tuned(made, side, start, profile):
    """Make a side start from an experiment, and return the claim's tree."""
    changes = {"profile": profile, "seed": 0, "start": "scratch"}
    made["experiments"][start] = made["experiments"]["wide_1"] | changes
    for name in side:
        made["experiments"][name]["start"] = start
    return made


def test_only_the_keys_that_differ_are_named():
    assert differences(with_training(rate=0.5)) == [
        "options.channels: 32, instead of 16",
        "training.rate: 0.5, instead of 0.003",
    ]


@pytest.mark.parametrize(
    ("change", "subject", "said"),
    [
        ({"iterations": 1001}, "steps", "1,001 with the part, 1,000 without"),
        ({"batch": 2}, "data", "training.batch: 2, instead of 1"),
        ({"crop": 48}, "data", "training.crop: 48, instead of 32"),
        ({"clip_length": 7}, "data", "training.clip_length: 7, instead of 5"),
    ],
)
def test_more_training_is_refused_unless_it_is_the_subject(change, subject, said):
    made = with_training(**change)
    with pytest.raises(VSRError, match=rf"claims.width: .* their {subject} \({said}\)"):
        checked(made)
    made["claims"]["width"]["subject"] = "seeds"
    with pytest.raises(VSRError, match=said):
        checked(made)
    made["claims"]["width"]["subject"] = subject
    assert len(differences(made)) == 2


def test_other_lr_clips_are_other_data():
    made = tree()
    for name in WIDE:
        made["experiments"][name]["degradation"] = "bd_x4"
    with pytest.raises(VSRError, match="degradation: bd_x4, instead of bi_x4"):
        checked(made)


def test_other_seeds_are_refused_unless_they_are_the_subject():
    made = tree()
    made["experiments"]["wide_2"]["seed"] = 7
    with pytest.raises(VSRError, match=r"seeds \(training.seed: \[1, 3, 7\], instead of \[1, 2, 3"):
        checked(made)
    made["claims"]["width"]["subject"] = "seeds"
    assert differences(made)[-1].startswith("training.seed")


def test_the_steps_of_initial_checkpoints_count():
    made = fine_tuned(tree(), WIDE, "pretrained", "wide")
    with pytest.raises(VSRError, match="2,000 with the part, 1,000 without"):
        checked(made)
    assert differences(fine_tuned(made, NARROW, "other", "narrow")) == [
        "options.channels: 32, instead of 16",
        "start.options.channels: 32, instead of 16",
    ]


def test_a_longer_training_matches_one_in_two_parts():
    made = fine_tuned(tree(), WIDE, "pretrained", "wide")
    made["methods"]["basicvsr"]["narrow"]["training"]["iterations"] = 2000
    assert "training.iterations: 1000, instead of 2000" in differences(made)


def test_pretrained_weights_on_one_side_are_other_data():
    made = tree()
    made["baselines"]["theirs"] = {"method": "basicvsr", "profile": "wide", "prior": "none"}
    made["baselines"]["theirs"]["weights"] = "basicvsr_reds4"
    for name in WIDE:
        made["experiments"][name]["start"] = "theirs"
    with pytest.raises(VSRError, match="start.weights: basicvsr_reds4, instead of unset"):
        checked(made)


def test_an_untrained_experiment_has_the_training_of_its_start():
    made = tree(**{"with": [f"adapted_{name}" for name in NARROW]})
    adaptation = {"steps": 3, "rate": 0.01, "optimiser": "sgd", "kernel": "oracle"}
    profiles = made["methods"]["basicvsr"]
    profiles["adapting"] = {"options": profiles["narrow"]["options"], "adaptation": adaptation}
    for name in NARROW:
        changes = {"profile": "adapting", "degradation": "in_step", "start": name, "seed": None}
        made["experiments"][f"adapted_{name}"] = made["experiments"][name] | changes
    assert [line.partition(":")[0] for line in differences(made)] == [
        f"adaptation.{key}" for key in adaptation
    ]


@pytest.mark.parametrize(
    ("claim", "said"),
    [
        ({"with": ["wide_1", "wide_2"]}, "`with` has 2 and `without` has 3 seeds"),
        ({"with": ["wide_1", "narrow_2"], "without": "narrow_1"}, "differ in options.channels"),
        ({"with": "narrow_1"}, "narrow_1 is on both sides"),
        ({"with": "wid_1"}, "did you mean 'wide_1'"),
        ({"without": "bicubic"}, "bicubic is not trained here"),
        ({"metric": "vmaf"}, "unknown metric of tests.corpora 'vmaf'"),
        ({"degradation": "bd_x4"}, "unknown tested degradation"),
        ({"corpus": "vid4"}, "unknown tested corpus"),
        ({"protocol": "reds4"}, "unknown protocol of tests.corpora.parallax"),
    ],
)
def test_a_faulty_claim_gets_one_sentence(claim, said):
    with pytest.raises(VSRError, match=f"^params.yaml: claims.width: .*{said}"):
        checked(tree(**claim))


def test_one_seed_twice_is_not_a_repetition():
    made = tree()
    made["experiments"]["wide_2"]["seed"] = 1
    with pytest.raises(VSRError, match="wide_1 and wide_2 have the same seed"):
        checked(made)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("claim", "said"),
    [
        ({"witout": "narrow_1"}, "unknown key 'claims.width.witout': did you mean 'without'"),
        ({"published": {"without": 1}}, "'claims.width.published.with' is missing"),
        ({"subject": "rate"}, "'claims.width.subject.0' is 'rate'"),
    ],
)
def test_a_mistyped_claim_is_named_as_it_is_written(tmp_path, claim, said):
    with pytest.raises(VSRError, match=said):
        params.load(choices.put(tmp_path, tree(**claim)))


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"optimiser": {"code": "torch.optim.SGD"}}, "training.optimiser.code: torch.optim.SGD,"),
        ({"schedule": "constant"}, "training.schedule: constant, instead of unset"),
        ({"reverse": True}, "training.reverse: true, instead of unset"),
        ({"augment": [{"code": "networks/cut.py:cutblur"}]}, "training.augment.cutblur: {code:"),
        (
            {"losses": [{"kind": "own", "code": "torch.nn.L1Loss", "weight": 1}]},
            "training.losses.L1Loss: {code: torch.nn.L1Loss",
        ),
    ],
)
def test_a_claim_can_differ_in_one_piece_of_a_training(change, said):
    made = with_training(**change)
    made["methods"]["basicvsr"]["wide"]["options"]["channels"] = 16
    assert any(line.startswith(said) for line in differences(made))


def test_an_augmentation_beside_another_difference_is_other_data():
    with pytest.raises(VSRError, match=r"their data \(training.reverse: true"):
        checked(with_training(reverse=True))


def test_options_that_only_one_side_of_another_training_has_are_refused():
    other_training, same_training = with_training(rate=0.5), tree()
    controls.check_options(checked(other_training))
    for made in other_training, same_training:
        del made["methods"]["basicvsr"]["wide"]["options"]
    controls.check_options(checked(same_training))
    loaded = checked(other_training)
    with pytest.raises(VSRError, match="claims.width: .* only one sets .*options.channels"):
        controls.check_options(loaded)
