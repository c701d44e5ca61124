"""Dynamic context-guided upsampling (DCGU).

An HR pixel is a filtered sum of similar LR pixels, which are found nearby and anywhere in the
frame.

Source: Huang et al., "Arbitrary-Scale Video Super-Resolution Guided by Dynamic Context", AAAI 2024,
Eq. 2 to 7. The docstring of `DCGU` lists what the paper leaves open and how it is chosen here.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import product

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint

from models.backbones.any_scale import Head, Size
from models.common.blocks import LeakyConv2d, full_precision, leaky_relu
from models.common.constants import numbers
from models.common.registry import check_booleans, check_positive, unknown_name
from models.common.resize import imresize_to
from models.common.warp import flow_warp
from models.heads.coordinates import MAX_TRAINED_SCALE, clip_cells
from models.heads.dcgu_geometry import Plan, linear_taps, make_plan, window_offsets
from models.heads.deformable import DeformableSampling
from models.heads.dilation import degrid, dilated
from models.heads.metasr import MetaSR
from models.heads.mlp import MLP
from models.heads.patches import (
    PixelGroup,
    assemble,
    corresponding_pixels,
    extract_patches,
    join,
    pad_reflect,
    patch_of_pixels,
)
from models.heads.search import EMBEDDING, CosineSearch, HashedSearch, PatchSearch
from models.heads.spatial_filter import SpatialFilter
from models.native.rows import select_rows

CONTEXTS = ("confidence", "bicubic", "metasr")
POINTS = ("searched", "square", "deformable")
RANGES = ("similarity", "distance", "none")
SEARCHES = ("cosine", "product")

MATCH_WEIGHT = 0.1
"""The initial factor on the candidates of the search "cosine". At 0, the search gets no gradient."""

SHARPNESS = 4.0
"""Factor on the cosine similarity of two embeddings before the softmax.

It is an inverse temperature. With 16, the gate would drop most candidates from the start.
"""

MIN_SQUARED_NORM = 1e-24
"""Embeddings with a smaller squared norm are not normalised to unit length."""

CHUNK = 2**13
"""HR pixels to filter at once on a CPU; keeps their features in the cache."""

LARGE_CHUNK = 2**20
"""HR pixels to filter at once on a GPU, without gradients."""

LEARNING_CHUNK = 2**17
"""HR pixels to filter at once on a GPU, with gradients: the backward pass needs some kB for each.
"""

SMALL_FRAME = 2**19
"""Training keeps the filter's intermediate tensors up to this many HR feature values.

The values are counted over one frame of a batch.
"""

MATCH_SIDE = 3
"""Side of the window of candidates in a matched patch."""

FILTER_TABLE = 2**27
"""Maximum number of precomputed filter weights.

At the published sizes, it is enough for 80,000 distinct sub-pixel offsets.
"""


class DCGU(Head):
    """Upsampling head that filters the LR pixels most similar to the context of an HR pixel.

    For every HR pixel, the candidates are the LR pixels in a window around it (local patch search)
    and those in a window around the matched pixel (global patch search). Choices that the paper
    leaves open:

    - Context: the state that is propagated from frame to frame is the HR features before the output
      layers. The first frame has only its own upsampled features as context.
    - Output layers: the two convolutions that BasicVSR has after its own upsampling. They fit the
      6.4 M and 7.4 M parameters that the paper prints; a single one does too, unless digits are cut
      off there as for LTE.
    - Confidence: one channel, from a 1x1 convolution to 16 channels, a leaky ReLU and a 3x3
      convolution with zero weights and a bias of 2, which initially favours the current frame.
    - Local candidates: the window is centred on the LR pixel that contains the HR pixel, and is as
      large as the spatial filter. Features are reflected at the borders.
    - Global candidates: patches have 4x4 pixels, and each gets one match. The window is centred on
      the pixel at the same position within the matched patch. A global candidate has the filter tap
      of the local candidate at the same position in the window, times a learnt factor.
    - Similarity: the cosine of two embeddings with 16 channels, times 4. Both embedding layers
      start from the same weights. With a scaled dot product of independent embeddings, the initial
      matches are random, and short trainings that start from a single-scale network learn nothing.
    - Gate: the threshold is a fraction of the largest similarity. An MLP with 16 hidden units
      predicts it from all similarities; it starts at 2 %. The gate is hard in training too, with
      the gradient of s / (s + T) for a similarity s and a threshold T. The paper keeps the n most
      similar points; here all that pass count.
    - Spatial filter: 25 taps per channel, from an MLP of the HR pixel's offset (down, right) in its
      LR pixel and of 1 / r, where r is the geometric mean of the scales of both axes. They are
      added to those of linear interpolation, and are 0 at first. They apply to differences from the
      centre pixel, so that constant features stay constant, whatever is gated. A tap belongs to an
      offset, as in a bilateral filter, and not to a rank of similarity.
    - Gradient of the search: matches are discrete. A factor with the value 1 and the gradient of
      the logarithm of the attention trains it.

    Args:
        channels: width of the features.
        hidden: hidden units of the MLP that predicts spatial filters.
        neighbours: taps of the spatial filter, the square of an odd number.
        patch: side of the patches of the global search, in LR pixels.
        context: what the similarity compares LR pixels with: "confidence" as published; "bicubic",
            upsampled features alone; "metasr", features upsampled by `MetaSR` (Table 4).
        points: the candidates: "searched" as published; "square", the local window without any
            comparison; "deformable", the local window with offsets predicted from the context
            (Table 5).
        gate: whether candidates below the threshold are dropped.
        gps: whether there are candidates from the global patch search.
        range_filter: what is added to the spatial filter: "similarity" as published, normalised
            over the remaining candidates; "distance", the negative distance between features and
            context; or "none" (Table 6).
        search: "cosine" for `CosineSearch`, which new trainings should use; or "product" for
            `PatchSearch`.
        clip_cell: whether the head keeps its footprint beyond `MAX_TRAINED_SCALE`. The spatial
            filters are then those of `clip_cells`, and the output layers are dilated, see `degrid`.

    Raises:
        ValueError: an option has an invalid value, or excludes another.
    """

    def __init__(
        self,
        channels: int,
        hidden: int,
        neighbours: int,
        patch: int,
        context: str,
        points: str,
        gate: bool,
        gps: bool,
        range_filter: str,
        search: str = "product",
        clip_cell: bool = False,
    ) -> None:
        super().__init__()
        check_positive("dcgu", channels=channels, hidden=hidden, neighbours=neighbours, patch=patch)
        check_booleans("dcgu", gate=gate, gps=gps, clip_cell=clip_cell)
        for name, value, known in (
            ("context", context, CONTEXTS),
            ("points", points, POINTS),
            ("range_filter", range_filter, RANGES),
            ("search", search, SEARCHES),
        ):
            if value not in known:
                raise ValueError(unknown_name(f"{name} of dcgu", str(value), known))
        if points != "searched" and (gate or gps or range_filter == "distance"):
            raise ValueError(
                f"option 'points' of dcgu is {points!r}, which searches for no candidates: "
                "set 'gate' and 'gps' to false and 'range_filter' to none."
            )
        if points == "square" and range_filter != "none":
            raise ValueError(
                "option 'points' of dcgu is 'square', which computes no similarity: set 'range_filter' to none."
            )
        if range_filter == "distance" and context == "metasr":
            raise ValueError(
                "the context 'metasr' of dcgu has no features to measure a distance to: choose another 'context'."
            )
        side = math.isqrt(neighbours)
        if side * side != neighbours or side % 2 == 0:
            raise ValueError(
                f"option 'neighbours' of dcgu is {neighbours}: give the square of an odd number, such as 9, 25 or 49."
            )
        self.side = side
        self.match_side = min(MATCH_SIDE, side)
        margin = (side - self.match_side) // 2
        inner = [y * side + x for y, x in product(range(margin, side - margin), repeat=2)]
        self.taps = [[k] for k in range(neighbours)]
        if gps:
            for j, k in enumerate(inner):
                self.taps[k].append(neighbours + j)
        self.patch = patch
        self.clip_cell = clip_cell
        self.neighbours = neighbours
        self.range_filter = range_filter
        self.filters = MLP(3, [hidden], neighbours * channels)
        nn.init.zeros_(self.filters.last.weight)
        nn.init.zeros_(self.filters.last.bias)
        self.conv_hr = LeakyConv2d(channels, channels)
        self.conv_last = nn.Conv2d(channels, 3, 3, padding=1)
        self.guided = points != "square"
        self.confidence: nn.ModuleList | None = None
        self.enlarged: MetaSR | None = None
        if self.guided:
            self.key = nn.Linear(channels, EMBEDDING, bias=False)
            if context == "metasr":
                self.enlarged = MetaSR(channels, hidden, EMBEDDING, clip_cell)
            else:
                self.query = nn.Linear(channels, EMBEDDING, bias=False)
                with torch.no_grad():
                    self.query.weight.copy_(self.key.weight)
            if context == "confidence":
                self.confidence = nn.ModuleList(
                    [nn.Conv2d(2 * channels, EMBEDDING, 1), nn.Conv2d(EMBEDDING, 1, 3, padding=1)]
                )
                nn.init.zeros_(self.confidence[1].weight)  # type: ignore[arg-type]
                nn.init.constant_(self.confidence[1].bias, 2.0)  # type: ignore[arg-type]
        self.threshold: MLP | None = None
        if gate:
            self.threshold = MLP(neighbours + gps * len(inner), [16], 1)
            nn.init.constant_(self.threshold.last.bias, math.log(0.02 / 0.98))
        self.search: HashedSearch | None = None
        self.match_weight: nn.Parameter | None = None
        if gps and search == "cosine":
            self.search = CosineSearch(channels)
            self.match_weight = nn.Parameter(torch.tensor(MATCH_WEIGHT))
        elif gps:
            self.search = PatchSearch(channels, patch)
            self.search.tie()
            self.match_weight = nn.Parameter(torch.zeros(()))
        self.offsets = DeformableSampling(side) if points == "deformable" else None
        self.delta = nn.Parameter(torch.zeros(())) if range_filter != "none" else None

    @property
    def last(self) -> nn.Module:
        return self.conv_last

    def frames(
        self, features: Iterator[Tensor], to_previous: Tensor, size: Size
    ) -> Iterator[Tensor]:
        height, width = to_previous.shape[-2:]
        with full_precision(to_previous.device):
            plan = self._plan(height, width, size)
        state: Tensor | None = None
        for t, x in enumerate(features):
            with full_precision(x.device):
                x = x.to(self.conv_last.weight.dtype)
                query = None
                if self.guided:
                    query = self._query(x, state, to_previous[:, t - 1] if t > 0 else None, size)
                if self.offsets is not None and query is not None:
                    residual, state = self._upsample_deformable(x, query, self.offsets, plan)
                else:
                    residual, state = self._upsample(x, query, plan)
            yield residual

    def _plan(self, height: int, width: int, size: Size) -> Plan:
        weight = self.conv_last.weight
        split = size[0] * size[1] > CHUNK  # small outputs are faster in one group
        plan = make_plan(height, width, (size[0], size[1]), split, weight.dtype, weight.device)
        phases = len(plan.rows.offsets) * len(plan.columns.offsets)
        if phases * self.filters.last.out_features > FILTER_TABLE:
            return plan
        return plan._replace(
            filters=self._spatial_filters(torch.arange(phases, device=weight.device), plan)
        )

    def _spatial_filters(self, phases: Tensor, plan: Plan) -> Tensor:
        """Return the spatial filters (neighbours + 1, P, C) for P sub-pixel offsets.

        The last entry is the sum of all taps.
        """
        y, x = phases // len(plan.columns.offsets), phases % len(plan.columns.offsets)
        axes = plan.rows, plan.columns
        vertical, horizontal, scale = clip_cells(*axes) if self.clip_cell else (*axes, plan.scale)
        down, right = vertical.offsets[y], horizontal.offsets[x]
        inputs = torch.stack([down, right, torch.full_like(down, 1 / scale)], dim=1)
        rows, columns = (
            linear_taps(self.side, along.offsets[index], along)
            for index, along in zip((y, x), axes, strict=True)
        )
        linear = (rows[:, None] * columns).flatten(0, 1)
        filters = (
            self.filters(inputs).unflatten(1, (self.neighbours, -1)).transpose(0, 1)
            + linear[..., None]
        )
        return torch.cat([filters, filters.sum(dim=0, keepdim=True)])

    def _projections(self) -> tuple[Tensor, Tensor]:
        """Return the linear layers on the current LR features and the propagated HR features.

        Each is (outputs, C).

        Upsampling and warping are linear per channel, so these layers can run before them, on fewer
        channels.
        """
        none = self.conv_last.weight.new_zeros(0, self.conv_last.in_channels)
        if not self.guided or self.enlarged is not None:
            return none, none
        weight = self.query.weight
        if self.range_filter == "distance":
            weight = torch.cat(
                [weight, torch.eye(weight.shape[1], dtype=weight.dtype, device=weight.device)]
            )
        if self.confidence is None:
            return weight, none
        current, previous = self.confidence[0].weight.flatten(1).chunk(2, dim=1)  # type: ignore[operator]
        return torch.cat([weight, current]), torch.cat([weight, previous])

    def _query(
        self, features: Tensor, state: Tensor | None, flow: Tensor | None, size: Size
    ) -> Tensor:
        """The context of every HR pixel (Eq. 3), embedded.

        Args:
            features: (N, C, h, w).
            state: (N, Q + EMBEDDING, H, W), HR features of the previous frame after `_projections`;
                None for the first frame.
            flow: (N, 2, h, w), to the previous frame, in LR pixels.
            size: of the output.

        Returns:
            (N, Q, H, W): the embedding and, for the range filter "distance", the context itself.
        """
        if self.enlarged is not None:
            return self.enlarged(features, size)
        weight = self._projections()[0][..., None, None]
        if self.confidence is None:
            return imresize_to(F.conv2d(features, weight), size)
        first, second = self.confidence
        channels = len(weight) - EMBEDDING
        if state is None or flow is None:
            return imresize_to(F.conv2d(features, weight[:channels]), size)
        bias = F.pad(first.bias, (channels, 0))  # type: ignore[arg-type]
        current, current_hidden = imresize_to(F.conv2d(features, weight, bias), size).split(
            [channels, EMBEDDING], dim=1
        )
        factors = numbers([size[1] / flow.shape[3], size[0] / flow.shape[2]], flow)[:, None, None]
        flow = F.interpolate(flow, size=size, mode="bilinear", align_corners=False) * factors
        previous, previous_hidden = flow_warp(state, flow).split([channels, EMBEDDING], dim=1)
        confidence = second(leaky_relu(current_hidden + previous_hidden)).sigmoid()
        return torch.lerp(previous, current, confidence)

    def _upsample(
        self, features: Tensor, query: Tensor | None, plan: Plan
    ) -> tuple[Tensor, Tensor]:
        """The residual of a frame, (N, 3, H, W), and the state for the next frame."""
        count, channels, height, width = features.shape
        large = count * channels * math.prod(plan.size) > SMALL_FRAME
        radius = self.side // 2
        padded = pad_reflect(features.permute(0, 2, 3, 1), radius, self.patch)
        stride = padded.shape[2]
        # Candidates are indices into the flattened padded frame, relative to the centre of their
        # window.
        pixel = torch.arange(height * width, device=padded.device)
        centres = ((pixel // width + radius) * stride + pixel % width + radius).expand(count, -1)
        matches: Tensor | None = None
        match_weights: Tensor | None = None
        if self.search is not None and self.match_weight is not None:
            found, attention = self.search(extract_patches(padded, radius, self.patch))
            patch = patch_of_pixels(height, width, self.patch, padded.device)
            rows, columns = corresponding_pixels(found[:, patch], height, width, self.patch)
            matches = (rows + radius) * stride + columns + radius
            match_weights = self.match_weight * (attention / attention.detach())[:, patch]
        keys = (
            F.normalize(self.key(padded), dim=-1).flatten(1, 2) * SHARPNESS if self.guided else None
        )
        padded = padded.flatten(1, 2)
        queries = None if query is None else query.flatten(2).mT.contiguous()

        def filter_chunk(clip: int, group: PixelGroup) -> Tensor:
            centre = centres[clip, group.lr]
            candidates = centre[:, None] + window_offsets(self.side, stride, centre)
            if matches is not None:
                matched = matches[clip, group.lr, None] + window_offsets(
                    self.match_side, stride, centre
                )
                candidates = torch.cat([candidates, matched], dim=1)
            embeddings = None
            if keys is not None and queries is not None:
                embeddings = (
                    select_rows(queries[clip], group.hr).mT,
                    select_rows(keys[clip], candidates),
                )
            weights = None if match_weights is None else match_weights[clip, group.lr]
            return self._hr_features(
                select_rows(padded[clip], candidates), embeddings, weights, group.phases, plan
            )

        def filter_group(clip: int, group: PixelGroup) -> Tensor:
            parts = []
            for chunk in self._chunks(group, padded.device):
                if large and torch.is_grad_enabled():
                    # Recomputed in the backward pass: the intermediate tensors of all chunks would
                    # not fit into memory.
                    parts.append(
                        checkpoint(
                            filter_chunk, clip, chunk, use_reentrant=False, preserve_rng_state=False
                        )
                    )
                else:
                    parts.append(filter_chunk(clip, chunk))
            return join(parts, dim=0)

        filtered = [
            [[filter_group(clip, group) for group in row] for row in plan.pixel_groups]
            for clip in range(count)
        ]
        hr = [
            assemble(parts, plan.row_groups, plan.column_groups, *plan.order)[None]
            for parts in filtered
        ]
        # Channels-last in memory, as convolutions like it.
        return self._output(join(hr, dim=0).permute(0, 3, 1, 2), plan)

    def _output(self, hr: Tensor, plan: Plan) -> tuple[Tensor, Tensor]:
        """The residual of a frame and the state for the next one, from HR features (N, C, H, W)."""
        state = (hr.permute(0, 2, 3, 1) @ self._projections()[1].T).permute(0, 3, 1, 2)
        spacing = [max(1, along.scale / MAX_TRAINED_SCALE) for along in (plan.rows, plan.columns)]
        if not self.clip_cell or max(spacing) == 1:
            return self.conv_last(self.conv_hr(hr)), state
        hidden = leaky_relu(dilated(self.conv_hr, hr, spacing))
        return degrid(dilated(self.conv_last, hidden, spacing), spacing), state

    def _chunks(self, group: PixelGroup, device: torch.device) -> Iterator[PixelGroup]:
        """Split a group into chunks of nearly equal size that fit into the cache or memory."""
        gpu_limit = LEARNING_CHUNK if torch.is_grad_enabled() else LARGE_CHUNK
        limit = CHUNK if device.type == "cpu" else gpu_limit
        lr, hr, phases = group
        count = -(-hr.numel() // limit)
        step = -(-len(lr) // min(count, len(lr)))
        for start in range(0, len(lr), step):
            part = slice(start, start + step)
            yield PixelGroup(lr[part], hr[part], phases if len(phases) == 1 else phases[part])

    def _upsample_deformable(
        self, features: Tensor, query: Tensor, sampling: DeformableSampling, plan: Plan
    ) -> tuple[Tensor, Tensor]:
        """Like `_upsample`, with deformable sampling instead of a search."""
        keys = F.normalize(F.conv2d(features, self.key.weight[..., None, None]), dim=1) * SHARPNESS
        sampled = torch.cat([features, keys], dim=1)
        rows, columns, channels = plan.rows, plan.columns, features.shape[1]

        def filter_band(band: slice) -> Tensor:
            context = query[:, :, band]
            samples = torch.stack(list(sampling(sampled, context, rows.lower[band], columns.lower)))
            phases = (rows.phase[band, None] * len(columns.offsets) + columns.phase).flatten()
            filters = (
                self._spatial_filters(phases, plan)
                if plan.filters is None
                else plan.filters[:, phases]
            )
            weights = (
                filters[: self.neighbours]
                .unflatten(1, (-1, len(columns.phase)))
                .permute(0, 3, 1, 2)[:, None]
            )
            if self.delta is not None:
                similarity = (samples[:, :, channels:] * F.normalize(context, dim=1)).sum(
                    dim=2, keepdim=True
                )
                weights = weights + self.delta * similarity.softmax(dim=0)
            return (samples[:, :, :channels] * weights).sum(dim=0)

        step = max(1, CHUNK // (len(features) * plan.size[1]))
        bands = [slice(start, start + step) for start in range(0, plan.size[0], step)]
        if torch.is_grad_enabled():
            filtered = [
                checkpoint(filter_band, band, use_reentrant=False, preserve_rng_state=False)
                for band in bands
            ]
        else:
            filtered = [filter_band(band) for band in bands]
        return self._output(torch.cat(filtered, dim=2), plan)

    def _hr_features(
        self,
        candidates: Tensor,
        embeddings: tuple[Tensor, Tensor] | None,
        match_weights: Tensor | None,
        phases: Tensor,
        plan: Plan,
    ) -> Tensor:
        """The features of the P HR pixels in each of L LR pixels (Eq. 2 and 7).

        The spatial filter applies to differences from the centre pixel, to which the sum of all
        taps is then applied. So the weight of a tap without a candidate goes to the centre pixel.

        Args:
            candidates: (L, J, C), features of the local candidates, then of the global ones.
            embeddings: queries of the HR pixels, (L, Q, P), see `_query`, and keys of the
                candidates, (L, J, EMBEDDING), of norm `SHARPNESS`.
            match_weights: (L,), factors on the taps of global candidates.
            phases: (L or 1, P), see `PixelGroup`.
            plan: of the clip.

        Returns:
            (L, P, C).
        """
        filters = plan.filters
        if filters is None:
            filters = self._spatial_filters(phases.flatten(), plan)
            phases = torch.arange(phases.numel(), device=phases.device).view_as(phases)
        total = filters[self.neighbours].index_select(0, phases.flatten()).view(*phases.shape, -1)
        centre = candidates[:, self.neighbours // 2]
        if embeddings is None:
            ones = candidates.new_ones(()).expand(
                len(candidates), candidates.shape[1], phases.shape[1]
            )
            return SpatialFilter.apply(
                candidates, centre, ones, filters, phases, self.taps
            ).addcmul_(total, centre[:, None])
        query, keys = embeddings
        similarity, kept = self._compare(query, keys)
        weights = kept
        if match_weights is not None:
            factors = match_weights[:, None].expand(-1, kept.shape[1] - self.neighbours)
            weights = kept * F.pad(factors, (self.neighbours, 0), value=1)[..., None]
        out = SpatialFilter.apply(candidates, centre, weights, filters, phases, self.taps).addcmul_(
            total, centre[:, None]
        )
        if self.delta is None:
            return out
        if self.range_filter == "similarity":
            weights = similarity * kept
            factor = self.delta / weights.sum(dim=1, keepdim=True)
        else:
            distance = torch.cdist(
                candidates, query[:, EMBEDDING:].mT, compute_mode="donot_use_mm_for_euclid_dist"
            )
            weights, factor = distance * kept, -self.delta
        # In this order, the gradient of the weights has their layout. A transposed one would make
        # every elementwise step of the backward pass several times slower.
        return out.add_(((candidates.mT @ weights) * factor).mT)

    def _compare(self, query: Tensor, keys: Tensor) -> tuple[Tensor, Tensor]:
        """Return the similarities of HR pixels to their candidates (Eq. 6), and the gate.

        Both are (L, J, P). The gate is 1 for the candidates that it keeps, and else 0.
        """
        embedding = query[:, :EMBEDDING]
        embedding = (
            embedding
            * embedding.square().sum(dim=1, keepdim=True).clamp_min(MIN_SQUARED_NORM).rsqrt()
        )
        similarity = (keys @ embedding).softmax(dim=1)
        if self.threshold is None:
            return similarity, torch.ones_like(similarity)
        threshold = self.threshold(similarity.mT).mT.sigmoid() * similarity.amax(
            dim=1, keepdim=True
        )
        return similarity, hard_gate(similarity, threshold)


def hard_gate(similarity: Tensor, threshold: Tensor) -> Tensor:
    """Return 1 where the similarity s reaches the threshold T, and 0 elsewhere.

    The gradient is that of s / (s + T) (straight-through).
    """
    hard = (similarity >= threshold).to(similarity)
    if not threshold.requires_grad:
        return hard
    soft = similarity / (similarity + threshold)
    return hard + (soft - soft.detach())
