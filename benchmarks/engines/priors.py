"""RAFT as the stage `flows` runs it, compared with torchvision's called pair by pair, on one
thread.
"""

from __future__ import annotations

import time

import numpy as np
import torch
from torchvision.models import optical_flow

from benchmarks.support.timing import best
from pipelines import params, weights
from pipelines.clips import synthetic
from pipelines.priors.flows import Flows
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import keep_freed_memory

SIZE, FRAMES = (184, 320), 5
"""Of the clip. torchvision takes only multiples of 8."""


def main() -> dict[str, float]:
    """Print the seconds per pair of frames, in both directions, and return ours relative to
    torchvision's.
    """
    try:
        path = weights.resolve("raft_small")
    except VSRError as error:
        print(f"  skipped: {error}")
        return {}
    threads = torch.get_num_threads()
    torch.set_num_threads(1)
    keep_freed_memory()
    height, width = SIZE
    corpus = params.Parallax(
        kind="parallax",
        source="data/code/parallax.json",
        seed=0,
        height=height,
        width=width,
        frames=FRAMES,
        clips={"test": 1},
    )
    frames = [frame["rgb"] for frame in synthetic.render(corpus, synthetic.clips(corpus)[0][0])]
    worker = Flows(
        params.Raft(backend="raft", weights="raft_small", updates=12, enlarge=1, batch=4), "cpu"
    )
    network = optical_flow.raft_small().eval()
    network.load_state_dict(torch.load(path, weights_only=True))
    flows: dict[str, np.ndarray] = {}

    def ours() -> None:
        flows["ours"] = np.stack(
            [frame["flow_forward"] for frame in worker.stream(frames, SIZE)][:-1]
        )

    @torch.inference_mode()
    def theirs() -> None:
        images = [
            torch.from_numpy(frame).permute(2, 0, 1)[None].contiguous() / 127.5 - 1
            for frame in frames
        ]
        pairs = [
            (network(one, other)[-1], network(other, one)[-1])
            for one, other in zip(images, images[1:], strict=False)
        ]
        flows["theirs"] = torch.cat([forward for forward, _ in pairs]).permute(0, 2, 3, 1).numpy()

    seconds = best({"ours": ours, "torchvision": theirs}, rounds=2, clock=time.process_time)
    torch.set_num_threads(threads)
    for name, taken in seconds.items():
        print(f"  {name:<12} {taken / (FRAMES - 1):.2f} s per pair")
    difference = np.abs(flows["ours"] - flows["theirs"]).max()
    print(
        f"  {seconds['torchvision'] / seconds['ours']:.2f} times as fast; the flows differ by at most {difference:.1e} pixels"
    )
    return {"RAFT-small": seconds["ours"] / seconds["torchvision"]}


if __name__ == "__main__":
    main()
