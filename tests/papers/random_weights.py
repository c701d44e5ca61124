"""Random files with the layouts of published weights."""

import io

import numpy as np
import torch
import torchvision

import models
from pipelines.weights import registry
from tests.references.plain_edvr import edvr_in_mmagic
from tests.support.checkpoint_files import in_mmagic
from tests.support.networks import tiny_sam


def files_of(name, scratch):
    """The bytes of each file of the published weights `name`; `scratch` is a folder to write in."""
    torch.manual_seed(sum(name.encode()))
    published, content = registry.find(name), io.BytesIO()
    if published.folder:
        _confident_sam().save_pretrained(scratch / name)
        return {file: (scratch / name / file).read_bytes() for file in published.files}
    if name == "niqe":
        np.savez(
            content,
            mu_pris_param=np.ones((1, 36)),
            cov_pris_param=np.eye(36),
            gaussian_window=np.ones((7, 7)) / 49,
        )
    else:
        torch.save(_checkpoint(published) if published.network else _backbone(name), content)
    return dict.fromkeys(published.files, content.getvalue())


@torch.no_grad()
def _confident_sam():
    """A tiny SAM whose masks pass the published thresholds. A training without masks is refused."""
    network = tiny_sam.restless(tiny_sam.sam_network(), 1000)
    quality = network.mask_decoder.iou_prediction_head.proj_out
    quality.weight.zero_()
    quality.bias.fill_(1)
    return network


def _backbone(name):
    if name == "inception_v3_fid":
        network = torchvision.models.inception_v3(
            num_classes=1008, aux_logits=False, init_weights=False
        )
        return network.state_dict()
    state = torchvision.models.get_model(name).state_dict()
    # Classifiers have hundreds of megabytes and are never read; one repeated zero keeps their shapes.
    return {
        key: torch.zeros(()).expand_as(value) if key.startswith("classifier.") else value
        for key, value in state.items()
    }


def _checkpoint(published):
    name = published.network
    state = dict(models.create(name, **published.options).state_dict())
    if "openmmlab" not in published.url:
        return {"params_ema" if name == "realesrgan" else "params": state}
    state = {_in_mmagic(name, key): value for key, value in state.items()}
    if name == "spynet":
        return state
    wrapped = {f"generator.{key}": value for key, value in state.items()}
    return {"meta": {}, "state_dict": wrapped | {"step_counter": torch.zeros(1)}}


def _in_mmagic(network, key):
    if network.startswith("edvr"):
        return edvr_in_mmagic(key)
    if key.startswith("edvr."):
        return "edvr." + edvr_in_mmagic(key.removeprefix("edvr."))
    inner = network == "realbasicvsr" and not key.startswith("image_cleaning.")
    return "basicvsr." * inner + in_mmagic(key)
