"""Layers as slow second implementations in NumPy."""

from __future__ import annotations

import numpy as np
import torch

State = dict[str, np.ndarray]


# ---------------------------------------------------------------- a slow second implementation, one frame (C, H, W) at a time


def convolve(x: np.ndarray, state: State, name: str) -> np.ndarray:
    weight, bias = state[f"{name}.weight"], state[f"{name}.bias"]
    pad = weight.shape[-1] // 2
    padded = np.pad(x, ((0, 0), (pad, pad), (pad, pad)))
    out = np.tile(bias[:, None, None], (1, *x.shape[1:]))
    for dy in range(weight.shape[-1]):
        for dx in range(weight.shape[-1]):
            out = out + np.tensordot(
                weight[:, :, dy, dx], padded[:, dy : dy + x.shape[1], dx : dx + x.shape[2]], 1
            )
    return out


def leaky(x: np.ndarray) -> np.ndarray:
    return np.where(x > 0, x, 0.1 * x)


def stretch(x: np.ndarray, height: int, width: int, corners: bool) -> np.ndarray:
    """Bilinear resizing, with aligned corners or with pixels as areas."""

    def place(index: int, old: int, new: int) -> tuple[int, int, float]:
        at = (
            index * (old - 1) / max(new - 1, 1)
            if corners
            else max((index + 0.5) * old / new - 0.5, 0)
        )
        low = min(int(at), old - 1)
        return low, min(low + 1, old - 1), at - low

    out = np.zeros((x.shape[0], height, width))
    for i in range(height):
        top, bottom, down = place(i, x.shape[1], height)
        for j in range(width):
            left, right, along = place(j, x.shape[2], width)
            upper = (1 - along) * x[:, top, left] + along * x[:, top, right]
            lower = (1 - along) * x[:, bottom, left] + along * x[:, bottom, right]
            out[:, i, j] = (1 - down) * upper + down * lower
    return out


def warp(x: np.ndarray, flow: np.ndarray, border: bool) -> np.ndarray:
    _, height, width = x.shape
    out = np.zeros_like(x)
    for i in range(height):
        for j in range(width):
            column, row = j + flow[0, i, j], i + flow[1, i, j]
            if border:
                column, row = min(max(column, 0), width - 1), min(max(row, 0), height - 1)
            left, top = int(np.floor(column)), int(np.floor(row))
            for y, x_, weight in (
                (top, left, (top + 1 - row) * (left + 1 - column)),
                (top, left + 1, (top + 1 - row) * (column - left)),
                (top + 1, left, (row - top) * (left + 1 - column)),
                (top + 1, left + 1, (row - top) * (column - left)),
            ):
                if 0 <= y < height and 0 <= x_ < width:
                    out[:, i, j] += weight * x[:, y, x_]
    return out


def plain_trunk(x: np.ndarray, state: State, name: str, blocks: int) -> np.ndarray:
    x = leaky(convolve(x, state, f"{name}.main.0"))
    for block in range(blocks):
        inner = np.maximum(convolve(x, state, f"{name}.main.2.{block}.conv1"), 0)
        x = x + convolve(inner, state, f"{name}.main.2.{block}.conv2")
    return x


def shuffle(x: np.ndarray) -> np.ndarray:
    out = np.zeros((x.shape[0] // 4, 2 * x.shape[1], 2 * x.shape[2]))
    for channel in range(x.shape[0]):
        out[channel // 4, channel % 4 // 2 :: 2, channel % 2 :: 2] = x[channel]
    return out


def as_arrays(network: torch.nn.Module) -> State:
    return {key: value.numpy() for key, value in network.state_dict().items()}
