"""Pretrained pipelines: how they are found, what is stored of them, and SDATC on them against
diffusers' own code.
"""

import copy
import json
import shutil
import threading
from functools import partial
from http.server import ThreadingHTTPServer

import diffusers
import pytest
import safetensors.torch
import torch
from torch import nn
from torch.overrides import TorchFunctionMode

import models
from models.common import frozen
from models.common.frozen import Frozen
from models.diffusion.star.star_release import Part
from models.diffusion.tiling import InTiles
from pipelines import networks, params, weights
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from pipelines.training.recompute import recompute
from pipelines.training.starts.warm_start import begin_with
from pipelines.weights import pretrained
from tests.support.hub import Handler
from tests.support.networks.lively import liven
from tests.support.networks.tiny_pipelines import SDATC_OPTIONS, save_stable_diffusion

torch.set_num_threads(1)


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    """The folder of a tiny Stable Diffusion, and diffusers' pipeline."""
    folder = tmp_path_factory.mktemp("hub") / "sd"
    return folder, save_stable_diffusion(folder)


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv("VSR_WEIGHTS", raising=False)


@pytest.fixture
def hub(saved, monkeypatch):
    """A hub on this machine with the pipeline as `someone/sd@v1`; gives the paths that were asked
    for.
    """
    asked = []

    class Gated(Handler):
        def do_HEAD(self):
            if self.headers["Authorization"] != "Bearer ours":
                self.send_error(401)
                return b""
            asked.append(self.path.removeprefix("/someone/sd/resolve/v1/"))
            return super().do_HEAD()

    monkeypatch.setenv("HF_TOKEN", "ours")
    with ThreadingHTTPServer(("127.0.0.1", 0), Gated) as server:
        server.files = {
            f"someone/sd/resolve/v1/{file.relative_to(saved[0])}": file.read_bytes()
            for file in saved[0].rglob("*.*")
        }
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setenv("HF_ENDPOINT", f"http://127.0.0.1:{server.server_port}")
        yield asked
        server.shutdown()


def handles(location, parts=None):
    return {
        part: Frozen(part, source)
        for part, source in pretrained.resolve(str(location), parts).items()
    }


def sdatc(location, **options):
    torch.manual_seed(0)
    network = models.create("sdatc", **{**SDATC_OPTIONS, **options}).eval()
    network.attach(handles(location))
    return network


def start_of(location, folder, parts=None):
    """What the stage `start` writes for a pipeline."""
    pipeline = models.create("pipeline")
    pipeline.frozen = handles(location, parts)
    saved_network.write(folder, pipeline, {"name": folder.name, "notes": ["a pipeline"]})
    return folder


def clip(height=8, width=12, frames=2):
    torch.manual_seed(1)
    return torch.rand(1, frames, 3, height, width), torch.randn(1, frames, 4, height, width)


# ---------------------------------------------------------------- finding


def test_a_folder_gives_its_parts_with_checksums_and_licence(saved):
    folder, _ = saved
    sources = pretrained.resolve(str(folder))
    assert list(sources) == ["unet", "vae", "text_encoder", "tokenizer", "scheduler"]
    assert sources["unet"].sha256 == digests.sha256(
        folder / "unet/diffusion_pytorch_model.safetensors"
    )
    assert {source.licence for source in sources.values()} == {"openrail++"}
    for part, source in sources.items():
        assert (
            pretrained.resolve(str(folder / part))
            == {part: source}
            == pretrained.resolve(str(folder), [part])
        )


def test_a_name_is_downloaded_once_and_only_as_far_as_needed(hub, saved):
    sources = pretrained.resolve("someone/sd@v1", ["vae"])
    assert sources["vae"].location == "someone/sd/vae@v1" and sources["vae"].licence == "openrail++"
    assert sources["vae"].sha256 == pretrained.resolve(str(saved[0]))["vae"].sha256
    assert [path for path in dict.fromkeys(hub) if "/" in path] == [
        "vae/config.json",
        "vae/diffusion_pytorch_model.safetensors",
    ]
    for _ in range(2):  # the second time, also the files that it lacks are known
        pretrained.resolve("someone/sd@v1")
    hub.clear()
    assert len(pretrained.resolve("someone/sd@v1")) == 5 and not hub


def test_a_name_is_found_among_the_users_weights(saved, tmp_path, monkeypatch):
    shutil.copytree(saved[0], tmp_path / "weights/someone/sd")
    with pytest.raises(
        weights.Missing, match="VSR_OFFLINE is set.*hf download someone/sd --revision v1"
    ):
        pretrained.resolve("someone/sd@v1")
    monkeypatch.setenv("VSR_WEIGHTS", str(tmp_path / "weights"))
    assert handles("someone/sd@v1")["vae"].folder() == tmp_path / "weights/someone/sd/vae"


def test_a_misspelt_name(hub):
    with pytest.raises(weights.Missing, match="has neither model_index.json nor config.json"):
        pretrained.resolve("someone/ds@v1")


def test_a_gated_name_needs_the_users_token(hub, monkeypatch):
    monkeypatch.setenv("HF_TOKEN", "another")
    with pytest.raises(weights.Missing, match="401"):
        pretrained.resolve("someone/sd@v1")
    monkeypatch.setenv("HF_TOKEN", "ours")
    assert len(pretrained.resolve("someone/sd@v1")) == 5


def test_a_mirror_may_have_a_timeout_of_years(hub, monkeypatch):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_ETAG_TIMEOUT", 1_500_000_000)
    assert list(pretrained.resolve("someone/sd/vae@v1")) == ["vae"]


def test_files_that_are_in_the_cache_are_not_downloaded(hub, saved, tmp_path):
    shutil.copytree(saved[0], tmp_path / "cache/vsr/hub/someone/sd/v1")
    assert list(pretrained.resolve("someone/sd/vae@v1")) == ["vae"] and not hub


def test_a_folder_needs_its_checksum(saved):
    start = params.Start(network="pipeline", corpus="any", weights=str(saved[0]))
    with pytest.raises(VSRError, match="add `sha256: '[0-9a-f]{16}'`") as error:
        pretrained.of_start(start)
    assert (
        len(
            pretrained.of_start(start.model_copy(update={"sha256": str(error.value).split("'")[3]}))
        )
        == 5
    )
    with pytest.raises(VSRError, match="but params.yaml has 00000000"):
        pretrained.of_start(start.model_copy(update={"sha256": "00000000"}))


def rewrite(path, **changes):
    path.write_text(json.dumps(json.loads(path.read_text()) | changes))


UNET = "unet/diffusion_pytorch_model.safetensors"
FAULTS = {
    "pickled files are not loaded": lambda sd: (sd / UNET).rename(
        sd / "unet/diffusion_pytorch_model.bin"
    ),
    "is damaged": lambda sd: (sd / UNET).write_bytes((sd / UNET).read_bytes()[:-100]),
    "neither a pipeline": lambda sd: (sd / "model_index.json").unlink(),
    "is not a configuration": lambda sd: (sd / "model_index.json").write_text("{"),
    "and its configuration disagree": lambda sd: rewrite(
        sd / "unet/config.json", layers_per_block=2
    ),
    "the unet is a DiffusionPipeline": lambda sd: rewrite(
        sd / "unet/config.json", _class_name="DiffusionPipeline"
    ),
    "the pretrained vae has 2": lambda sd: rewrite(sd / "vae/config.json", layers_per_block=2),
    "beta_end 0.02, not 0.012": lambda sd: rewrite(
        sd / "scheduler/scheduler_config.json", beta_end=0.02
    ),
    "scheduler has 'velocity'": lambda sd: rewrite(
        sd / "scheduler/scheduler_config.json", prediction_type="v_prediction"
    ),
    "needs the text_encoder": lambda sd: rewrite(
        sd / "model_index.json", text_encoder=[None, None]
    ),
}


@pytest.mark.parametrize("message", FAULTS)
def test_a_faulty_pipeline_is_named(message, saved, tmp_path):
    folder = shutil.copytree(saved[0], tmp_path / "sd")
    FAULTS[message](folder)
    lr, flow = clip()
    with pytest.raises((VSRError, ValueError), match=message), torch.no_grad():
        sdatc(folder)(lr, flow=flow)


# ---------------------------------------------------------------- storing


def test_frozen_parts_are_in_no_file_and_no_copy(saved, tmp_path):
    folder = shutil.copytree(saved[0], tmp_path / "sd")
    network, (lr, flow) = models.create("sdatc", **SDATC_OPTIONS).eval(), clip()
    begin_with(network, start_of(folder, tmp_path / "start"))
    record = saved_network.write(tmp_path / "trained", network, {})
    path = tmp_path / "trained" / saved_network.WEIGHTS
    assert (
        record["pretrained"].keys() == {"unet", "vae"}
        and record["pretrained"]["vae"]["licence"] == "openrail++"
    )
    assert not [
        name for name in safetensors.torch.load_file(path) if name.startswith(("unet.", "vae."))
    ]
    loaded = networks.load(path)
    with torch.no_grad():
        assert torch.equal(loaded(lr, flow=flow), network(lr, flow=flow))
    assert loaded.frozen["unet"].module(lr) is copy.deepcopy(network).frozen["unet"].module(lr)

    loaded.frozen["unet"].release()
    shutil.copyfile(folder / "vae/diffusion_pytorch_model.safetensors", folder / UNET)
    with pytest.raises(VSRError, match="is not the unet that the network was made with"):
        loaded(lr, flow=flow)


def test_a_network_without_frozen_parts_cannot_start_from_a_pipeline(saved, tmp_path):
    with pytest.raises(
        VSRError, match=r"uses no part of the pipeline start.*pretrained: \[unet, vae\]"
    ):
        begin_with(models.create("sdatc_mini"), start_of(saved[0], tmp_path / "start"))


def test_parts_take_the_type_of_autocast_and_train_in_it(saved):
    network, (lr, flow) = sdatc(saved[0], stage="denoiser"), clip()
    with torch.autocast("cpu", torch.bfloat16):
        assert network.frozen["unet"].module(lr).conv_in.weight.dtype == torch.bfloat16
        reduced = network(lr, flow=flow)
        network.learn(lr, truth=torch.rand(1, 2, 3, 32, 48), flow=flow)["noise"].backward()
    assert network.control.out[0].weight.grad.any()
    assert (reduced - network(lr, flow=flow)).abs().mean() < 0.02
    assert network.frozen["unet"].module(lr).conv_in.weight.dtype == torch.float32


# ---------------------------------------------------------------- against diffusers


@pytest.mark.parametrize(
    ("prediction", "predicts"), [("epsilon", "noise"), ("v_prediction", "velocity")]
)
@torch.no_grad()
def test_untrained_sdatc_is_stable_diffusion(prediction, predicts, tmp_path):
    """The same frames as diffusers' pipeline makes of the empty prompt, from the same noise at the
    same time steps.
    """
    pipeline = save_stable_diffusion(tmp_path, prediction)
    network, (lr, flow) = sdatc(tmp_path, predicts=predicts, steps=4), clip(frames=1)
    pipeline.set_progress_bar_config(disable=True)
    settings = {
        "height": 32,
        "width": 48,
        "guidance_scale": 1,
        "timesteps": [999, 666, 333, 0],
        "output_type": "pt",
    }
    expected = pipeline(
        "", generator=torch.Generator().manual_seed(network.seed), **settings
    ).images
    found = network.restore_chunk(lr, flow, network.fidelity)[0].clamp(0, 1)
    assert expected.std() > 0.05 and (found - expected).abs().max() < 1e-3


class Used(TorchFunctionMode):
    """Collects the tensors that operators get."""

    def __init__(self):
        super().__init__()
        self.seen = set()

    def __torch_function__(self, func, types, args=(), kwargs=None):
        if func.__name__ != "__get__":
            self.seen |= {
                id(each)
                for each in (*args, *(kwargs or {}).values())
                if isinstance(each, nn.Parameter)
            }
        return func(*args, **(kwargs or {}))


SD21 = {  # the configurations of stable-diffusion-2-1-base, without the entries that are the defaults of diffusers
    "unet": {
        "attention_head_dim": [5, 10, 20, 20],
        "block_out_channels": [320, 640, 1280, 1280],
        "cross_attention_dim": 1024,
        "use_linear_projection": True,
    },
    "vae": {
        "block_out_channels": [128, 256, 512, 512],
        "down_block_types": ["DownEncoderBlock2D"] * 4,
        "up_block_types": ["UpDecoderBlock2D"] * 4,
        "layers_per_block": 2,
    },
}


@pytest.mark.slow
def test_the_published_recipe_uses_every_tensor_of_stable_diffusion():
    options = params.load().methods["sdatc"]["published"].options
    with torch.device("meta"):
        network, lr = (
            models.create("sdatc", **options, steps=1, guidance=0),
            torch.empty(1, 1, 3, 16, 16),
        )
        published = {
            "unet": diffusers.UNet2DConditionModel(**SD21["unet"]),
            "vae": diffusers.AutoencoderKL(**SD21["vae"]),
        }
    parts = {name: part.module(lr) for name, part in network.frozen.items()}
    with Used() as used, torch.no_grad():
        network.restore_chunk(lr, lr.new_empty(1, 1, 4, 16, 16), 1)
    for name, count in (("unet", 865_910_724), ("vae", 83_653_863)):
        shapes = [
            {key: value.shape for key, value in each[name].state_dict().items()}
            for each in (parts, published)
        ]
        assert (
            shapes[0] == shapes[1] and sum(shape.numel() for shape in shapes[0].values()) == count
        )
    for module in (network, *parts.values()):
        assert [
            name for name, parameter in module.named_parameters() if id(parameter) not in used.seen
        ] == []
    # All that starts at random is what the paper trains.
    assert {name for name, _ in network.named_children()} == {
        "dcm",
        "control",
        "unet_prompts",
        "vae_prompts",
        "stam",
        "cfw",
    }
    assert sum(parameter.numel() for parameter in network.parameters()) == pytest.approx(
        135.1e6, rel=0.02
    )


def test_every_tensor_of_the_published_text_encoder_is_used():
    """SDATC and STAR share it. The names are those of Stable Diffusion 2.1's file."""
    layer = {f"self_attn.{name}_proj": (1024, 1024) for name in ("q", "k", "v", "out")}
    layer |= {
        "layer_norm1": (1024,),
        "layer_norm2": (1024,),
        "mlp.fc1": (4096, 1024),
        "mlp.fc2": (1024, 4096),
    }
    layers = {
        f"encoder.layers.{index}.{name}": shape
        for index in range(23)
        for name, shape in layer.items()
    }
    stored = {
        "embeddings.token_embedding.weight": (49408, 1024),
        "embeddings.position_embedding.weight": (77, 1024),
    }
    for name, shape in (layers | {"final_layer_norm": (1024,)}).items():
        stored |= {f"{name}.weight": shape, f"{name}.bias": shape[:1]}
    stored = {
        f"text_model.{name}": shape
        for name, shape in (stored | {"embeddings.position_ids": (1, 77)}).items()
    }
    tokens = torch.zeros(1, 77, dtype=torch.long, device="meta")
    encoder = Part("text_encoder").module(tokens)
    wanted = encoder.state_dict()
    assert frozen.current_names(stored, wanted) == {
        name: tuple(value.shape) for name, value in wanted.items()
    }
    with Used() as used:
        assert encoder(tokens).last_hidden_state.shape == (1, 77, 1024)
    assert all(id(parameter) in used.seen for parameter in encoder.parameters())


def test_names_of_older_files_are_understood():
    stored = {
        "decoder.mid_block.attentions.0.proj_attn.bias": 1,
        "text_model.embeddings.position_ids": 2,
        "text_model.final.bias": 3,
    }
    assert frozen.current_names(stored, {}) == {
        "decoder.mid_block.attentions.0.to_out.0.bias": 1,
        "final.bias": 3,
    }


# ---------------------------------------------------------------- memory


@pytest.mark.slow
@torch.no_grad()
def test_tiles_give_the_frames_of_whole_ones(saved, monkeypatch):
    network, (lr, flow) = sdatc(saved[0]), clip(20, 28)
    liven(network)
    whole, sides = network(lr, flow=flow), []
    layer = network.frozen["vae"].module(lr).decoder.up_blocks[-1].resnets[0].conv1
    network.tile = 48
    with layer.register_forward_pre_hook(lambda _, inputs: sides.append(max(inputs[0].shape[-2:]))):
        assert (network(lr, flow=flow) - whole).abs().max() < 1e-3
    assert max(sides) <= 48 + 2 * 2


@pytest.mark.parametrize("size", [(7, 9), (8, 22), (1, 40)])
def test_a_block_in_tiles_is_exact(size):
    torch.manual_seed(0)
    layers = [
        layer
        for _ in range(2)
        for layer in (nn.GroupNorm(2, 4), nn.SiLU(), nn.Conv2d(4, 4, 3, padding=1))
    ]
    block, x = (
        nn.Sequential(*layers, nn.Upsample(scale_factor=2)).double(),
        torch.randn(3, 4, *size).cumsum(-1).double(),
    )
    torch.testing.assert_close(
        InTiles(4, size[1], x.device)(block, x), block(x), rtol=0, atol=1e-12
    )


@pytest.mark.slow
@pytest.mark.parametrize("stage", ["denoiser", "decoder"])
def test_recomputing_changes_no_gradient(stage, saved):
    network, (lr, flow), gradients = sdatc(saved[0], stage=stage), clip(), []
    liven(network)
    for _ in range(2):
        network.zero_grad()
        torch.manual_seed(0)
        sum(
            output.mean()
            for output in network.learn(lr, truth=torch.rand(1, 2, 3, 32, 48), flow=flow).values()
        ).backward()
        gradients.append(
            [parameter.grad for parameter in network.parameters() if parameter.grad is not None]
        )
        recompute(network)
    assert network.recomputes and len(gradients[0]) > 50
    torch.testing.assert_close(*gradients)


@torch.no_grad()
def test_stored_latents_are_those_that_would_be_sampled(saved):
    network, (lr, flow) = sdatc(saved[0]), clip()
    liven(network)
    learn = partial(network.learn, lr, truth=torch.rand(1, 2, 3, 32, 48), flow=flow)
    sampled = network.sample_latents(lr, flow=flow)
    assert torch.equal(learn(latents=sampled)["restored"], learn()["restored"])
    assert not torch.equal(learn(latents=sampled.flip(-1))["restored"], learn()["restored"])
