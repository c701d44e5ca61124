"""Networks at ×2 on real clips that ffmpeg halved and compressed: PSNR, VMAF, LPIPS and time.

Values are means over the clips. PSNR is on luma, as the gain over Lanczos. LPIPS (SqueezeNet) is
that of the middle frame. Time is processor time on one thread, per LR frame of 640x360 pixels.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

import numpy as np
import torch

from benchmarks.quality.diagnose import head, row
from benchmarks.support import footage
from benchmarks.support.options import frame_size
from pipelines import api
from pipelines.clips.levels import to_frame, to_tensor

Method = Callable[[np.ndarray], np.ndarray]
TABLES = {"PSNR over Lanczos, dB": "+.2f", "VMAF": ".1f", "LPIPS": ".3f", "ms per frame": ".0f"}


def peer(file: Path) -> Method:
    """Run an ONNX network that takes float32 RGB (1, 3, h, w) in [0, 1], frame by frame."""
    import onnxruntime

    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(file, options, providers=["CPUExecutionProvider"])

    def restore(frame: np.ndarray) -> np.ndarray:
        outputs = session.run(None, {session.get_inputs()[0].name: to_tensor([frame]).numpy()})
        return to_frame(torch.from_numpy(outputs[0][0]))

    return lambda clip: np.stack([restore(frame) for frame in clip])


def measure(method: Method, lr: np.ndarray, truth: np.ndarray) -> list[float]:
    """The PSNR, VMAF, LPIPS and milliseconds of a method on a clip."""
    began = time.process_time()
    restored = method(lr)
    seconds = (time.process_time() - began) * 640 * 360 / lr[..., 0].size
    middle = [len(lr) // 2]
    scores = api.score(restored, truth, ["psnr", "vmaf"])
    scores |= api.score(restored[middle], truth[middle], ["lpips_squeeze"])
    return [scores["psnr"], scores["vmaf"], scores["lpips_squeeze"], 1000 * seconds]


def main(clips: Iterable[np.ndarray], weights: list[str], peers: Path | None) -> None:
    """Print each of `TABLES`, with a row per method and a column per coding."""
    torch.set_num_threads(1)
    methods: dict[str, Method] = {
        "Lanczos": lambda lr: footage.resized(lr, (2 * lr.shape[1], 2 * lr.shape[2]))
    }
    for name in weights:
        model = api.load(name, device="cpu")
        methods[name] = partial(api.restore, model, options=api.Options(scale=2))
        methods[name](np.zeros((max(2, model.network.min_frames), 32, 32, 3), np.uint8))  # warm-up
    if peers:
        methods |= {
            file.stem: peer(file) for file in sorted(peers.iterdir()) if file.suffix == ".onnx"
        }
    values: dict[tuple[str, str], list[list[float]]] = defaultdict(list)
    with tempfile.TemporaryDirectory() as folder:
        for truth in clips:
            for coding in footage.CODINGS:
                lr = api.read(footage.halved(truth, coding, Path(folder, "lr.mkv")))
                scores = {name: measure(method, lr, truth) for name, method in methods.items()}
                for name, (psnr, *others) in scores.items():
                    values[name, coding].append([psnr - scores["Lanczos"][0], *others])
    for index, (title, style) in enumerate(TABLES.items()):
        head(title, *footage.CODINGS)
        for name in methods:
            means = (np.mean(values[name, coding], axis=0)[index] for coding in footage.CODINGS)
            row(name, *(format(mean, style) for mean in means))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("footage", type=Path, nargs="+", help="HR clips, or folders of them")
    parser.add_argument("--weights", nargs="+", default=[])
    parser.add_argument("--peers", type=Path, help="a folder of ONNX networks for ×2")
    parser.add_argument("--frames", type=int, default=6, help="of each clip")
    parser.add_argument("--crop", type=frame_size, default=(720, 1280), metavar="HxW")
    given = parser.parse_args()
    main(footage.clips(given.footage, given.frames, given.crop), given.weights, given.peers)
