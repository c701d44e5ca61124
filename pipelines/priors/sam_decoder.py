"""A faster SAM mask decoder for many point prompts in one frame.

It uses the layers of transformers' `SamModel` or `Sam2Model` and computes what their forward pass
does, in another order. A point has a few tokens and the frame thousands of pixels, so attention
projections are applied to the tokens instead of the pixels, unless all points share the pixels.
Features stay channels-last, and only points with a likely mask are upscaled.

Source: Kirillov et al., "Segment Anything", ICCV 2023, App. A, Fig. 14.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import torch
import torch.nn.functional as F
from torch import Tensor, nn

from pipelines.priors.products import linear, matmul

if TYPE_CHECKING:
    from transformers import Sam2Model, SamModel
    from transformers.models.sam.modeling_sam import SamAttention
    from transformers.models.sam2.modeling_sam2 import Sam2Attention


class Decoder:
    """Predicts masks for points in one frame, given the image encoder's `embeddings` of it.

    Both public methods take points (1, P, 1, 2) as (x, y) in the encoder's input. They return the
    logits (K, side / 4, side / 4) of the masks whose predicted IoU is above a threshold, and that
    IoU (K,) on the CPU.
    """

    def __init__(self, network: SamModel | Sam2Model, embeddings: list[Tensor]) -> None:
        self._network = network
        self._layers = network.mask_decoder
        *finer, coarse = embeddings
        self._embeddings = embeddings
        self._is_sam2 = bool(finer)
        self._size = height, width = coarse.shape[2:]
        self._image = (
            coarse[0].flatten(1).T.contiguous() + network.prompt_encoder.no_mask_embed.weight
        )
        self._positions = network.get_image_wide_positional_embeddings()[0].flatten(1).T
        self._placed = self._image + self._positions
        self._projected: dict[nn.Linear, Tensor] = {}
        convs = self._layers.upscale_conv1, self._layers.upscale_conv2
        self._upscaling = [conv.weight.permute(2, 3, 1, 0).flatten(0, 2) for conv in convs]
        # What is added after each upscaling, in the order of `_upscale`. Only SAM 2 has finer
        # features.
        self._added = [conv.bias.repeat(4) for conv in convs]
        if finer:
            half = finer[1].reshape(-1, height, 2, width, 2).permute(1, 3, 2, 4, 0)
            quarter = finer[0].reshape(-1, height, 2, 2, width, 2, 2).permute(1, 4, 2, 5, 3, 6, 0)
            self._added = [
                each.reshape(-1, len(bias)) + bias
                for each, bias in zip((half, quarter), self._added, strict=True)
            ]
        self._learnt = [
            *([self._layers.obj_score_token] if finer else []),
            self._layers.iou_token,
            self._layers.mask_tokens,
        ]

    def one_each(self, points: Tensor, threshold: float) -> tuple[Tensor, Tensor]:
        """Predict one mask per point; return the logits and IoU of those above `threshold`.

        SAM 2 runs its own forward pass, because it chooses that mask, and so its IoU, by looking
        at all of a point's masks.
        """
        if not self._is_sam2:
            return self._predict(points, threshold, slice(0, 1))
        out = self._network(
            image_embeddings=self._embeddings,
            input_points=points,
            input_labels=_labels(points),
            multimask_output=False,
        )
        likely = out.iou_scores > threshold
        return out.pred_masks[likely], out.iou_scores[likely].cpu()

    def three_each(self, points: Tensor, threshold: float) -> tuple[Tensor, Tensor]:
        """Predict three masks per point; return the logits and IoU of those above `threshold`.

        They are the network's answers to an ambiguous prompt.
        """
        return self._predict(points, threshold, slice(1, None))

    def _predict(self, points: Tensor, threshold: float, masks: slice) -> tuple[Tensor, Tensor]:
        """Predict the given `masks` among the four that the network has for each point."""
        prompts, _ = self._network.prompt_encoder(
            input_points=points, input_labels=_labels(points), input_boxes=None, input_masks=None
        )
        learned = torch.cat([token.weight for token in self._learnt]).expand(
            points.shape[1], -1, -1
        )
        tokens, image = self._transform(torch.cat([learned, prompts[0]], dim=1))
        first_mask = len(self._learnt) - 1
        scores = self._layers.iou_prediction_head(tokens[:, first_mask - 1])[:, masks].cpu()
        likely = scores > threshold
        has_likely_mask = likely.any(1)
        kept_points, kept_masks = (
            mask.flatten().nonzero()[:, 0].to(points.device)
            for mask in (has_likely_mask, likely[has_likely_mask])
        )
        if not len(kept_points):
            return scores[likely].view(0, 1, 1), scores[likely]
        networks = list(enumerate(self._layers.output_hypernetworks_mlps, first_mask))[masks]
        filters = torch.stack(
            [network(tokens[kept_points, index]) for index, network in networks], dim=1
        )
        # Point by point, a CPU keeps the upscaled features in its cache.
        together = 1 if image.is_cpu else len(kept_points)
        parts = zip(filters.split(together), kept_points.split(together), strict=True)
        all_logits = [
            part @ self._upscale(image.index_select(0, chosen)).mT for part, chosen in parts
        ]
        logits = torch.cat(all_logits).flatten(0, 1)[kept_masks]
        height, width = self._size
        in_rows = logits.view(-1, height, width, 2, 2, 2, 2).permute(0, 1, 3, 5, 2, 4, 6)
        return in_rows.reshape(-1, 4 * height, 4 * width), scores[likely]

    def _transform(self, prompts: Tensor) -> tuple[Tensor, Tensor]:
        """Run SAM's two-way transformer on the tokens of each point, (P, T, C).

        Returns the updated tokens, and each point's image features, (P, N, C) for N pixels.
        """
        transformer = self._layers.transformer
        tokens = prompts
        image = self._image
        for layer in transformer.layers:
            placed = tokens if layer.skip_first_layer_pe else tokens + prompts
            attended = layer.self_attn(query=placed[None], key=placed[None], value=tokens[None])[0][
                0
            ]
            tokens = layer.layer_norm1(attended if layer.skip_first_layer_pe else tokens + attended)
            tokens = layer.layer_norm2(
                tokens + self._from_image(layer.cross_attn_token_to_image, tokens + prompts, image)
            )
            tokens = layer.layer_norm3(tokens + layer.mlp(tokens))
            image = layer.layer_norm4(
                self._from_tokens(
                    layer.cross_attn_image_to_token, tokens + prompts, tokens, image
                ).add_(image)
            )
        attended = self._from_image(transformer.final_attn_token_to_image, tokens + prompts, image)
        return transformer.layer_norm_final_attn(tokens + attended), image

    def _from_image(
        self, attention: SamAttention | Sam2Attention, queries: Tensor, image: Tensor
    ) -> Tensor:
        """Cross-attention from tokens (P, T, C) to pixels (N, C) or (P, N, C); gives (P, T, C)."""
        weights = self._similarities(
            attention, attention.q_proj(queries), attention.k_proj, image
        ).softmax(3)
        heads, projection = weights.shape[1], attention.v_proj
        if image is self._image:
            values = _by_head(weights, self._project(projection, image, heads).mT).transpose(1, 2)
            return _output(attention)(values.flatten(2))
        mixed = matmul(weights.flatten(1, 2), image).unflatten(1, weights.shape[1:3])
        values = torch.einsum("phtc,hdc->pthd", mixed, projection.weight.unflatten(0, (heads, -1)))
        return _output(attention)(values.flatten(2) + projection.bias)

    def _from_tokens(
        self, attention: SamAttention | Sam2Attention, keys: Tensor, values: Tensor, image: Tensor
    ) -> Tensor:
        """Cross-attention from pixels to tokens (P, T, C); gives (P, N, C)."""
        weights = self._similarities(
            attention, attention.k_proj(keys), attention.q_proj, image
        ).softmax(2)
        heads = (weights.shape[1], -1)
        output = _output(attention)
        values = torch.einsum(
            "pthd,chd->phtc",
            attention.v_proj(values).unflatten(2, heads),
            output.weight.unflatten(1, heads),
        )
        values[:, 0] += output.bias  # the weights of a head add up to 1
        return matmul(weights.flatten(1, 2).mT, values.flatten(1, 2))

    def _similarities(
        self,
        attention: SamAttention | Sam2Attention,
        tokens: Tensor,
        projection: nn.Linear,
        image: Tensor,
    ) -> Tensor:
        """Return attention logits (P, heads, T, N) between tokens and pixels.

        They are the scaled products of the projected tokens (P, T, D) and
        `projection(image + positions)`.
        """
        heads = attention.num_attention_heads
        tokens = tokens.unflatten(2, (heads, -1)).transpose(1, 2) * attention.scaling
        if image is self._image:
            return _by_head(tokens, self._project(projection, self._placed, heads))
        filters = torch.einsum(
            "phtd,hdc->phtc", tokens, projection.weight.unflatten(0, (heads, -1))
        )
        of_image = matmul(filters.flatten(1, 2), image.mT).unflatten(1, (heads, -1))
        return of_image.add_(_by_head(tokens, self._project(projection, self._positions, heads)))

    def _project(self, projection: nn.Linear, shared: Tensor, heads: int) -> Tensor:
        """Project pixels (N, C) that all points share to (heads, D / heads, N), once per layer."""
        if projection not in self._projected:
            projected = projection(shared)
            self._projected[projection] = projected.T.unflatten(0, (heads, -1)).contiguous()
        return self._projected[projection]

    def _upscale(self, image: Tensor) -> Tensor:
        """Upscale image features 4x per side, from (P, N, C) to (P, 16 N, C / 8).

        The two transposed convolutions of stride 2 are computed as matrix products, so the four
        pixels that each makes from one are consecutive in the result.
        """
        layers, norm = self._layers, self._layers.upscale_layer_norm
        first, second = self._upscaling
        x = linear(image, first).add_(self._added[0]).view(len(image), -1, second.shape[1])
        x = layers.activation(F.layer_norm(x, x.shape[2:], norm.weight, norm.bias, norm.eps))
        return layers.activation(linear(x, second).add_(self._added[1])).view(
            len(image), -1, len(second) // 4
        )


def _by_head(tokens: Tensor, shared: Tensor) -> Tensor:
    """Multiply (P, heads, T, K) by (heads, K, N), which is not repeated for the points."""
    return torch.einsum("phtk,hkn->phtn", tokens, shared)


def _output(attention: SamAttention | Sam2Attention) -> nn.Linear:
    """Return an attention layer's output projection, which SAM and SAM 2 name differently."""
    return attention.o_proj if hasattr(attention, "o_proj") else attention.out_proj


def _labels(points: Tensor) -> Tensor:
    """Return SAM's prompt labels that mark every point as foreground."""
    return torch.ones(points.shape[:3], dtype=torch.int64, device=points.device)
