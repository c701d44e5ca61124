"""STAR from LR clip to frames: against a slow second implementation, against diffusers, and at its
published size without data.
"""

from __future__ import annotations

import copy
import math
from pathlib import Path
from typing import Any

import diffusers
import pytest
import torch
from torch import Tensor
from torch.nn import functional as F

import models
from models.common.frozen import Frozen
from models.diffusion.star import guided_sampling, star_release, text
from models.diffusion.star.frequency import dynamic_frequency
from models.diffusion.star.temporal_vae import TemporalAutoencoder
from tests.support.networks.tiny_pipelines import TOKENS
from tests.support.networks.tiny_star import OPTIONS, handles, lively, save_parts

transformers = pytest.importorskip("transformers")
torch.set_num_threads(1)

NOTHING = torch.empty(0, device="meta")


@pytest.fixture(scope="module")
def parts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("parts")
    save_parts(folder)
    return folder


def clip_of(frames: int, height: int = 3, width: int = 5, count: int = 1) -> Tensor:
    return torch.rand(count, frames, 3, height, width, generator=torch.Generator().manual_seed(1))


# ---------------------------------------------------------------- the second implementation


def slow_sigmas() -> list[float]:
    """The schedule "logsnr_cosine_interp" from -15 to 15, shifted for scales 2 to 4, with zero
    terminal SNR.
    """
    found = []
    for index in range(1000):
        late = index / 999
        angle = (1 - late) * math.atan(math.exp(-7.5)) + late * math.atan(math.exp(7.5))
        cosine = -2 * math.log(math.tan(angle))
        log_snr = (1 - late) * (cosine + 2 * math.log(1 / 2)) + late * (
            cosine + 2 * math.log(1 / 4)
        )
        found.append(1 / math.sqrt(1 + math.exp(log_snr)))
    return [
        found[0] + (sigma - found[0]) / (found[-1] - found[0]) * (1 - found[0]) for sigma in found
    ]


def slow_sample(
    network: Any, hint: Tensor, texts: Tensor, times: list[float], owners: list[int], draw: Any
) -> Tensor:
    """In the variance-exploding form of Karras et al., where the project keeps the variance; in
    double precision. `owners` has for every frame the first frame of the chunk of four that it is
    taken from.
    """
    sigmas = slow_sigmas()
    alphas = [math.sqrt(1 - sigma**2) for sigma in sigmas]

    def level(time: float) -> float:
        low, share = int(time), time - int(time)
        return (sigmas[low] / alphas[low]) ** (1 - share) * (
            sigmas[low + 1] / alphas[low + 1]
        ) ** share

    def denoise(x: Tensor, time: int) -> Tensor:
        clean = {}
        for first in set(owners):
            noisy, lr = x[:, first : first + 4], hint[:, first : first + 4]
            positive, negative = (
                network(noisy.float(), lr, torch.tensor([time]), each[None]).double()
                for each in texts
            )
            v = negative + 7.5 * (positive - negative)
            v = 0.2 * v * positive.std() / v.std() + 0.8 * v
            clean[first] = alphas[time] * noisy - sigmas[time] * v
        return torch.stack(
            [clean[first][:, frame - first] for frame, first in enumerate(owners)], dim=1
        )

    levels = [level(time) for time in times]
    x = levels[0] * (alphas[899] * hint.double() + sigmas[899] * draw())
    estimates = []
    for i, time in enumerate(times):
        estimates.append(denoise(x / math.sqrt(1 + levels[i] ** 2), round(time)))
        if i == len(times) - 1:
            break
        h = math.log(levels[i] / levels[i + 1])
        x = math.exp(-2 * h) * x + (1 - math.exp(-2 * h)) * estimates[i]
        if i:
            r = math.log(levels[i - 1] / levels[i]) / h
            x = x + (1 - math.exp(-2 * h)) / (2 * r) * (estimates[i] - estimates[i - 1])
        x = x + levels[i + 1] * math.sqrt(1 - math.exp(-2 * h)) * draw()
    return estimates[-1]


def slow_embed(parts: Path, *texts: str) -> Tensor:
    tokenizer = transformers.CLIPTokenizer.from_pretrained(parts / "tokenizer")
    numbers = tokenizer(
        list(texts), padding="max_length", truncation=True, return_tensors="pt"
    ).input_ids
    return transformers.CLIPTextModel.from_pretrained(parts / "text_encoder")(
        numbers
    ).last_hidden_state


FAST = [899, 799, 699, 599, 500, 454.5, 408.9, 363.4, 317.8, 272.3, 226.7, 181.2, 135.6, 90.1]


def test_time_steps() -> None:
    assert guided_sampling.times("fast") == pytest.approx(FAST, abs=0.05)
    assert guided_sampling.times(2) == [899, 599] and guided_sampling.times(1) == [899]
    assert guided_sampling.times(50) == pytest.approx(
        torch.arange(899, -1, -900 / 51)[:50].tolist(), abs=1e-3
    )


@pytest.mark.slow
@pytest.mark.sampled(2)
@torch.no_grad()
@pytest.mark.parametrize(("steps", "owners"), [("fast", [0, 0]), (6, [0, 0, 0, 2, 2, 3, 3])])
def test_the_sampler_against_a_slow_one(parts: Path, steps: int | str, owners: list[int]) -> None:
    network = lively(parts, steps=steps)
    network.prompt = "cat"
    assert network.schedule.sigma.tolist() == pytest.approx(slow_sigmas(), rel=1e-9)
    hint = torch.randn(1, len(owners), 4, 4, 6)
    generator = torch.Generator().manual_seed(5)
    texts = slow_embed(parts, f"cat {star_release.POSITIVE}", star_release.NEGATIVE)
    expected = slow_sample(
        network,
        hint,
        texts,
        guided_sampling.times(steps),
        owners,
        lambda: torch.randn(hint.shape, generator=generator),
    )
    found = network.sample(hint, torch.Generator().manual_seed(5))
    assert (found - expected).abs().max() < 1e-4 < 0.1 < expected.std()


@pytest.mark.slow
@torch.no_grad()
def test_frames_against_diffusers_and_the_slow_sampler(parts: Path) -> None:
    """White around the enlarged frames, a sample of every frame's latents, groups of three in the
    decoder, and the LR colours.
    """
    network, clip = lively(parts, canvas=[16, 32]), clip_of(4)
    vae = diffusers.AutoencoderKLTemporalDecoder.from_pretrained(parts / "vae")
    generator = torch.Generator().manual_seed(666)

    def draw() -> Tensor:
        return torch.randn(1, 4, 4, 4, 8, generator=generator)

    canvas = torch.ones(4, 3, 16, 32)
    canvas[..., 2:14, 6:26] = F.interpolate(2 * clip[0] - 1, (12, 20), mode="bilinear")
    encoded = vae.encode(canvas).latent_dist
    hint = 0.18215 * (encoded.mean + encoded.std * draw())
    texts = slow_embed(parts, star_release.POSITIVE, star_release.NEGATIVE)
    latents = slow_sample(network, hint, texts, [899, 599], [0] * 4, draw)[0].float() / 0.18215
    decoded = torch.cat([vae.decode(latents[:3], 3).sample, vae.decode(latents[3:], 1).sample])
    found = network(clip)
    for frame, lr, restored in zip(
        (decoded[..., 2:14, 6:26] / 2 + 0.5).clamp(0, 1), clip[0], found[0], strict=True
    ):
        for plane, like, ours in zip(frame, lr, restored, strict=True):
            spread = math.sqrt((like.var(correction=0) + 1e-5) / (plane.var(correction=0) + 1e-5))
            assert (
                ((plane - plane.mean()) * spread + like.mean()).clamp(0, 1) - ours
            ).abs().max() < 0.1 / 255


# ---------------------------------------------------------------- the published size


def test_the_published_parts_and_sizes() -> None:
    """No file is read. The numbers of parameters of the frozen parts are those of their
    configurations in today's classes.
    """
    with torch.device("meta"):
        network = models.create("star", learns="control")
    assert (
        network.options_of(network.state_dict()) == {}
        and network.build(state := network.state_dict()) is state
    )
    learning = {name for name, parameter in network.named_parameters() if parameter.requires_grad}
    assert (
        sum(state[name].numel() for name in learning if name.startswith("VideoControlNet."))
        == 629_886_414
    )
    assert len([name for name in learning if not name.startswith("VideoControlNet.")]) == 50
    modules = {name: network.frozen[name].module(NOTHING) for name in ("vae", "text_encoder")}
    counts = {
        name: sum(parameter.numel() for parameter in module.parameters())
        for name, module in modules.items()
    }
    assert counts == {"vae": 97_742_847, "text_encoder": 340_387_840}
    padded = {
        size: network._padding(size, network.canvas, 8)
        for size in [(720, 1280), (400, 600), (960, 1704), (1080, 1920)]
    }
    assert list(padded.values()) == [
        (0, 0, 0, 0),
        (340, 340, 160, 160),
        (0, 24, 0, 16),
        (0, 0, 0, 24),
    ]


@pytest.mark.slow
def test_every_published_tensor_takes_part(monkeypatch: pytest.MonkeyPatch) -> None:
    """In restoring a clip of the paper's size, every parameter of the denoiser and of the
    autoencoder is an operand.
    """
    from torch.overrides import TorchFunctionMode

    from pipelines.restoring.meta_counters import work

    used: set[int] = set()

    class Watch(TorchFunctionMode):
        def __torch_function__(
            self, func: Any, types: Any, args: Any = (), kwargs: Any = None
        ) -> Any:
            if getattr(func, "__name__", "") != "__get__":
                used.update(map(id, (*args, *(kwargs or {}).values())))
            return func(*args, **(kwargs or {}))

    with torch.device("meta"):
        network = models.create("star", guidance=1).eval()
    vae = network.frozen["vae"].module(NOTHING)
    monkeypatch.setattr(network.frozen["vae"], "module", lambda like: vae)
    with Watch():
        work(network, 32, 180, 320)
    assert [
        name
        for part in (network, vae)
        for name, parameter in part.named_parameters()
        if id(parameter) not in used
    ] == []


@pytest.mark.slow
def test_venhancer_is_a_start_whose_gates_alone_are_new(tmp_path: Path) -> None:
    options = {"channels": [64], "attention": [False], "blocks": 1, "first_heads": 1, "context": 4}
    state = {
        name: value
        for name, value in models.create("star", **options).state_dict().items()
        if ".local" not in name
    }
    extra = {
        f"VideoControlNet.{name}.weight": torch.ones(1)
        for name in ("hint_time_zero_linear", "scale_cond.0")
    }
    torch.save({"state_dict": state | extra}, tmp_path / "venhancer_v2.pt")
    one, again = (models.load(tmp_path / "venhancer_v2.pt", expect="star") for _ in range(2))
    assert one.options.items() >= options.items()
    assert all(
        torch.equal(value, state.get(name, again.state_dict()[name]))
        for name, value in one.state_dict().items()
    )
    torch.save(state, tmp_path / "damaged.pt")
    with pytest.raises(ValueError, match="looks like a checkpoint of star, but it lacks .*local1"):
        models.load(tmp_path / "damaged.pt", expect="star")


# ---------------------------------------------------------------- text, tiles and clips


def test_tokens_are_those_of_openclip(parts: Path) -> None:
    """Zeros follow the end mark, and neither an exclamation mark nor the name of a mark in a text
    is special.
    """
    tokenizer = handles(parts)["tokenizer"]
    number = tokenizer.load().get_vocab()
    start, end = number["<|startoftext|>"], number["<|endoftext|>"]
    empty, cry, long, mark = text.tokens(
        tokenizer, ["", "A!", "a " * 99, "<|startoftext|>"], TOKENS
    ).tolist()
    assert empty == [start, end, *[0] * (TOKENS - 2)]
    assert cry[:5] == [start, number["a</w>"], number["!</w>"], end, 0]
    assert long == [start, *[number["a</w>"]] * (TOKENS - 2), end]
    assert mark.count(start) == 1


@pytest.mark.slow
@torch.no_grad()
def test_the_prompt_and_the_seed_change_the_frames_and_nothing_else_does(
    parts: Path, tmp_path: Path
) -> None:
    network, clips = lively(parts), clip_of(2, count=2)
    plain = network(clips)
    assert plain.shape == (2, 2, 3, 12, 20) and torch.allclose(
        network(clips[1:]), plain[1:], atol=1e-4
    )
    network.prompt = "cat"
    assert (network(clips) - plain).abs().max() > 1 / 255
    models.save(network, tmp_path / "star.safetensors")
    assert torch.equal(models.load(tmp_path / "star.safetensors")(clips), plain)
    assert (lively(parts, seed=1)(clips) - plain).abs().max() > 1 / 255


@torch.no_grad()
def test_tiles_of_the_autoencoder(parts: Path) -> None:
    """They differ by rounding, which shows that there were tiles."""
    module = handles(parts)["vae"].module(torch.empty(0))
    whole, tiles = TemporalAutoencoder(module, None), TemporalAutoencoder(module, 64)
    frames = F.interpolate(clip_of(2, 2, 8)[0], (16, 128), mode="bilinear")
    latents = whole.encode(frames)[0]
    for found, expected in (
        (tiles.encode(frames)[0], latents),
        (tiles.decode(latents[None]), whole.decode(latents[None])),
    ):
        assert 0 < F.mse_loss(found, expected) < 1e-10 * (expected.max() - expected.min()) ** 2


def test_parts_that_do_not_fit(parts: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(
        ValueError, match="option 'context' of star is 4, but the pretrained text_encoder has 16"
    ):
        lively(parts, context=4)
    with pytest.raises(
        ValueError, match="option 'context' of star is 16, but the pretrained text_encoder has 1024"
    ):
        lively()(clip_of(1))
    monkeypatch.setattr(Frozen, "config", {"_class_name": "AutoencoderKL", "num_hidden_layers": 24})
    for name, said in (
        ("vae", "not an AutoencoderKL: leave it out"),
        ("text_encoder", "has 24 layers"),
    ):
        with pytest.raises(ValueError, match=said):
            lively().attach({name: Frozen(name)})


@pytest.mark.parametrize(
    "wrong",
    [
        {"steps": 0},
        {"steps": "slow"},
        {"guidance": 0.5},
        {"canvas": [720]},
        {"overlap": 2},
        {"learns": "x"},
        {"frequency": "x"},
    ],
)
def test_impossible_options(wrong: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=f"{next(iter(wrong))}'? of star"):
        models.create("star", **OPTIONS | wrong)


def test_the_networks_that_get_prompts_are_those_that_take_them() -> None:
    from models.common.registry import network_class
    from models.diffusion.prompted import Prompted
    from pipelines.params import PROMPTED

    prompted = {name for name in models.names() if issubclass(network_class(name), Prompted)}
    assert prompted == {"star"} == set(PROMPTED)


# ---------------------------------------------------------------- learning


def gradients(network: Any, loss: str) -> dict[str, Tensor]:
    torch.manual_seed(0)
    network.zero_grad()
    network.train().learn(clip_of(4, 4, 4), truth=clip_of(4, 16, 16))[loss].backward()
    return {
        name: parameter.grad
        for name, parameter in network.named_parameters()
        if parameter.grad is not None
    }


@pytest.mark.slow
@pytest.mark.parametrize("loss", ["velocity", "frequency"])
def test_both_losses_reach_the_control_branch_and_the_gates_only(parts: Path, loss: str) -> None:
    """Also after a validation, and the same if activations are computed twice."""
    network = lively(parts, liem="paper")
    with torch.inference_mode():
        network(clip_of(1))
    twin = copy.deepcopy(network)
    twin.recomputes = True
    found, again = gradients(network, loss), gradients(twin, loss)
    assert found.keys() == {
        name
        for name in network.state_dict()
        if name.startswith("VideoControlNet.") or ".local" in name
    }
    assert all(
        gradient.any() for name, gradient in found.items() if ".local" in name or "hint" in name
    )
    assert all(torch.allclose(gradient, again[name], atol=1e-7) for name, gradient in found.items())


def test_the_exact_denoiser_has_nothing_to_learn_and_half_the_prompts_are_dropped(
    parts: Path,
) -> None:
    network, texts = lively(parts, frequency="none"), []
    network.prompt, clean = "cat", torch.randn(40, 1, 4, 2, 2)
    network._encode = lambda *_: clean

    def exact(noisy: Tensor, hint: Tensor, times: Tensor, text: Tensor, recompute: bool) -> Tensor:
        texts.extend(text)
        alpha, sigma = network.schedule.at(times, noisy)
        return (alpha * noisy - clean) / sigma

    network.predict = exact
    losses = network.learn(clip_of(1, 2, 2, 40), truth=clip_of(1, 8, 8, 40))
    assert losses.keys() == {"velocity"} and losses["velocity"] < 1e-8
    with_prompt, without = (
        sum(torch.allclose(each, one, atol=1e-5) for each in texts)
        for one in slow_embed(parts, "cat", "")
    )
    assert with_prompt + without == 40 and 10 < without < 30


def test_the_ablations_of_the_frequency_loss() -> None:
    found, truth = torch.randn(2, 1, 1, 3, 8, 8).unbind()
    noisy, clean = torch.ones(1), torch.zeros(1)
    low, high = (dynamic_frequency(found, truth, time, "paper") for time in (noisy, clean))
    assert [dynamic_frequency(found, truth, time, "inverse") for time in (noisy, clean)] == [
        high,
        low,
    ]
    assert torch.allclose(dynamic_frequency(found, truth, noisy, "unseparated"), low + high)
