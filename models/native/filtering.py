"""DCGU's spatial filter in one pass.

With PyTorch's operators, every candidate takes two passes over the HR features.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from operator import add

from torch import Tensor, zeros_like

from models.native.code import Array, Code, Value, Variable
from models.native.pointwise import WIDEST
from models.native.routine import LANES, Routine


def filter_candidates(
    candidates: Tensor,
    centre: Tensor,
    weights: Tensor,
    filters: Tensor,
    phases: Tensor,
    taps: Sequence[Sequence[int]],
) -> Tensor:
    """Compute `models.heads.spatial_filter.SpatialFilter` without gradients.

    The tensors must be `supported`. Shapes and indices are not checked.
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


def filter_gradients(
    gradient: Tensor,
    differences: Tensor,
    weights: Tensor,
    filters: Tensor,
    phases: Tensor,
    taps: Sequence[Sequence[int]],
) -> tuple[Tensor, Tensor, Tensor]:
    """The gradients of the candidates, weights and filters of `filter_candidates`.

    Args:
        gradient: (L, P, C), that of its result.
        differences: (L, J, C), the candidates less their centre.
    """
    features = [each.contiguous() for each in (gradient, differences, filters)]
    results = zeros_like(features[1]), zeros_like(weights), zeros_like(features[2])
    table = phases.new_tensor([[*members, -1][:2] for members in taps]).int()
    _gradients(*features, weights, phases.int().expand(len(gradient), -1), table, *results)
    return results


@Routine
def _gradients(
    code: Code,
    gradient: Array,
    differences: Array,
    filters: Array,
    weights: Array,
    phases: Array,
    taps: Array,
    d_candidates: Array,
    d_weights: Array,
    d_filters: Array,
) -> None:
    """A row of `taps` has a local candidate, and a global one or -1.

    Narrow vectors sum in the order of the widest, which gives the same bits.
    """
    count, pixels, channels = gradient.shape

    def differentiate(tap: Value, lr: Value, member: Value, hr: Value) -> None:
        phase, weight = phases[lr, hr].index(), weights[lr, member, hr].scalar()
        products = {first: Variable(code.zeros) for first in range(0, WIDEST, LANES)}
        for start in code.range(0, channels, WIDEST):
            for first, total in products.items():
                channel = start + first
                mask = code.first_lanes(channels - channel)
                error = (gradient[lr, hr] + channel).vector(mask)
                difference = (differences[lr, member] + channel).vector(mask)
                filtered = error * (filters[tap, phase] + channel).vector(mask)
                total.add_product(filtered, difference)
                for target, term in (
                    (d_candidates[lr, member] + channel, filtered),
                    (d_filters[tap, phase] + channel, difference * error),
                ):
                    target.store(target.vector(mask).add_product(term, weight), mask)
        d_weights[lr, member, hr].store(
            reduce(add, (each.value for each in products.values())).sum()
        )

    for tap in code.jobs(taps.shape[0]):
        for member in taps[tap].index(), taps[tap, 1].index():
            with code.when(member > -1):
                for lr in code.range(0, count):
                    for hr in code.range(0, pixels):
                        differentiate(tap, lr, member, hr)
