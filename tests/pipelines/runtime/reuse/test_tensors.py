"""A file of weights counts by its tensors, and not by how its options were written."""

import json

import numpy as np
from safetensors.numpy import save_file

from models.checkpoints import METADATA
from pipelines.runtime.reuse.tensors import digest_of


def test_all_but_the_options_count(tmp_path):
    def digest(value=0.0, **described):
        metadata = {METADATA: json.dumps({"network": "mine", "options": {}} | described)}
        save_file({"weight": np.full(3, value)}, tmp_path / "file", metadata)
        return digest_of(tmp_path / "file")

    assert digest() == digest(options={"channels": 16})
    assert len({digest(), digest(1.0), digest(network="other"), digest(frozen={"vae": {}})}) == 4
