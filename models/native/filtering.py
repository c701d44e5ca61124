"""DCGU's spatial filter in one pass. With PyTorch's operators, every candidate takes two passes
over the HR features.
"""

from __future__ import annotations

from collections.abc import Sequence

from torch import Tensor

from models.native.code import Array, Code, Variable
from models.native.routine import LANES, Routine


def filter_candidates(
    candidates: Tensor,
    centre: Tensor,
    weights: Tensor,
    filters: Tensor,
    phases: Tensor,
    taps: Sequence[Sequence[int]],
) -> Tensor:
    """`models.heads.spatial_filter.SpatialFilter` without gradients, for tensors that are
    `supported`. Shapes and indices are not checked.
    """
    count, _, channels = candidates.shape
    out = candidates.new_empty(count, phases.shape[1], channels)
    terms = phases.new_tensor(
        [(tap, candidate) for tap, members in enumerate(taps) for candidate in members]
    )
    features = (each.contiguous() for each in (candidates, centre, filters))
    _filter(*features, weights, phases.int().expand(count, -1), terms.int(), out)
    return out


@Routine
def _filter(
    code: Code,
    candidates: Array,
    centre: Array,
    filters: Array,
    weights: Array,
    phases: Array,
    terms: Array,
    out: Array,
) -> None:
    count, pixels, channels = out.shape
    for lr in code.jobs(count):
        for hr in code.range(0, pixels):
            for channel in code.range(0, channels, LANES):
                mask, total = code.first_lanes(channels - channel), Variable(code.zeros)
                middle, values = (centre[lr] + channel).vector(mask), candidates[lr] + channel
                taps, factors = filters[0, phases[lr, hr].index()] + channel, weights[lr, 0, hr]
                for (term,) in code.walk(terms.shape[0], (terms, 2)):
                    tap, candidate = term.index(), (term + 1).index()
                    difference = values[0, candidate].vector(mask) - middle
                    total.add_product(
                        difference * factors[0, candidate].scalar(), taps[tap].vector(mask)
                    )
                (out[lr, hr] + channel).store(total.value, mask)
