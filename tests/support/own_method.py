"""The study `own_method` at a tiny size, with a random convolution instead of DINOv2."""

CONVOLUTION = {"in_channels": 3, "out_channels": 384, "kernel_size": 4, "stride": 4}


def shrink(tree):
    """Edit the study's params: one seed for each side of the claim, and four training steps."""
    clips = {"train": 2, "validation": 1, "test": 3}
    tree["corpora"]["photos"] |= {"height": 72, "width": 88, "frames": 3, "clips": clips}
    tree["priors"]["dino"] |= {"code": "torch.nn.Conv2d", "options": CONVOLUTION}
    tree["experiments"] = {name: tree["experiments"][name] for name in ("dino_1", "blank_1")}
    tree["claims"]["dino_helps"] |= {"with": "dino_1", "without": "blank_1"}
    tree["baselines"] = {}
    tree["suites"]["own_method"]["methods"].remove("bicubic")
    training = tree["methods"]["dino_vsr"]["small"]["training"]
    training |= {"iterations": 4, "validate_every": 4, "batch": 2, "crop": 8, "clip_length": 3}
    training["schedule"]["options"]["milestones"] = [2]
