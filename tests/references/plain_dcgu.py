"""DCGU as a slow second implementation in NumPy, one HR pixel at a time."""

from __future__ import annotations

from typing import Any

import numpy as np

from tests.references.plain_edvr import sigmoid
from tests.references.plain_layers import State, convolve, leaky, stretch, warp


def softmax(x: np.ndarray) -> np.ndarray:
    weights = np.exp(x - x.max())
    return weights / weights.sum()


def perceptron(x: np.ndarray, state: State, name: str) -> np.ndarray:
    hidden = np.maximum(state[f"{name}.layers.0.weight"] @ x + state[f"{name}.layers.0.bias"], 0)
    return state[f"{name}.layers.2.weight"] @ hidden + state[f"{name}.layers.2.bias"]


def bicubic(x: np.ndarray, height: int, width: int) -> np.ndarray:
    """Keys' kernel at the centre of every output pixel, with symmetric padding."""

    def matrix(old: int, new: int) -> np.ndarray:
        made = np.zeros((new, old))
        for i in range(new):
            centre = (i + 0.5) * old / new - 0.5
            for tap in range(int(np.floor(centre)) - 1, int(np.floor(centre)) + 3):
                d = abs(centre - tap)
                weight = (
                    1.5 * d**3 - 2.5 * d**2 + 1
                    if d <= 1
                    else -0.5 * d**3 + 2.5 * d**2 - 4 * d + 2
                    if d < 2
                    else 0
                )
                at = tap % (2 * old)
                made[i, at if at < old else 2 * old - 1 - at] += weight
        return made

    return np.einsum("ih,chw,jw->cij", matrix(x.shape[1], height), x, matrix(x.shape[2], width))


def mirrored(index: int, length: int) -> int:
    period = max(2 * length - 2, 1)
    return min(index % period, period - index % period) if length > 1 else 0


def plain_search(patches: np.ndarray, state: State) -> list[int]:
    """For every patch of (M, pixels, C), the index of the best match among all others."""
    embedded = patches @ state["search.embed.weight"].T + state["search.embed.bias"]
    embedded = embedded.reshape(len(patches), -1)
    query = embedded @ state["search.phi.weight"].T + state["search.phi.bias"]
    key = embedded @ state["search.theta.weight"].T
    others = [[j for j in range(len(patches)) if j != i] for i in range(len(patches))]
    return [max(others[i], key=lambda j: query[i] @ key[j], default=i) for i in range(len(patches))]


def unit(x: np.ndarray) -> np.ndarray:
    return x / max(np.linalg.norm(x), 1e-12)


def plain_metasr(lr: np.ndarray, y: int, x: int, place: np.ndarray, state: State) -> np.ndarray:
    """Apply the 3x3 filter of an HR pixel at the given position to the zero-padded features."""
    filters = perceptron(place, state, "enlarged.imnet").reshape(len(lr), 3, 3, 16)
    padded = np.pad(lr, ((0, 0), (1, 1), (1, 1)))
    return np.einsum("cij,cijo->o", padded[:, y : y + 3, x : x + 3], filters)


def plain_dcgu(
    features: list[np.ndarray],
    flows: list[np.ndarray],
    size: tuple[int, int],
    state: State,
    options: dict[str, Any],
) -> list[np.ndarray]:
    channels, height, width = features[0].shape
    side = options["patch"]
    down, along = -(-height // side), -(-width // side)
    scale = np.sqrt(size[0] * size[1] / (height * width))
    reach = int(np.sqrt(options["neighbours"])) // 2
    restored: list[np.ndarray] = []
    before: np.ndarray | None = None
    for t, lr in enumerate(features):
        context = bicubic(lr, *size)
        if (
            before is not None
            and options["context"] == "confidence"
            and options["points"] != "square"
        ):
            flow = stretch(flows[t - 1], *size, corners=False)
            warped = warp(
                before,
                np.stack([flow[0] * size[1] / width, flow[1] * size[0] / height]),
                border=False,
            )
            judged = leaky(convolve(np.concatenate([context, warped]), state, "confidence.0"))
            confidence = sigmoid(convolve(judged, state, "confidence.1"))
            context = confidence * context + (1 - confidence) * warped

        def at(y: int, x: int, lr: np.ndarray = lr) -> np.ndarray:
            return lr[:, mirrored(y, height), mirrored(x, width)]

        def patch(index: int) -> np.ndarray:
            top, left = side * (index // along), side * (index % along)
            return np.array([at(top + i, left + j) for i in range(side) for j in range(side)])

        found = (
            plain_search(np.array([patch(i) for i in range(down * along)]), state)
            if options["gps"]
            else []
        )
        hr = np.zeros((channels, *size))
        for i in range(size[0]):
            for j in range(size[1]):
                y, x = i * height // size[0], j * width // size[1]
                place = np.array([i * height / size[0] - y, j * width / size[1] - x, 1 / scale])
                whole = range(-reach, reach + 1)
                centre = (
                    (i + 0.5) * height / size[0] - y - 0.5,
                    (j + 0.5) * width / size[1] - x - 0.5,
                )
                tents = [[max(0, 1 - abs(tap - middle)) for tap in whole] for middle in centre]
                spatial = perceptron(place, state, "filters").reshape(
                    2 * reach + 1, 2 * reach + 1, channels
                )
                spatial = spatial + np.outer(*tents)[..., None]
                points = {(a, b, 0): at(y + a, x + b) for a in whole for b in whole}
                if found:
                    other = found[y // side * along + x // side]
                    top, left = (
                        side * (other // along) + y % side,
                        side * (other % along) + x % side,
                    )
                    near = range(-min(reach, 1), min(reach, 1) + 1)
                    points |= {(a, b, 1): at(top + a, left + b) for a in near for b in near}
                kept, similarity = set(points), dict.fromkeys(points, 0.0)
                if options["points"] == "searched":
                    if options["context"] == "metasr":
                        query = unit(plain_metasr(lr, y, x, place, state))
                    else:
                        query = unit(state["query.weight"] @ context[:, i, j])
                    cosines = [
                        4 * query @ unit(state["key.weight"] @ point) for point in points.values()
                    ]
                    similarity = dict(zip(points, softmax(np.array(cosines)), strict=True))
                    if options["gate"]:
                        every = np.array(list(similarity.values()))
                        least = sigmoid(perceptron(every, state, "threshold"))[0] * every.max()
                        kept = {k for k in kept if similarity[k] >= least}
                # The weights of places without a point are those of the pixel itself.
                factors = (1, state.get("match_weight"))
                weights = {k: factors[k[2]] * spatial[k[0] + reach, k[1] + reach] for k in kept}
                rest = spatial.sum((0, 1)) - sum(weights.values(), np.zeros(channels))
                sums = sum((weights[k] * points[k] for k in kept), rest * at(y, x))
                if options["range_filter"] == "similarity":
                    most = sum(similarity[k] for k in kept)
                    sums = sums + state["delta"] * sum(
                        similarity[k] / most * points[k] for k in kept
                    )
                elif options["range_filter"] == "distance":
                    away = {k: np.linalg.norm(points[k] - context[:, i, j]) for k in kept}
                    sums = sums - state["delta"] * sum(away[k] * points[k] for k in kept)
                hr[:, i, j] = sums
        restored.append(convolve(leaky(convolve(hr, state, "conv_hr")), state, "conv_last"))
        before = hr
    return restored
