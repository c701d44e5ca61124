"""Exported networks, run in onnxruntime and OpenVINO and compared with PyTorch."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor

import models
from models.backbones.framewise import FramewiseNetwork
from models.backbones.online import OnlineNetwork
from models.common.base import nearest
from models.common.pooling import adaptive_max_pool
from models.common.resize import imresize_to
from pipelines import api
from pipelines.support.errors import VSRError
from pipelines.tools.exporting import calls, engines
from pipelines.tools.exporting import export as exporting
from pipelines.tools.exporting.export import export, first_file
from tests.support.front_door import Vsr, error
from tests.support.networks.chunked import Summing
from tests.support.networks.lively import liven
from tests.support.networks.tiny_networks import small

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other

PACKAGES = ("onnx", "onnxscript", "onnxruntime")
SMALL: dict[str, dict[str, Any]] = {
    "edvr_m": {
        "channels": 8,
        "extraction_blocks": 1,
        "reconstruction_blocks": 1,
        "groups": 2,
        "upsample_channels": 8,
    },
    "dap_64": {"channels": 8, "encoder_channels": 4, "levels": 2, "samples": 2, "blocks": 1},
    "safmn": {"channels": 8, "blocks": 1},
    "smfanet": {"channels": 8, "blocks": 1},
    "realesr_animevideo": {"channels": 4, "layers": 1},
}


def made(name: str) -> models.Network:
    torch.manual_seed(0)
    network = models.create(name, **SMALL[name])
    liven(network)
    return network.eval()


def sessions(*files: Path) -> list[Any]:
    onnxruntime = engines.import_onnxruntime()
    return [
        onnxruntime.InferenceSession(file, providers=["CPUExecutionProvider"]) for file in files
    ]


def there() -> None:
    """Skip without the packages. They are not imported here, which would start their telemetry."""
    if not all(map(exporting.importlib.util.find_spec, PACKAGES)):
        pytest.skip("needs the extra `onnx`")


def both_engines() -> None:
    there()
    if engines.OPENVINO not in engines.installed():
        pytest.skip("needs OpenVINO")


class Function(FramewiseNetwork):
    """A network that is a function of the frames."""

    name = "function"

    def __init__(self, function: Callable[[Tensor], Tensor]) -> None:
        super().__init__()
        self.function, self.options = function, {}

    def restore(self, frames: Tensor) -> Tensor:
        return self.function(frames)


@pytest.mark.slow
def test_bicubic_at_any_scale(vsr: Vsr, tmp_path: Path) -> None:
    there()
    told = vsr("export-network", "bicubic", tmp_path / "b.onnx", "--lr", "20x14", "--scale", 2.5)
    assert (
        told.code == 0
        and "random:" in told.out
        and "embedded corpus:" in told.out
        and "onnxruntime" in told.out
    )
    (session,) = sessions(tmp_path / "b.onnx")
    assert json.loads(session.get_modelmeta().custom_metadata_map["vsr"])["size"] == [50, 35]
    clip = torch.rand(1, 1, 3, 20, 14)
    (found,) = session.run(None, {"clip": clip.numpy()})
    np.testing.assert_allclose(found, models.create("bicubic")(clip, size=(50, 35)), atol=1e-5)


@pytest.mark.long
def test_deformable_convolution(tmp_path: Path) -> None:
    """EDVR's window of five frames, with ONNX's own operator."""
    there()
    network = made("edvr_m")
    random, rendered = export(network, tmp_path / "e.onnx", (12, 16), 1)
    assert max(random.difference, rendered.difference) < 1e-4
    (session,) = sessions(tmp_path / "e.onnx")
    assert b"DeformConv" in (tmp_path / "e.onnx").read_bytes()
    clip = torch.rand(1, 5, 3, 12, 16)
    with torch.no_grad():
        np.testing.assert_allclose(
            session.run(None, {"clip": clip.numpy()})[0], network(clip), atol=1e-4
        )


@pytest.mark.slow
def test_the_state_of_a_chunked_network(tmp_path: Path) -> None:
    there()
    export(Summing(), tmp_path / "s.onnx", (4, 8), 1)
    chunk, first = sessions(tmp_path / "s.onnx", first_file(tmp_path / "s.onnx"))
    clip = torch.rand(1, 7, 3, 4, 8)
    early, state = first.run(None, {"clip": clip[:, :4].numpy()})
    late, _ = chunk.run(None, {"clip": clip[:, 3:].numpy(), "state_0": state})
    np.testing.assert_allclose(np.concatenate([early, late], 1), Summing()(clip)[:, :6], atol=1e-6)


@pytest.mark.long
def test_lite_with_its_flow_is_exported(tmp_path: Path) -> None:
    """`export` writes a file only if its frames are those of the network."""
    there()
    # With random weights, the state diverges within three chunks, and so do rounding errors.
    export(api.load("lite_video_v2").network, tmp_path / "l.onnx", (32, 48), 1)
    (session,) = sessions(tmp_path / "l.onnx")
    assert session.get_outputs()[0].shape == [1, 8, 3, 128, 192]


@pytest.mark.long
def test_the_fast_network_is_exported_with_its_memory(tmp_path: Path) -> None:
    there()
    export(small("lite_fast_v2").float(), tmp_path / "f.onnx", (32, 48), 1)
    (session,) = sessions(tmp_path / "f.onnx")
    assert [node.name for node in session.get_inputs()] == ["frame", "state_0", "state_1"]


@pytest.mark.slow
def test_the_state_of_an_online_network(tmp_path: Path) -> None:
    """Frame by frame, the result equals that of the network on the clip."""
    there()
    network = made("dap_64")
    assert isinstance(network, OnlineNetwork)
    export(network, tmp_path / "d.onnx", (12, 16), 1)
    step, first = sessions(tmp_path / "d.onnx", first_file(tmp_path / "d.onnx"))
    clip = torch.rand(1, 3, 3, 12, 16)
    found, state = [], []
    for t in range(3):
        session = step if t else first
        assert [node.name for node in session.get_inputs()] == [
            "frame",
            *(f"state_{i}" for i in range(len(state))),
        ]
        restored, *state = session.run(
            None,
            {"frame": clip[:, t].numpy(), **{f"state_{i}": part for i, part in enumerate(state)}},
        )
        found.append(restored)
    with torch.no_grad():
        np.testing.assert_allclose(np.stack(found, axis=1), network(clip), atol=1e-4)


@pytest.mark.slow
def test_adaptive_pooling_at_any_size(tmp_path: Path) -> None:
    """SAFMN at sizes that its pooling areas do not divide."""
    there()
    random, _ = export(made("safmn"), tmp_path / "s.onnx", (19, 23), 1)
    assert random.difference < 1e-4


@pytest.mark.slow
def test_a_free_size(vsr: Vsr, tmp_path: Path) -> None:
    both_engines()
    models.save(made("realesr_animevideo"), tmp_path / "r.safetensors")
    told = vsr(
        "export-network",
        tmp_path / "r.safetensors",
        tmp_path / "r.onnx",
        "--lr",
        "12x17",
        "--free-size",
    )
    checked = {(line.split()[0], line.split()[-1]) for line in told.out.splitlines()[1:]}
    assert checked == {
        (size, engine) for size in ("12x17,", "67x46,") for engine in ("onnxruntime", "OpenVINO")
    }
    (session,) = sessions(tmp_path / "r.onnx")
    assert session.get_inputs()[0].shape == [1, 3, "height", "width"]
    assert json.loads(session.get_modelmeta().custom_metadata_map["vsr"])["lr"] is None


@pytest.mark.long
def test_pooling_and_resizing_at_many_sizes(tmp_path: Path) -> None:
    """Among them are those at which the nearest neighbour depends on the last bit of a quotient."""
    both_engines()

    def resized(x: Tensor) -> Tensor:
        height, width = x.shape[-2:]
        pooled = adaptive_max_pool(x, (max(1, height // 8), max(1, width // 2)))
        return imresize_to(nearest(pooled, (height, width)), (2 * height, 2 * width))

    network = Function(resized)
    exporting.write(
        network, calls.call(network, 1, (9, 12), None), tmp_path / "f.onnx", (9, 12), free_size=True
    )
    for start in engines.ENGINES.values():
        session = start(tmp_path / "f.onnx", 1)
        for side in range(2, 200):
            x = torch.rand(1, 3, side, 201 - side)
            assert np.abs(session({"frame": x.numpy()})[0] - resized(x).numpy()).max() < 1e-4, (
                x.shape
            )


@pytest.mark.long
@pytest.mark.parametrize("name", ["safmn", "smfanet", "dap_64"])
def test_a_free_size_of_each_kind_of_network(name: str, tmp_path: Path) -> None:
    both_engines()
    found = export(made(name), tmp_path / "n.onnx", (20, 28), 1, free_size=True)
    assert (
        len({(one.engine, one.lr) for one in found}) == 4
        and max(one.difference for one in found) < 1e-4
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("network", "reason"),
    [
        (
            models.create("bicubic"),
            "takes clips, and only single-frame and online networks can have a free size",
        ),
        (
            Function(lambda x: x / int(x.shape[2])),
            "cannot have a free size, because its code makes a constant of the height",
        ),
        (
            Function(lambda x: x + 1 if x.shape[2] < 20 else x - 1),
            "cannot have a free size, because .* for 67x45 differs",
        ),
    ],
)
def test_networks_without_a_free_size(network: models.Network, reason: str, tmp_path: Path) -> None:
    there()
    with pytest.raises(VSRError, match=f"{reason}.*: leave out --free-size"):
        export(network, tmp_path / "n.onnx", (8, 8), 1, free_size=True)
    assert not list(tmp_path.iterdir())


def test_the_engines_start_without_telemetry() -> None:
    both_engines()
    # Should the converter be imported after all, it finds no package to send with.
    program = """if True:
        import os, sys
        sys.modules["openvino_telemetry"] = None
        os.environ.pop("ORT_DISABLE_TELEMETRY", None)
        from pipelines.tools.exporting import engines
        engines.import_openvino().Core()
        print([name for name in sys.modules if name.startswith(engines.CONVERTER)], os.environ["ORT_DISABLE_TELEMETRY"])
    """
    assert subprocess.check_output([sys.executable, "-c", program], text=True).strip() == "[] 1"


def test_a_network_that_searches_flow_is_refused(tmp_path: Path) -> None:
    there()
    network = models.create("basicvsr", channels=4, blocks=1, upsample_channels=4, flow="dis")
    with pytest.raises(
        VSRError, match="^basicvsr searches flow with OpenCV.*`flow: own` or `flow: given`"
    ):
        exporting.export(network, tmp_path / "out.onnx", (16, 20), 3)


@pytest.mark.slow
def test_a_file_that_differs_is_not_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    there()
    monkeypatch.setattr(exporting, "TOLERANCE", -1)
    with pytest.raises(
        VSRError, match="output of bicubic in onnxruntime differs from PyTorch.*no file was written"
    ):
        export(models.create("bicubic"), tmp_path / "b.onnx", (8, 8), 1)
    assert not list(tmp_path.iterdir())


def test_export_errors(vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "ends in .onnx" in error(vsr("export-network", "bicubic", tmp_path / "b.pt"))
    (tmp_path / "there.onnx").touch()
    assert "already exists" in error(vsr("export-network", "bicubic", tmp_path / "there.onnx"))
    assert "needs trained parameters" in error(
        vsr("export-network", "basicvsr", tmp_path / "b.onnx")
    )
    assert "unknown weights" in error(vsr("export-network", "basicvrs", tmp_path / "b.onnx"))
    monkeypatch.setattr(exporting.importlib.util, "find_spec", lambda name: None)
    with pytest.raises(
        VSRError,
        match=r"needs onnx and onnxscript and onnxruntime: run `pip install onnx onnxruntime onnxscript`",
    ):
        export(models.create("bicubic"), tmp_path / "b.onnx", (8, 8), 1)


@pytest.mark.slow
def test_a_network_that_merges_its_convolutions_in_every_call(tmp_path: Path) -> None:
    there()
    span = pytest.importorskip("spandrel.architectures.SPAN").SPAN
    torch.manual_seed(0)
    state = span(num_in_ch=3, num_out_ch=3, feature_channels=8, upscale=2).state_dict()
    torch.save({"params": state}, tmp_path / "span.pth")
    assert export(models.load(tmp_path / "span.pth"), tmp_path / "span.onnx", (16, 24), 1)
