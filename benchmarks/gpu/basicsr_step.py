"""Times the steps of BasicSR's networks as its `SRModel` takes them, in a process of `turns.measure`.

    python -m benchmarks.gpu.basicsr_step FOLDER METHOD plain|tuned

`tuned` adds bfloat16 and channels last, which BasicSR lacks. Its batch is ready in pinned memory,
so reading and cropping cost it nothing. It keeps no moving average for BasicVSR, as our recipe.
"""

from __future__ import annotations

import copy
import importlib
import sys
from itertools import count
from pathlib import Path

import torch
from torch import nn

from benchmarks.engines import official
from benchmarks.gpu import turns

_NETWORKS = {
    "basicvsr": ("basicvsr_arch", "BasicVSR", {"num_feat": 64, "num_block": 30}),
    "edvr": ("edvr_arch", "EDVR", {"num_feat": 128, "num_reconstruct_block": 40}),
}
_BATCH, _CROP = 8, 64


def network(folder: Path, method: str) -> nn.Module:
    """BasicSR's network of a method at the published size, from its source in `folder`."""
    official.make_importable(folder)
    module, name, options = _NETWORKS[method]
    return getattr(importlib.import_module(f"basicsr.archs.{module}"), name)(**options)


def main(folder: str, method: str, form: str) -> None:
    """Train until enough steps are timed, and end the process."""
    torch.backends.cudnn.benchmark = True
    trained = network(Path(folder), method).cuda()
    if form == "tuned":
        trained.to(memory_format=torch.channels_last)  # type: ignore[call-overload]
    average = copy.deepcopy(trained) if method == "edvr" else None
    adam = torch.optim.Adam(trained.parameters(), 2e-4, (0.9, 0.99))
    frames, restored_frames = (5, ()) if method == "edvr" else (15, (15,))
    lr = torch.rand(_BATCH, frames, 3, _CROP, _CROP).pin_memory()
    hr = torch.rand(_BATCH, *restored_frames, 3, 4 * _CROP, 4 * _CROP).pin_memory()
    clock = turns.StepClock(3)
    for step in count():
        if seconds := clock(step):
            turns.finish(seconds=seconds)
        clip, truth = lr.cuda(), hr.cuda()
        adam.zero_grad()
        with torch.autocast("cuda", torch.bfloat16, enabled=form == "tuned"):
            restored = trained(clip)
        loss = ((restored - truth) ** 2 + 1e-12).sqrt().mean()
        loss.backward()
        adam.step()
        loss.item()
        if average is not None:
            for mean, weight in zip(average.parameters(), trained.parameters(), strict=True):
                mean.data.mul_(0.999).add_(weight.data, alpha=0.001)


if __name__ == "__main__":
    main(*sys.argv[1:])
