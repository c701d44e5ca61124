"""STAR's prompt in `vsr restore` and in the stages, and what they say before a network with frozen
parts starts.
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from PIL import Image
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.flop_counter import FlopCounterMode

import models
from models.common.frozen import Frozen, Source
from models.common.repeats import alike
from models.diffusion.star import star_release
from pipelines import params
from pipelines.graph.kinds import guidance
from pipelines.graph.study import Study
from pipelines.restoring import forecast
from pipelines.restoring.cost import cost
from pipelines.restoring.meta_counters import work
from pipelines.restoring.pair_worker import Restore
from pipelines.training import experiment
from stages import restore
from tests.support import choices
from tests.support.front_door import Vsr, error
from tests.support.moving import black_store, picture
from tests.support.networks.tiny_pipelines import SDATC_OPTIONS, save_stable_diffusion
from tests.support.networks.tiny_star import OPTIONS, PARTS, lively, save_parts

pytest.importorskip("transformers")
pytestmark = pytest.mark.usefixtures("one_thread")


@pytest.fixture(scope="module")
def parts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("parts")
    save_parts(folder)
    return folder


@pytest.fixture
def released(parts: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder with two LR frames in `in`, and a tiny `light_deg.pt` that has the published parts,
    but for their sizes. Nothing can be downloaded, and `parts` is searched.
    """
    monkeypatch.setenv("VSR_OFFLINE", "1")
    monkeypatch.setenv("VSR_WEIGHTS", str(tmp_path / "parts"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    for part in PARTS:
        shutil.copytree(
            parts / part, tmp_path / "parts" / star_release.SOURCES[part].location.partition("@")[0]
        )
        monkeypatch.setitem(
            star_release.CONFIGS, part, Frozen(part, Source(str(parts / part))).config
        )
        Frozen(part, star_release.SOURCES[part]).release()
    read = star_release.options_of
    quick = {option: OPTIONS[option] for option in ("canvas", "steps")}
    monkeypatch.setattr(
        star_release, "options_of", lambda state: (found := read(state)) and found | quick
    )
    torch.save({"state_dict": lively().state_dict()}, tmp_path / "light_deg.pt")
    (tmp_path / "in").mkdir()
    for index in range(2):
        Image.fromarray(picture(index, 0, 4, 6)).save(tmp_path / "in" / f"{index}.png")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def frames_in(folder: Path) -> np.ndarray:
    return np.stack([np.asarray(Image.open(file)) for file in sorted(folder.glob("*.png"))]).astype(
        int
    )


@pytest.mark.slow
def test_a_released_file_restores_with_and_without_a_prompt(
    vsr: Vsr, released: Path, parts: Path
) -> None:
    done = vsr("restore", "in", "plain", "--weights", "light_deg.pt")
    assert done.code == 0, done
    assert "star downloads nothing" in done.err and re.search(
        r"star needs [\d.]+ [kM]B for weights and [\d.]+ [kM]B for frames", done.err
    )
    assert re.search(
        r"or more for 2 frames: .* GMAC are counted, and a trial convolution on cpu", done.err
    )
    assert (
        vsr("restore", "in", "told", "--weights", "light_deg.pt", "--prompt", "${a} {0} 100%").code
        == 0
    )
    clip = torch.from_numpy(frames_in(released / "in")).permute(0, 3, 1, 2)[None] / 255
    network = lively(parts)
    for name, network.prompt in ("plain", ""), ("told", "${a} {0} 100%"):
        with torch.no_grad():
            assert (
                np.abs(
                    255 * network(clip)[0].permute(0, 2, 3, 1).numpy() - frames_in(released / name)
                ).max()
                < 0.6
            )
    assert np.abs(frames_in(released / "plain") - frames_in(released / "told")).max() > 1


@pytest.mark.slow
def test_missing_parts_are_named_before_any_work(vsr: Vsr, released: Path) -> None:
    shutil.rmtree(released / "parts" / "sd2-community")
    done = vsr("restore", "in", "out", "--weights", "light_deg.pt")
    assert done.code == 1 and not (released / "out").exists()
    assert re.search(
        r"star downloads about [\d.]+ kB from huggingface.co: sd2-community/\S+/text_encoder@\w+ \(licence",
        done.err,
    )
    assert "is not on this machine" in done.err and "set VSR_WEIGHTS" in done.err


def test_a_network_without_text_refuses_a_prompt(vsr: Vsr, released: Path) -> None:
    assert "bicubic takes no text: omit --prompt" in error(
        vsr("restore", "in", "out", "--method", "bicubic", "--prompt", "a")
    )
    assert "not UTF-8" in error(
        vsr("restore", "in", "out", "--weights", "light_deg.pt", "--prompt", "\udcff")
    )
    done = vsr("restore", "in", "out", "--method", "bicubic")
    assert done.code == 0 and "needs" not in done.err


# ---------------------------------------------------------------- stages


def test_only_star_on_its_corpus_depends_on_the_prompt() -> None:
    corpora = {
        name: params.TestSet(kind="vid4", source=name, prompt=text)
        for name, text in (("city", "a city"), ("any", None))
    }
    baselines = {
        name: params.Baseline(method=name, profile="published", prior="none")
        for name in ("star", "bicubic")
    }
    loaded = choices.systems().model_copy(
        update={"corpora": corpora, "baselines": baselines, "experiments": {}}
    )
    found = {
        (method, corpus): (
            guidance.values(Study(loaded), method, corpus, "bi_x4")["prompt"],
            loaded.prompt_for(method, corpus),
        )
        for method in baselines
        for corpus in corpora
    }
    assert found.pop(("star", "city")) == ("corpora.city.prompt", "a city")
    assert list(found.values()) == [(None, "")] * 3


@pytest.mark.slow
def test_the_stages_pass_the_prompt_on_and_say_what_they_need(
    parts: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    checkpoint = tmp_path / "trained" / "mine" / "model.safetensors"
    models.save(lively(parts), checkpoint)
    lr, passes = black_store(tmp_path / "lr", 4, 4), params.Passes(window=4, overlap=1)
    assert Restore(checkpoint, lr.path, passes, prompt="a wall")._network.prompt == "a wall"
    assert (
        experiment._with_prompt(lambda: SimpleNamespace(network=lively()), "a wall").network.prompt
        == "a wall"
    )
    monkeypatch.delenv("RAY_ADDRESS", raising=False)
    monkeypatch.setenv("VSR_GPUS", "0")
    restore._announce("mine", checkpoint, passes, lr, ["clip"])
    said = capsys.readouterr().out
    assert (
        said.startswith("mine, if one worker restores all clips:\n  star downloads nothing")
        and "for 2 frames" in said
    )


# ---------------------------------------------------------------- counting


class Toy(models.Network):
    """Five rounds of a convolution and of attention."""

    def __init__(self) -> None:
        super().__init__()
        self.conv = nn.Conv2d(3, 8, 1, device="meta")

    def forward(self, clip: Tensor) -> Tensor:
        for _ in alike(range(5)):
            tokens = self.conv(clip[0]).view(len(clip[0]), 1, -1, 8)
            attended = F.scaled_dot_product_attention(tokens, tokens, tokens)
        return attended


def test_operations_and_memory_of_a_known_network() -> None:
    assert work(Toy(), 2, 10, 10) == (5 * (200 * 3 * 8 + 2 * 2 * 100 * 100 * 8), 2 * 200 * 8 * 4)


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", ["star", "sdatc"])
def test_counting_one_round_of_each_loop_gives_the_operations_of_all(
    parts: Path, name: str
) -> None:
    with torch.device("meta"):
        network = models.create(name, **(OPTIONS if name == "star" else SDATC_OPTIONS)).eval()
    priors = {key: torch.empty(1, 3, 4, 8, 8, device="meta") for key in network.priors}
    for part, handle in network.frozen.items():
        handle.source = Source(str(parts / part))
    with torch.no_grad(), FlopCounterMode(display=False) as counter:
        network(torch.empty(1, 3, 3, 8, 8, device="meta"), **priors)
    assert 2 * work(network, 3, 8, 8).operations == counter.get_total_flops()
    assert 3 * 2e9 * cost(network, 8, 8, frames=3)["gmacs"] == pytest.approx(
        counter.get_total_flops()
    )


def test_passes_chunks_and_tiles_are_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    """Twelve frames in passes of 8 are two passes, each three chunks of 4 frames."""
    monkeypatch.setattr(
        forecast,
        "work",
        lambda network, *shape: SimpleNamespace(operations=np.prod(shape), memory=0),
    )
    network: Any = SimpleNamespace(chunk=4, period=2, scale=4, min_frames=1)
    assert forecast._totals(network, forecast.Job([(12, (8, 16))], 8, 1)) == (
        24 * 8 * 16,
        4 * 3 * 32 * 64 * 4,
    )
    assert (
        forecast._totals(
            network, forecast.Job([(3, (8, 16))] * 2, None, 0, tile=8, tile_overlap=0)
        )[0]
        == 2 * 3 * 8 * 16
    )


@pytest.mark.slow
def test_sdatc_says_what_it_needs_and_what_does_not_fit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    save_stable_diffusion(tmp_path)
    network = models.create("sdatc", **SDATC_OPTIONS)
    network.attach(
        {
            part: Frozen(part, Source(str(tmp_path / part)))
            for part in ("unet", "vae", "text_encoder", "tokenizer")
        }
    )
    monkeypatch.setattr(forecast, "free_memory", lambda: 0)
    downloads, memory, time = forecast.of_network(
        network, forecast.Job([(7, (8, 8))], 30, 5), "cpu"
    )
    assert downloads == "sdatc downloads nothing: its unet and vae can be read from disk."
    assert "expect tiles or a failure" in memory and "for 7 frames" in time
