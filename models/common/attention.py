"""Scaled dot-product attention for the shapes of video networks: many short sequences."""

from __future__ import annotations

from collections.abc import Callable

import torch
from torch import Tensor
from torch.nn import functional as F

from models.native.attending import MAX_HEAD, MAX_KEYS, FewKeys
from models.native.routine import in_float32

MAX_SEQUENCES = 2**16 - 1
"""CUDA's kernels take no more sequences at once. Temporal attention has one for every pixel."""

NARROW_HEAD = 8
"""PyTorch's kernel fills no vector of a CPU with heads of up to so many channels."""

CACHED = 2**18
"""Values of an intermediate tensor that stay in a CPU's cache."""


def attention(query: Tensor, key: Tensor, value: Tensor, bias: Tensor | None = None) -> Tensor:
    """Compute `F.scaled_dot_product_attention` up to rounding, for any number of sequences.

    Args:
        query: (N, ..., T, D) for N sequences, with at least an axis of heads.
        key, value: (N, ..., S, D).
        bias: (1, ..., T, S), added to the logits of all sequences. It must leave every query a key.
    """
    on_cpu = in_float32(query, key, value)
    has_few_keys = key.shape[-2] <= MAX_KEYS and query.shape[-1] <= MAX_HEAD
    if on_cpu and has_few_keys and bias is None and query.dim() == 4:
        return _to_few_keys(query, key, value)
    attend: Callable[..., Tensor] = F.scaled_dot_product_attention
    together = MAX_SEQUENCES
    if on_cpu and bias is not None:
        attend, together = _by_transposes, max(1, CACHED // bias.numel())
    elif has_few_keys and bias is None and _is_narrow(query):
        attend, together = _across_sequences, max(1, CACHED // (query[0].numel() * key.shape[2]))
    if len(query) <= together:
        return attend(query, key, value, bias)
    parts = (each.split(together) for each in (query, key, value))
    return torch.cat([attend(*part, bias) for part in zip(*parts, strict=True)])


def _by_transposes(query: Tensor, key: Tensor, value: Tensor, bias: Tensor) -> Tensor:
    """Attention whose matrix products have rows of tokens, which are longer than a head."""
    query, key, value = (each.mT.contiguous() for each in (query, key, value))
    logits = (query * query.shape[-2] ** -0.5).mT @ key
    return (value @ logits.add_(bias).softmax(-1).mT).mT


def _is_narrow(query: Tensor) -> bool:
    """Whether `_across_sequences` is the faster way. Exported graphs keep the one operator."""
    is_recorded = torch.compiler.is_compiling() or torch.jit.is_tracing()
    in_full_precision = query.dtype == torch.float32 and not torch.is_autocast_enabled("cpu")
    fits = query.dim() == 4 and query.shape[-1] <= NARROW_HEAD
    return query.is_cpu and in_full_precision and fits and not is_recorded


def _across_sequences(query: Tensor, key: Tensor, value: Tensor, bias: None) -> Tensor:
    """Attention of (N, heads, tokens, D) by elementwise operators, whose vectors run along N."""
    query, key, value = (each.permute(2, 3, 1, 0).contiguous() for each in (query, key, value))
    logits = (query[:, None] * query.shape[1] ** -0.5 * key).sum(2, keepdim=True)
    return (logits.softmax(1) * value).sum(1).permute(3, 2, 0, 1)


def _to_few_keys(query: Tensor, key: Tensor, value: Tensor) -> Tensor:
    """Attention of (N, heads, tokens, D) by native code."""
    tokens = (each.transpose(1, 2).flatten(2) for each in (query, key, value))
    packed = (each if each.stride(2) == 1 else each.contiguous() for each in tokens)
    heads, channels = query.shape[1], query.shape[3]
    return FewKeys.apply(*packed, channels).unflatten(2, (heads, channels)).transpose(1, 2)
