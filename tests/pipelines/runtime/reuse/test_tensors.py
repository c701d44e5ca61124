"""A file of weights counts by its tensors, and not by how its options were written."""

import inspect

import torch

import models
from pipelines.runtime.reuse.tensors import digest_of


def test_only_the_tensors_and_the_network_count(tmp_path):
    def saved(name, seed, **options):
        torch.manual_seed(seed)
        models.save(network := models.create("safmn", **options), tmp_path / name)
        return network, tmp_path / name

    network, plain = saved("plain", 0)
    default = next(iter(inspect.signature(type(network)).parameters.values()))
    _, written_out = saved("written_out", 0, **{default.name: default.default})
    _, other = saved("other", 1)
    assert plain.read_bytes() != written_out.read_bytes()
    assert digest_of(plain) == digest_of(written_out) != digest_of(other)
