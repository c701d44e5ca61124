"""A miniature repository in the manner of a BasicSR fork, with option files for it."""

from __future__ import annotations

from pathlib import Path

import yaml

FILES = {
    "basicsr/__init__.py": "import a_package_that_is_missing\n",
    **{f"basicsr/{name}/__init__.py": "" for name in ("archs", "losses", "models", "utils")},
    "basicsr/utils/registry.py": """
class Registry:
    def register(self, definition=None, suffix=None):
        return definition or (lambda definition: definition)

ARCH_REGISTRY = LOSS_REGISTRY = MODEL_REGISTRY = Registry()
""",
    "basicsr/archs/tiny_arch.py": """
from torch import nn
from torch.nn import functional as F
from basicsr.utils.registry import ARCH_REGISTRY

@ARCH_REGISTRY.register()
class Tiny(nn.Module):
    def __init__(self, width, spynet_path=None):
        super().__init__()
        self.spynet = nn.Conv2d(3, width, 1)
        self.head = nn.Conv2d(width, 12, 1)

    def forward(self, clip):
        frames = F.pixel_shuffle(self.head(self.spynet(clip.flatten(0, 1))), 2)
        return frames.unflatten(0, clip.shape[:2])

@ARCH_REGISTRY.register(suffix="basicsr")
class Judge(nn.Conv2d):
    pass
""",
    "basicsr/losses/cubic_loss.py": """
from torch import nn
from basicsr.utils.registry import LOSS_REGISTRY

class Cubic(nn.Module):
    def __init__(self, loss_weight, reduction="mean"):
        super().__init__()
        self.factor, self.reduction = loss_weight, reduction

    def forward(self, restored, truth):
        return self.factor * getattr((restored - truth).abs() ** 3, self.reduction)()

LOSS_REGISTRY.register(Cubic)
""",
    "basicsr/models/lr_scheduler.py": """
from torch.optim.lr_scheduler import MultiStepLR

class MultiStepRestartLR(MultiStepLR):
    pass
""",
    "basicsr/models/twice_model.py": """
raise SystemExit("the code of a model class must never run")

@MODEL_REGISTRY.register()
class TwiceModel(VideoRecurrentModel):
    def optimize_parameters(self, step):
        pass
""",
}

TRAINING = """\
name: Tiny on REDS
model_type: VideoRecurrentModel
scale: 2
num_gpu: 2  # a comment
manual_seed: 7
datasets:
  train:
    name: REDS
    type: REDSRecurrentDataset
    dataroot_gt: datasets/REDS/sharp
    dataroot_lq: datasets/REDS/small/X2
    meta_info_file: clips.txt
    val_partition: REDS4
    io_backend: {type: disk}
    num_frame: 3
    gt_size: 16
    use_hflip: true
    use_rot: true
    batch_size_per_gpu: 3
    num_worker_per_gpu: 6
  val:
    name: Held out
    type: VideoRecurrentTestDataset
    dataroot_gt: datasets/Val/GT
    dataroot_lq: datasets/Val/LQ
network_g:
  type: Tiny
  width: 4
path:
  pretrain_network_g: ~
train:
  ema_decay: 0.9
  optim_g: {type: Adam, lr: !!float 1e-2, betas: [0.9, 0.99]}
  scheduler: {type: MultiStepLR, milestones: [3], gamma: 0.5}
  total_iter: 5
  fix_flow: 3
  flow_lr_mul: 0.25
  pixel_opt: {type: Cubic, loss_weight: 2.0}
val:
  val_freq: !!float 5e3
  metrics:
    psnr: {type: calculate_psnr, crop_border: 2, test_y_channel: true}
logger:
  print_freq: 100
"""

REMOVED = object()
"""The value of a key that `options` removes."""


def write_fork(root: Path) -> Path:
    for name, text in {**FILES, "options/train_Tiny.yml": TRAINING}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root


def options(fork: Path, changes: dict[str, object], name: str = "train_Tiny.yml") -> Path:
    """Write `TRAINING` into the fork with other values at some dotted keys, and return the file."""
    values = yaml.safe_load(TRAINING)
    for dotted, value in changes.items():
        *above, key = dotted.split(".")
        section = values
        for part in above:
            section = section[part]
        section[key] = value
        if value is REMOVED:
            del section[key]
    file = fork / "options" / name
    file.write_text(yaml.safe_dump(values, sort_keys=False))
    return file
