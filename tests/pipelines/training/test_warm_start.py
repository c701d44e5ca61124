"""Networks that start from others: copied, new and incompatible parameters."""

from __future__ import annotations

import json
import re
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
import torch
from torch import Tensor, nn

import models
from models import Network
from models.backbones.adapter import ImageAdapter
from pipelines import networks, params, weights
from pipelines.runtime.dvc.lineage import Stage
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from pipelines.training.starts.warm_start import begin_with
from pipelines.training.tasks import initial_network, restoration_task
from stages import adopt
from stages import start as starting
from tests.support import choices
from tests.support.moving import flow, hr_store, lr_store, training
from tests.support.stage_stubs import job

BASICVSR = {"channels": 4, "blocks": 1, "upsample_channels": 4}
EDVR = {
    "channels": 4,
    "frames": 3,
    "extraction_blocks": 1,
    "reconstruction_blocks": 1,
    "groups": 2,
    "upsample_channels": 4,
}
ICONVSR = {
    "channels": 4,
    "blocks": 1,
    "temporal_padding": 1,
    "extraction_blocks": 1,
    "groups": 2,
    "upsample_channels": 4,
}
NEAR = training(initial="near_base")


def made(folder: Path, name: str, seed: int = 5, **options: Any) -> tuple[Path, dict[str, Tensor]]:
    """The output folder of a stage for a network with random parameters, and the parameters."""
    torch.manual_seed(seed)
    network = models.create(name, **options)
    for value in network.state_dict().values():
        value.add_(0.1 * torch.randn_like(value))
    out = folder / f"{name}_{seed}"
    saved_network.write(out, network, {"name": out.name, "notes": ["trained somehow", "more"]})
    return out, network.state_dict()


def check(network: Network, taken: dict[str, Tensor], prefix: str = "") -> None:
    state = network.state_dict()
    assert taken and all(torch.equal(state[prefix + name], value) for name, value in taken.items())


def test_a_flow_network_becomes_a_part(tmp_path: Path) -> None:
    start, state = made(tmp_path, "spynet")
    for name, options, more in (
        ("basicvsr", BASICVSR, ""),
        ("iconvsr", ICONVSR, "; its edvr begins at random"),
    ):
        network = models.create(name, **options)
        assert (
            begin_with(network, start).note
            == f"its spynet begins with spynet_5 (trained somehow){more}"
        )
        check(network, state, "spynet.")
    task = restoration_task(
        "basicvsr", BASICVSR, training(groups=flow(2, 0.5)), *stores(tmp_path), start
    )
    check(task.network, state, "spynet.")
    outer, inner = task.learners[0].groups
    assert sum(parameter.numel() for parameter in inner.parameters) == 1_440_300 and (
        inner.factor,
        inner.frozen,
    ) == (0.5, 2)
    assert len(outer.parameters) + len(inner.parameters) == len(list(task.network.parameters()))


def stores(folder: Path) -> tuple[Path, Path]:
    hr = hr_store(folder / "hr")
    return hr.path, lr_store(hr, folder / "lr").path


def test_added_modules_are_new(tmp_path: Path) -> None:
    """Copied parameters stay the same, and adding SEEM does not change the output at first."""
    start, state = made(tmp_path, "basicvsr", **BASICVSR)
    guided = initial_network("seem_basicvsr", BASICVSR, NEAR, start)
    check(guided, state)
    clip, masks = torch.rand(1, 3, 3, 8, 8), torch.rand(1, 3, 64, 8, 8).round()
    with torch.no_grad():
        assert torch.equal(
            guided(clip, masks=masks), models.load(start / saved_network.WEIGHTS)(clip)
        )
    note = begin_with(models.create("seem_basicvsr", **BASICVSR), start).note
    assert note == "begins with basicvsr_5 (trained somehow); new: seem"
    control = initial_network("basicvsr", BASICVSR, NEAR, start)
    check(control, state)
    assert begin_with(control, start).note == "begins with basicvsr_5 (trained somehow)"


def test_a_head_replaces_the_upsampler(tmp_path: Path) -> None:
    start, state = made(tmp_path, "basicvsr", **BASICVSR)
    options = {"channels": 4, "blocks": 1, "hidden": 8}
    network = initial_network("basicvsr_liif", options, NEAR, start)
    check(
        network,
        {name: value for name, value in state.items() if not name.startswith(("up", "conv"))},
    )
    note = begin_with(models.create("basicvsr_liif", **options), start).note
    assert note == (
        "begins with basicvsr_5 (trained somehow); not used of it: upconv1, upconv2, conv_hr, conv_last; new: head"
    )
    # What is new begins near the base: its last layer adds nothing.
    assert not network.last.weight.any() and network.head.imnet.layers[0].weight.any()  # type: ignore[operator,union-attr,index]


def test_attention_replaces_a_plain_fusion(tmp_path: Path) -> None:
    start, state = made(tmp_path, "edvr_m", **EDVR, tsa=False)
    network = models.create("edvr_m", **EDVR)
    note = begin_with(network, start).note
    assert note == "begins with edvr_m_5 (trained somehow); not used of it: fusion; new: fusion"
    check(network, {name: value for name, value in state.items() if not name.startswith("fusion.")})


def join(folder: Path, *starts: Path) -> Path:
    """The output folder of `stages.join`."""
    out = folder / "join"
    out.mkdir()
    parts = []
    for number, start in enumerate(starts):
        (out / f"{number}.safetensors").write_bytes((start / saved_network.WEIGHTS).read_bytes())
        parts.append({**saved_network.read(start), "file": f"{number}.safetensors"})
    (out / saved_network.RECORD).write_text(
        json.dumps({"name": "join", "notes": [], "parts": parts})
    )
    return out


def test_a_network_starts_from_two_others(tmp_path: Path) -> None:
    flow_network, of_flow = made(tmp_path, "spynet")
    edvr, of_edvr = made(tmp_path, "edvr_m", **EDVR)
    network = models.create("iconvsr", **ICONVSR)
    note = begin_with(network, join(tmp_path, flow_network, edvr)).note
    assert note == (
        "its spynet begins with spynet_5 (trained somehow); its edvr begins with edvr_m_5 (trained somehow); "
        "not used of it: reconstruction, upconv1, upconv2, conv_hr, conv_last"
    )
    check(network, of_flow, "spynet.")
    unused = ("reconstruction.", "up", "conv_hr.", "conv_last.")
    check(
        network,
        {name: value for name, value in of_edvr.items() if not name.startswith(unused)},
        "edvr.",
    )


def test_an_extractor_without_a_flow_network(tmp_path: Path) -> None:
    edvr, _ = made(tmp_path, "edvr_m", **EDVR)
    note = begin_with(models.create("iconvsr", **ICONVSR), edvr).note
    assert note.startswith("its edvr begins with edvr_m_5 (trained somehow); not used of it: ")
    assert note.endswith("conv_last; its spynet begins at random")


def test_iconvsr_for_vimeo90k_starts_from_networks_trained_there(tmp_path: Path) -> None:
    """At published width. EDVR-M starts from its variant without TSA."""
    methods = params.load(params.ROOT / "params.yaml").methods
    options = {name: profile.options for name, profile in methods["edvr_m"].items()}
    without, state = made(tmp_path, "edvr_m", seed=1, **options["vimeo_without_tsa"])
    edvr = models.create("edvr_m", **options["vimeo"])
    note = begin_with(edvr, without).note
    assert note == "begins with edvr_m_1 (trained somehow); not used of it: fusion; new: fusion"
    check(edvr, {name: value for name, value in state.items() if not name.startswith("fusion.")})

    trained, of_edvr = made(tmp_path, "edvr_m", **options["vimeo"])
    flow_network, of_flow = made(tmp_path, "spynet")
    network = models.create("iconvsr", **methods["iconvsr"]["vimeo"].options)
    assert begin_with(network, join(tmp_path, flow_network, trained)).random == ()
    check(network, of_flow, "spynet.")
    own = {name for name in network.state_dict() if name.startswith("edvr.")}
    check(
        network, {name: value for name, value in of_edvr.items() if f"edvr.{name}" in own}, "edvr."
    )
    assert own == {f"edvr.{name}" for name in of_edvr if f"edvr.{name}" in own}


def test_the_later_of_two_networks_wins(tmp_path: Path) -> None:
    base, state = made(tmp_path, "basicvsr", **BASICVSR)
    flow_network, of_flow = made(tmp_path, "spynet")
    network = models.create("seem_basicvsr", **BASICVSR)
    note = begin_with(network, join(tmp_path, base, flow_network)).note
    assert note.endswith("; its spynet begins with spynet_5 (trained somehow); new: seem")
    check(network, {name: value for name, value in state.items() if not name.startswith("spynet.")})
    check(network, of_flow, "spynet.")


def test_parameters_that_the_start_lacks_are_named(tmp_path: Path) -> None:
    """Without a training, they would stay random."""
    base, _ = made(tmp_path, "basicvsr", **BASICVSR)
    flow_network, _ = made(tmp_path, "spynet")
    network = models.create("basicvsr", **BASICVSR)
    assert begin_with(network, base).missing == ()
    expected = {key for key, _ in network.named_parameters() if not key.startswith("spynet.")}
    assert set(begin_with(network, flow_network).missing) == expected


def test_scratch_copies_nothing() -> None:
    torch.manual_seed(0)
    network = models.create("basicvsr", **BASICVSR)
    before = {name: value.clone() for name, value in network.state_dict().items()}
    assert begin_with(network, None)[:2] == (
        "its spynet begins at random",
        ("spynet",),
    )
    check(network, before)


@pytest.mark.sampled(5)
@pytest.mark.parametrize(
    "name", [name for name in models.names() if name not in ("bicubic", "image", "spynet")]
)
def test_random_subnetworks_are_noted(tmp_path: Path, name: str) -> None:
    with torch.device("meta"):
        network = models.create(name)
    outermost = {key.partition(".")[0] for key in network.state_dict()}
    expected = [
        f"its {part} begins at random"
        for part in ("edvr", "spynet", "vae", "ssr")
        if part in outermost
    ]
    found = begin_with(network, None)
    assert found.note == "; ".join(expected) and len(found.random) == len(expected)
    assert ("spynet" in outermost) or "basicvsr" not in name.removeprefix("realbasicvsr")


def test_random_subnetworks_are_noted_in_later_networks(tmp_path: Path) -> None:
    """Until a trained network replaces them."""
    base, _ = made(tmp_path, "basicvsr", **BASICVSR)
    (base / saved_network.RECORD).write_text(
        json.dumps({**saved_network.read(base), "random": ["spynet"]})
    )
    network = models.create("seem_basicvsr", **BASICVSR)
    note, random, _ = begin_with(network, base)
    assert note.endswith("; new: seem; the spynet of basicvsr_5 began at random") and random == (
        "spynet",
    )
    flow_network, _ = made(tmp_path, "spynet")
    note, random, _ = begin_with(network, join(tmp_path, base, flow_network))
    assert "at random" not in note and random == ()


@pytest.mark.parametrize(
    "name, options, start, of, words",
    [
        (
            "edvr_m",
            EDVR,
            "spynet",
            {},
            "edvr_m can use no module of spynet_5 (spynet): choose another start.",
        ),
        (
            "basicvsr",
            BASICVSR,
            "basicvsr",
            {**BASICVSR, "channels": 8},
            "basicvsr cannot start from basicvsr_5 (basicvsr): backward_trunk.main.0.weight has the shapes (4, 7, 3, 3) and (8, 11, 3, 3)",
        ),
        (
            "basicvsr",
            {**BASICVSR, "blocks": 2},
            "basicvsr",
            BASICVSR,
            "basicvsr cannot start from basicvsr_5 (basicvsr): only the former has backward_trunk.main.2.1.conv1.weight",
        ),
        (
            "basicvsr",
            BASICVSR,
            "basicvsr",
            {**BASICVSR, "blocks": 2},
            "only the latter has backward_trunk.main.2.1.conv1.weight",
        ),
        (
            "iconvsr",
            ICONVSR,
            "edvr_m",
            {**EDVR, "frames": 5},
            "iconvsr cannot start from edvr_m_5 (edvr_m): edvr.fusion.feat_fusion.weight has the shapes (4, 12, 1, 1) and (4, 20, 1, 1)",
        ),
    ],
)
def test_networks_that_do_not_fit(
    tmp_path: Path, name: str, options: dict[str, Any], start: str, of: dict[str, Any], words: str
) -> None:
    folder, _ = made(tmp_path, start, **of)
    with pytest.raises(VSRError, match=re.escape(words)):
        begin_with(models.create(name, **options), folder)


def test_a_folder_without_a_network(tmp_path: Path) -> None:
    with pytest.raises(VSRError, match="holds no trained network"):
        begin_with(models.create("basicvsr", **BASICVSR), tmp_path)


# ---------------------------------------------------------------- pretrained weights


@pytest.fixture
def published(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder in which `stages.adopt` and `stages.start` use small networks, and `<name>.pth` as
    the published weights `<name>`.
    """
    tree = choices.shipped()
    tree["methods"]["edvr_m"] |= {
        f"frames_{frames}": {"options": {**EDVR, "frames": frames}} for frames in (3, 5)
    }
    for profile in ("frames_3", "frames_5"):
        tree["baselines"][profile] = {
            "method": "edvr_m",
            "profile": profile,
            "prior": "none",
            "weights": "mine",
        }
        options = tree["methods"]["edvr_m"][profile]["options"]
        tree["starts"][f"start_{profile}"] = {
            "network": "edvr_m",
            "options": options,
            "corpus": "parallax",
            "weights": "mine",
        }
    tree["starts"]["flow"] = {"network": "spynet", "corpus": "parallax", "weights": "mine"}
    choices.put(tmp_path, tree)
    (tmp_path / "dvc.yaml").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("VSR_WEIGHTS", str(tmp_path))
    any_file = {"mine.pth": ""}  # no digits of its sha256
    monkeypatch.setitem(
        weights.REGISTRY,
        "mine",
        weights.Weights("https://nowhere.example/", any_file, "Apache-2.0"),
    )
    for stage in (adopt, starting):
        monkeypatch.setattr(stage, "begin", lambda job: begun(job.name, tmp_path))
        monkeypatch.setattr(stage, "verify", lambda stage: None)
        monkeypatch.setattr(stage, "end", lambda stage: None)
    return tmp_path


def begun(name: str, root: Path) -> Stage:
    """A stage without DVC."""
    return Stage(name, root, f"key of {name}", {}, {}, (), root / "work")


def publish(folder: Path, name: str, **options: Any) -> dict[str, Tensor]:
    """Random parameters in BasicSR's format, in which only names and shapes identify the network."""
    torch.manual_seed(3)
    state = {
        key: torch.randn_like(value)
        for key, value in models.create(name, **options).state_dict().items()
    }
    torch.save({"params": state}, folder / "mine.pth")
    return state


STAGES = [
    (adopt, "adopt", "frames_3", "frames_5"),
    (starting, "start", "start_frames_3", "start_frames_5"),
]


@pytest.mark.parametrize(("stage", "kind", "fitting", "other"), STAGES)
def test_published_parameters_must_fit_the_network(
    published: Path, stage: ModuleType, kind: str, fitting: str, other: str
) -> None:
    state = publish(published, "edvr_m", **EDVR)
    stage.run(job(f"{kind}@{fitting}", published))
    check(models.load(published / "data/trained" / fitting / saved_network.WEIGHTS), state)
    record = saved_network.read(published / "data/trained" / fitting)
    assert (record["method"], record["network"]) == ("edvr_m", "edvr_m") and record["params"][
        "options.frames"
    ] == 3
    with pytest.raises(
        VSRError,
        match=r"mine\.pth is a checkpoint of edvr_m with frames 3, not frames 5: choose other weights",
    ):
        stage.run(job(f"{kind}@{other}", published))
    publish(published, "basicvsr", **BASICVSR)
    with pytest.raises(
        VSRError, match=r"mine\.pth looks like a checkpoint of basicvsr, not of edvr_m"
    ):
        stage.run(job(f"{kind}@{fitting}", published))
    assert not (published / "data/trained" / other).exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stage", "kind", "place"),
    [(adopt, "adopt", "baselines"), (starting, "start", "starts")],
)
def test_a_file_must_have_the_given_sha256(
    published: Path, stage: ModuleType, kind: str, place: str
) -> None:
    state = publish(published, "edvr_m", **EDVR)
    path, sha256 = published / "mine.pth", weights.digest(published / "mine.pth")
    tree = choices.shipped(published)
    entry = tree[place]["frames_3" if place == "baselines" else "start_frames_3"]
    tree[place]["own"] = {**entry, "weights": str(path), "sha256": sha256[:12]}
    choices.put(published, tree)
    stage.run(job(f"{kind}@own", published))
    check(models.load(published / "data/trained" / "own" / saved_network.WEIGHTS), state)
    record = saved_network.read(published / "data/trained" / "own")
    assert (record["params"]["weights"], record["params"]["weights_sha256"]) == (
        "./mine.pth",
        sha256,
    )
    assert (
        str(published) not in json.dumps(record)
        and "parameters of the file mine.pth" in record["notes"][0]
    )
    publish(published, "edvr_m", **EDVR | {"reconstruction_blocks": 2})
    with pytest.raises(VSRError, match=rf"but params\.yaml has {sha256[:12]}: update params\.yaml"):
        stage.run(job(f"{kind}@own", published))


def test_a_flow_network_needs_its_own_weights(published: Path) -> None:
    state = publish(published, "spynet")
    starting.run(job("start@flow", published))
    check(models.load(published / "data/trained" / "flow" / saved_network.WEIGHTS), state)
    publish(published, "basicvsr", **BASICVSR)
    with pytest.raises(VSRError, match=r"looks like a checkpoint of basicvsr, not of spynet"):
        starting.run(job("start@flow", published))


def plain(scale: int, **more: nn.Module) -> Network:
    """The adapter of a plain class with a `body`, and a `tail` for this scale."""
    network = ImageAdapter()
    layers = {"body": nn.Conv2d(3, 4, 1), "tail": nn.Conv2d(4, 3 * scale**2, 1)}
    network.name, network.scale, network.network = "mine", scale, nn.ModuleDict(layers | more)
    return network


def test_a_plain_class_starts_from_its_predecessor(tmp_path: Path, monkeypatch) -> None:
    start, source = made(tmp_path, "spynet")[0], plain(2)
    monkeypatch.setattr(networks, "load", lambda path: source)

    gated = plain(2, gate=nn.Conv2d(4, 4, 1))
    assert begin_with(gated, start).note.endswith("; new: gate")
    check(gated, source.state_dict())

    larger = plain(4)
    with pytest.raises(VSRError, match="tail.weight has the shapes.*`strict: false`"):
        begin_with(larger, start)
    larger = plain(4)
    beginning = begin_with(larger, start, strict=False)
    assert beginning.note.endswith("they do not fit: tail.weight, tail.bias")
    assert beginning.missing == ("network.tail.weight", "network.tail.bias")
    check(larger, source.network.body.state_dict(), "network.body.")
