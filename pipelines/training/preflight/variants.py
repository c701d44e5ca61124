"""Checks that the shipped weights still fit a row of a comparison that has its own `options`."""

from __future__ import annotations

import torch

from pipelines import networks
from pipelines.params import Params
from pipelines.params.references import place_of
from pipelines.support.errors import VSRError
from pipelines.training.starts.warm_start import fitting_tensors, module_of, modules_from


def check(loaded: Params) -> None:
    """Refuse a row whose `options` change a module that it would copy from weights of its network.

    A module that the options add begins with random weights, and one that they remove is not used.
    The network's record names both. No checkpoint is read.

    Raises:
        VSRError: such a module has other tensors.
    """
    for row in {place.row: place for place in loaded.compared.values()}.values():
        name = row.stages[0]
        experiment = loaded.experiments[name]
        start = loaded.starts.get(experiment.start)
        has_options = loaded.comparisons[row.comparison].listed(row.method).options
        if not has_options or start is None or start.network != experiment.method:
            continue
        options = loaded.methods[start.network][start.profile].arguments if start.profile else None
        with torch.device("meta"):
            variant = networks.create(experiment.method, **loaded.profile_of(name).arguments)
            source = networks.create(start.network, **(options or start.options))
        copied = modules_from(variant, source)
        stored, wanted = source.state_dict(), variant.state_dict()
        fitting = fitting_tensors(stored, wanted)
        for tensor in wanted | stored:
            if tensor not in fitting and module_of(tensor, variant) in copied:
                raise VSRError(
                    f"params.yaml: {place_of(loaded, name)}: its `options` change {tensor}, so the "
                    f"weights {start.weights} do not fit: give it `start: pretrained`, or train it "
                    "and its rivals with `start: scratch`."
                )
