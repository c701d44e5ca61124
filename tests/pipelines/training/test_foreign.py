"""Networks that were written for plain PyTorch, with a wrapper and without."""

import json
import shutil
import sys
from textwrap import dedent

import numpy as np
import pytest
import torch
import yaml
from safetensors.torch import load_file, save_file

import models
from models.common import registry
from pipelines import networks, params
from pipelines.params import yaml_files
from pipelines.restoring.cost import cost
from pipelines.restoring.restore import restore
from pipelines.runtime.dependencies import fingerprints
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.training import saved_network, state
from pipelines.training.loop import fit
from pipelines.training.preflight import rehearsal
from pipelines.training.tasks import initial_network, restoration_task
from pipelines.workspace import creation
from tests.support.front_door import error, moving
from tests.support.moving import store
from tests.support.networks import spandrel_profiles

MINE = """\
import threading, torch
from torch import nn
from torch.nn import functional as F
from vsr import models
from vsr.models import Network, register
@register("mine")
class Mine({base}):
    scale = 4
    def __init__(self, width=16, {options}):
        super().__init__()
        self.first = nn.Conv2d(3, width, 3, padding=1)
        self.middle = nn.Conv2d(width, width, 3, padding=1)
        self.last = nn.Conv2d(width, 48, 3, padding=1)
        {init}
    def forward(self, clip):
        x = self.middle(self.first(clip.flatten(0, 1)))
        {forward}
        return F.pixel_shuffle(self.last(x), 4).unflatten(0, clip.shape[:2]) + 0.5
    {more}
"""
RECIPE = {"inherits": "basicvsr.small_muon", "iterations": 2, "warmup": None, "ema": 0.5}
RECIPE |= {"batch": 2, "crop": 8, "clip_length": 3}
WINDOWS = "x = x.unflatten(-1, (-1, 8)).flip(-1).flatten(-2)"
FRAMES = moving(3, 25, 27)


@pytest.fixture
def root(tmp_path, monkeypatch):
    """The files of a workspace, which is the current one."""
    shutil.copytree(checkout.SHIPPED / "recipes", tmp_path / "recipes")
    inherited = yaml_files.read(tmp_path / params.FILES["methods"])["basicvsr"]["small_muon"]
    (tmp_path / params.FILES["methods"]).write_text(
        yaml.safe_dump({"basicvsr": {"small_muon": inherited}})
    )
    (tmp_path / "params.yaml").write_text(creation.params_of([]).text)
    (tmp_path / "dvc.yaml").touch()
    (tmp_path / "networks").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("VSR_NETWORKS", str(tmp_path / "networks"))
    monkeypatch.setattr(sys, "meta_path", list(sys.meta_path))
    yield tmp_path
    registry._IMPORTED.pop("mine", None)
    sys.modules.pop("models.mine", None)


def add(root, method="mine", **profile):
    with (root / params.FILES["methods"]).open("a") as file:
        yaml.safe_dump({method: {"quick": {"training": RECIPE, **profile}}}, file)
    return params.load().methods[method]["quick"]


def write(root, **parts):
    blank = {"base": "Network", "options": "", "init": "", "forward": "", "more": ""}
    (root / "networks/mine.py").write_text(MINE.format(**blank | parts))


def trained(root, profile, method="mine", start=None):
    """Train, check that a resumed training ends alike, and return the weights."""
    large, small = (
        [{"rgb": f[::step, ::step].copy()} for f in moving(4, 96, 96)] for step in (1, 4)
    )
    hr, lr = (
        store(root / name, {"a": ("train", clip), "b": ("test", clip)}).path
        for name, clip in (("hr", large), ("lr", small))
    )
    training = profile.training.model_copy(update={"validate_every": 1})

    def run(**how):
        task = restoration_task(method, profile.arguments, training, hr, lr, start)
        return state.final_weights(fit(task, training, on_validate=lambda *_: None, **how))

    weights = run(on_checkpoint=lambda step, saved: state.save(saved, root / f"{step}.pt"))
    torch.testing.assert_close(run(resume=state.load(root / "1.pt")), weights, rtol=0, atol=0)
    before = initial_network(method, profile.arguments, training, start).state_dict()
    assert any(not value.equal(before[key]) for key, value in weights.items())
    return weights


def restored(file, frames=FRAMES):
    network = networks.load(file)
    torch.manual_seed(0)
    return np.stack(list(restore(network, frames, window=9, overlap=0))).astype(int)


HABITS = {
    "item": {"init": "self.rates = [r.item() for r in torch.linspace(0, 1, 3)]"},
    "kwargs": {"options": "act=nn.GELU, *args, name='x', **kwargs", "init": "self.middle = act()"},
    "tuples": {"options": "sizes=(1, 2), table={4: 1}", "init": "(0,) + sizes, table[4]"},
    "view": {"forward": "x = x - x.view(len(x), -1).mean()"},
    "unbatched": {"forward": "x = torch.stack([self.middle(one) for one in x])"},
    "branch": {"forward": "x = x if clip.sum() > 0 else -x"},
    "numpy": {"forward": "x = x * float(clip.numpy().mean())"},
    "weight_norm": {"init": "nn.utils.weight_norm(self.middle); nn.utils.weight_norm(self.last)"},
    "lambda": {"init": "self.again = lambda x: self.middle(x)", "forward": "x = self.again(x)"},
    "lock": {"init": "self.lock = threading.Lock(); self.nothing = nn.Sequential()"},
    "tied": {"init": "self.twin = self.middle", "forward": "x = self.twin(x)"},
    "lazy": {"init": "self.middle = nn.LazyConv2d(width, 1)"},
    "batch_norm": {"init": "self.middle = nn.Sequential(nn.BatchNorm2d(width), nn.Dropout())"},
    "integers": {"init": "self.index = nn.Parameter(torch.arange(3), requires_grad=False)"},
    "complex": {
        "init": "self.gain = nn.Parameter(torch.ones(1, dtype=torch.cfloat))",
        "forward": "x = (x * self.gain).real",
    },
    "cache": {
        "init": "self.register_buffer('grid', None, persistent=False)",
        "forward": "self.grid = torch.ones(x.shape[-1]); x = x * self.grid",
    },
    "train": {"more": "def train(self, mode=True): super().train(mode)"},
    "module": {"base": "nn.Module"},
    "last": {"init": "self.last = nn.Sequential(self.last)"},
}


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*weight_norm")
@pytest.mark.parametrize("habit", HABITS)
def test_a_plain_pytorch_class_trains_and_restores(habit, root):
    write(root, **HABITS[habit])
    profile = add(root)
    with torch.device("meta"):
        network = networks.create("mine")
    assert rehearsal.rehearse(network, profile.training) == []
    plain = sys.modules["models.mine"].Mine()
    plain.load_state_dict(trained(root, profile))
    plain.eval()
    clip = torch.tensor(np.stack(FRAMES)).permute(0, 3, 1, 2).contiguous()[None] / 255
    expected = 255 * plain(clip)[0].detach().clamp(0, 1).permute(0, 2, 3, 1).numpy()
    assert np.abs(restored(root / "2.pt") - expected).max() <= 1
    assert cost(network, 10, 10)["gmacs"] >= 100 * 9 * 16 * (3 + 48) / 1e9


def test_a_branch_on_a_value_is_counted(root):
    write(root, **HABITS["branch"])
    assert cost(networks.create("mine"), 10, 10)["gmacs"] == pytest.approx(900 * 16 * 67 / 1e9)


@pytest.mark.parametrize(
    ("parts", "takes"),
    [
        ({}, True),
        ({"forward": "if len(x) > 99: x.view(-1)"}, False),
        ({"forward": "import einops"}, False),
        ({"forward": "x.view_as(x)", "more": "allows_shortcuts = True"}, True),
    ],
)
def test_shortcuts_need_a_source_that_ignores_the_layout(parts, takes, root):
    write(root, **parts)
    assert registry.takes_shortcuts(networks.create("mine")) == takes


@pytest.mark.parametrize(
    ("init", "groups"),
    [
        ("self.middle.load_state_dict(nn.Conv2d(16, 16, 3).state_dict())", []),
        ("self.middle.weight.data *= 0.1", []),
        ("nn.init.ones_(self.middle.bias)", []),
        (f"self.middle = models.load(r'{checkout.CODE}/models/shipped/lite_fast.safetensors')", []),
        ("", [{"prefix": "middle.", "rate": 0, "frozen": 0}]),
    ],
    ids=["loaded", "scaled", "bias", "ours", "frozen"],
)
def test_deliberate_weights_outlast_near_base(init, groups, root):
    write(root, init=init)
    training = add(root, training={**RECIPE, "groups": groups}).training
    network = initial_network("mine", {}, training, None)
    torch.manual_seed(training.seed)
    plain = type(network)()
    torch.testing.assert_close(network.middle.state_dict(), plain.middle.state_dict())
    assert not network.last.weight.any() and not network.first.weight.equal(plain.first.weight)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("parts", "words"),
    [
        ({"init": "1 / 0"}, ["cannot be created", "mine.py, line 14"]),
        ({"forward": "x = self.first(x)"}, ["mine.py, line 17", "x is (6, 16, 8, 8)"]),
        ({"forward": "x = x.sigmoid(); x += 1"}, ["training step", "mine.py, line 17"]),
        ({"more": "scale = 2"}, ["(2, 3, 3, 32, 32)", "(2, 3, 3, 16, 16)", "mine.py, line 15"]),
        ({"forward": "assert self.training"}, ["3 frames of 8x8", "mine.py, line 17"]),
        ({"more": "import not_installed"}, ["cannot be imported", "mine.py, line 19"]),
    ],
)
def test_a_failure_names_the_line_and_the_shapes(parts, words, root, vsr):
    write(root, **parts)
    add(root)
    sentence = error(vsr("card", "mine", "--profile", "quick"))
    assert all(word in sentence for word in words), sentence


@pytest.mark.slow
def test_sizes_that_a_network_refuses_are_named_or_padded(root, monkeypatch):
    write(root, forward=WINDOWS)
    network, training = networks.create("mine"), add(root).training
    (note,) = rehearsal.rehearse(network, training)
    assert note.level == "warning" and "`pad_to`" in note
    rehearsal.check_shapes(network, training, [(5, 16, 24)])
    with pytest.raises(VSRError, match=r"of 37x27: .*mine.py, line 17"):
        rehearsal.check_shapes(network, training, [(5, 16, 24), (5, 27, 37)])
    models.save(network, file := root / "mine.safetensors")
    padded = restored(file, [np.pad(f, ((0, 7), (0, 5), (0, 0)), "reflect") for f in FRAMES])
    monkeypatch.setattr(type(network), "pad_to", 8)
    assert np.array_equal(restored(file), padded[:, :100, :108])


@pytest.mark.parametrize("width", [16, 4])
def test_a_checkpoint_with_the_tensors_of_a_network_loads(width, root):
    write(root, init="self.forward_resblocks = nn.PReLU()")  # a name that mmagic's files have too
    add(root, options={"width": 4})
    weights = dict(networks.create("mine", width=width).state_dict())
    torch.save({"model": {f"module.{k}": v for k, v in weights.items()}}, file := root / "a.pth")
    for network in networks.load(file, "mine"), networks.load_as(file, "mine", {"width": width}):
        torch.testing.assert_close(dict(network.state_dict()), weights)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["import not_installed", "def broken("])
def test_a_draft_stops_only_its_own_users(fault, root):
    write(root, more=fault)
    torch.save(dict(models.create("safmn").state_dict()), root / "a.pth")
    assert networks.load(root / "a.pth").name == "safmn"
    assert fingerprints.NETWORKS / "safmn.json" in fingerprints.write(root)
    with pytest.raises(VSRError, match="mine.py, line 19"):
        networks.load(root / "a.pth", "mine")


def repository(folder, gain, result="y"):
    """Research code with packages `models` and `utils`. It multiplies the frames by `gain`."""
    files = {
        "utils/gain.py": f"GAIN = {gain}",
        "models/blocks.py": "from torch.nn import PReLU",
        "models/unused.py": "",
        "models/net.py": f"""
            from torch import nn
            from models.blocks import PReLU
            from utils import gain
            class Net(nn.Module):
                def __init__(self, args):
                    super().__init__()
                    self.body, self.factor = PReLU(), args.factor
                def forward(self, x):
                    x *= gain.GAIN
                    y = self.body(x).repeat_interleave(self.factor, -1).repeat_interleave(self.factor, -2)
                    return {result}
            """,
    }
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(dedent(text))
    network = {"class": f"{folder}/models/net.py:Net", "scale": 4, "takes": "clip"}
    return {"network": network, "options": {"args": {"factor": 4}}}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "result"),
    [
        ({"takes": "image"}, "x, y"),
        ({"takes": "window", "frames": 3}, "y[:, 1:2]"),
        ({"pad_to": 8, "output": "fine"}, "dict(coarse=-y, fine=y)"),
    ],
)
def test_a_profile_names_a_class_in_a_file(keys, result, root, vsr):
    profile = repository(root / "networks/theirs", 1, result)
    profile["network"] |= {**keys, "class": "networks/theirs/models/net.py:Net"}
    add(root, **profile)
    done = vsr("card", "mine", "--profile", "quick", "--json")
    assert json.loads(done.out)["parameters"] == 1 and not done.err
    torch.save({"params": {"body.weight": torch.ones(1)}}, root / "theirs.pth")
    models.save(networks.load(root / "theirs.pth", "mine"), file := root / "mine.safetensors")
    assert np.array_equal(restored(file), np.stack(FRAMES).repeat(4, 1).repeat(4, 2))
    assert vsr("export-network", file, "back.safetensors").code == 0
    assert load_file("back.safetensors") == {"body.weight": 1}


def test_repositories_with_the_same_module_names_stay_apart(root):
    for gain in 2, 3:
        add(root, f"times_{gain}", **repository(root / f"repository-1.{gain}", gain))
    for gain in 2, 3, 2:
        assert networks.create(f"times_{gain}")(torch.ones(1, 1, 3, 1, 1)).mean() == gain
    assert sys.modules["models"] is models


@pytest.mark.slow
def test_the_files_that_a_class_imports_are_dependencies(root):
    add(root, **repository(root / "theirs", 1))
    fingerprints.write(root)
    (root / "theirs/models/unused.py").write_text("x = 1")
    assert fingerprints.write(root) == []
    (root / "theirs/utils/gain.py").write_text("GAIN = 2")
    assert fingerprints.edited([path := fingerprints.NETWORKS / "mine.json"], root) == [
        "utils.gain"
    ]
    assert fingerprints.write(root) == [path]


def test_a_checkpoint_cannot_name_code(root):
    add(root, **repository(root / "theirs", 1))
    assert "net.py" not in models.checkpoints.identify(networks.create("mine"))
    (root / "other.py").write_text("open('imported', 'w')")
    for name, options in ("other.py:Net", {}), ("mine", {"class": "other.py:Net"}):
        note = json.dumps({"network": name, "options": options})
        save_file({}, root / "a.safetensors", {"vsr": note})
        with pytest.raises(VSRError):
            networks.load(root / "a.safetensors")
    assert not (root / "imported").exists()


@pytest.mark.slow
@pytest.mark.sampled(7)
@pytest.mark.parametrize("name", spandrel_profiles.OPTIONS)
def test_an_architecture_of_spandrel_trains_and_restores_as_the_plain_module(name, root):
    pytest.importorskip("spandrel")
    profile = add(root, **spandrel_profiles.profile(name))
    notes = rehearsal.rehearse(networks.create("mine"), profile.training)
    assert len(notes) == (name == "IPT"), notes  # its class takes one size only
    frame = FRAMES[0][:24, :24] if name == "IPT" else FRAMES[0]
    expected = spandrel_profiles.restored(name, trained(root, profile), frame)
    assert expected.std() > 0 and np.abs(restored(root / "2.pt", [frame]) - expected).max() <= 1
    assert cost(networks.load(root / "2.pt"), 24, 24)["gmacs"] > 0


@pytest.mark.slow
@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    "name", ["SPAN", "Compact", "ESRGAN", "RCAN", "SwinIR", "RealCUGAN.UpCunet4x", "SwiftSRGAN"]
)
def test_a_community_checkpoint_is_fine_tuned_and_written_back(name, root, vsr):
    spandrel = pytest.importorskip("spandrel")
    torch.save({"params": spandrel_profiles.module(name).state_dict()}, root / "theirs.pth")
    start = networks.load_as(root / "theirs.pth", "image", {})
    assert registry.takes_shortcuts(start) == (name != "SwinIR")
    saved_network.write(root / "start", start, {"name": "theirs", "notes": [""]})
    profile = add(root, training={**RECIPE, "clip_length": 1})
    assert rehearsal.rehearse(start, profile.training) == []
    trained(root, profile, "image", root / "start")
    assert vsr("export-network", root / "2.pt", "tuned.pth", "--lr", "8x8").code == 0
    image = torch.tensor(FRAMES[0]).permute(2, 0, 1).contiguous()[None] / 255
    expected = 255 * spandrel.ModelLoader().load_from_file("tuned.pth")(image)[0].permute(1, 2, 0)
    assert np.abs(restored(root / "2.pt", FRAMES[:1]) - expected.numpy()).max() <= 1


def test_an_unknown_spandrel_trains_through_its_public_call(monkeypatch):
    spandrel = pytest.importorskip("spandrel")
    network = models.create("image")
    network.build(spandrel_profiles.module("SwiftSRGAN").state_dict())  # it has batch norms
    clip, first = torch.rand(2, 1, 3, 8, 8), next(network.parameters())
    expected = network.train()(clip).clamp(0, 1)
    monkeypatch.setattr(spandrel, "__version__", "0.9.0")
    with pytest.warns(UserWarning, match="under spandrel 0.9.0"):
        found = network(clip)
    assert found.equal(expected) and network.network.training
    assert torch.equal(*(torch.autograd.grad(each.sum(), first)[0] for each in (found, expected)))
