"""DCGU's spatial filter as an autograd function that keeps memory low."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor
from torch.autograd.function import once_differentiable

from models.native.filtering import filter_candidates, filter_gradients
from models.native.routine import Context, supported


class SpatialFilter(torch.autograd.Function):
    """Filters weighted LR candidates channel by channel, as differences from the centre pixel:

    `out[l, p, c] = sum over j of filters[tap(j), phases[l, p], c] * weights[l, j, p] *
    (candidates[l, j, c] - centre[l, c])`.

    Saves no tensor of the size of the HR features for the backward pass.

    Args of `apply`:
        candidates: (L, J, C), the J candidates of every LR pixel.
        centre: (L, C).
        weights: (L, J, P), the weight of a candidate for each of the P HR pixels in the LR pixel.
        filters: (K or more, phases, C), K taps for every sub-pixel offset.
        phases: (L or 1, P) int64, index of the sub-pixel offset of every HR pixel.
        taps: for each of the K taps, the candidates that it applies to.

    Returns:
        (L, P, C).
    """

    @staticmethod
    def forward(
        ctx: Context,
        candidates: Tensor,
        centre: Tensor,
        weights: Tensor,
        filters: Tensor,
        phases: Tensor,
        taps: Sequence[Sequence[int]],
    ) -> Tensor:
        ctx.save_for_backward(candidates, centre, weights, filters, phases)
        ctx.taps = taps
        if supported(candidates, centre, weights, filters):
            return filter_candidates(candidates, centre, weights, filters, phases, taps)
        out = candidates.new_zeros(len(candidates), phases.shape[1], candidates.shape[2])
        mixed = torch.empty_like(out)
        each_candidate, each_weight = candidates.unbind(1), weights[..., None].unbind(1)
        for k, members in enumerate(taps):
            terms = [each_candidate[j] - centre for j in members]
            _weighted_sum(terms, [each_weight[j] for j in members], mixed)
            out.addcmul_(mixed, _per_pixel(filters[k], phases))
        return out

    @staticmethod
    @once_differentiable
    def backward(ctx: Context, gradient: Tensor) -> tuple[Tensor | None, ...]:
        candidates, centre, weights, filters, phases = ctx.saved_tensors
        if max(map(len, ctx.taps)) <= 2 and supported(gradient, candidates, weights, filters):
            d_candidates, *others = filter_gradients(
                gradient, candidates - centre[:, None], weights, filters, phases, ctx.taps
            )
            return d_candidates, -d_candidates.sum(dim=1), *others, None, None
        d_candidates = torch.zeros_like(candidates)
        d_weights = torch.zeros_like(weights)
        d_filters = torch.zeros_like(filters)
        gradient = gradient.contiguous()
        filtered, product = torch.empty_like(gradient), torch.empty_like(gradient)
        for k, members in enumerate(ctx.taps):
            differences = [candidates[:, j] - centre for j in members]
            factors = [weights[:, j, :, None] for j in members]
            torch.mul(gradient, _per_pixel(filters[k], phases), out=filtered)
            for j, difference, factor in zip(members, differences, factors, strict=True):
                d_weights[:, j] = (filtered @ difference[..., None])[..., 0]
                d_candidates[:, j] = (factor.mT @ filtered)[:, 0]
            _weighted_sum(differences, factors, product)
            product.mul_(gradient)
            d_filter = product.sum(dim=0) if len(phases) == 1 else product.flatten(0, 1)
            d_filters[k].index_add_(0, phases.flatten(), d_filter)
        return d_candidates, -d_candidates.sum(dim=1), d_weights, d_filters, None, None


def _weighted_sum(terms: Sequence[Tensor], weights: Sequence[Tensor], out: Tensor) -> None:
    """Write the sum of terms (L, C) with weights (L, P, 1) to `out`, (L, P, C)."""
    torch.mul(terms[0][:, None], weights[0], out=out)
    for term, weight in zip(terms[1:], weights[1:], strict=True):
        out.addcmul_(term[:, None], weight)


def _per_pixel(filters: Tensor, phases: Tensor) -> Tensor:
    """The filter tap of every HR pixel: (phases, C) to (L or 1, P, C)."""
    return filters.index_select(0, phases.flatten()).view(*phases.shape, -1)
