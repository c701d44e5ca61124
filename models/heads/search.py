"""Global patch search of DCGU: finds the most similar patch of LR features anywhere in the frame.

Source: Huang et al., "Arbitrary-Scale Video Super-Resolution Guided by Dynamic Context", AAAI 2024,
Eq. 4 and 5. Locality-sensitive hashing (LSH) follows Andoni et al., "Practical and Optimal LSH for
Angular Distance", NIPS 2015, Sec. 3.
"""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.constants import cached

EMBEDDING = 16
"""Channels of the embeddings by which patches and pixels are compared."""

CHUNK = 64
"""Patches per chunk of the hash order. Attention is computed within a chunk."""

HASHES = 32
"""Maximum number of random directions; each gives two hash values."""

SEED = 0
"""Seed of the random directions. They are fixed, so that the search is deterministic."""

SHARPNESS = 8.0
"""Factor on the cosine similarity of two patches before the softmax."""


class HashedSearch(nn.Module):
    """Finds for every patch the other patch with the highest attention.

    A subclass defines `embeddings`.

    The paper leaves the sizes open. This implementation finds one patch (k = 1 in the paper), and
    sorts the patches by one round of hashing with up to `HASHES` directions. If the last chunk is
    not full, it extends back into the previous one.
    """

    def embeddings(self, patches: Tensor) -> tuple[Tensor, Tensor]:
        """The queries and keys of patches (N, M, pixels, C), (N, M, D) each."""
        raise NotImplementedError

    def arrange(self, patches: Tensor) -> tuple[Tensor, int]:
        """Sort patches (N, M, pixels, C) by their hashes.

        Returns their order, (N, M) int64, and the length of the chunks that it is cut into.
        """
        return lsh(patches.flatten(2)).argsort(dim=1, stable=True), min(patches.shape[1], CHUNK)

    def forward(self, patches: Tensor) -> tuple[Tensor, Tensor]:
        """Search all patches of a frame.

        Args:
            patches: (N, M, pixels, C).

        Returns:
            The index of the match of every patch, (N, M) int64; a patch matches itself only if it
            is the only one. And the attention of the match within its chunk, (N, M) in (0, 1].
        """
        queries, keys = self.embeddings(patches)
        count = patches.shape[1]
        order, size = self.arrange(patches.detach())
        chunks = -(-count // size)
        start = torch.arange(chunks, device=patches.device).mul(size).clamp(max=count - size)
        members = order[:, start[:, None] + torch.arange(size, device=patches.device)]
        batch = torch.arange(patches.shape[0], device=patches.device)[:, None, None]
        scores = queries[batch, members] @ keys[batch, members].mT / math.sqrt(EMBEDDING)
        diagonal = torch.eye(size, dtype=torch.bool, device=patches.device)
        attention, best = (
            scores.masked_fill(diagonal, torch.finfo(scores.dtype).min).softmax(dim=-1).max(dim=-1)
        )
        matches = members.gather(-1, best)
        rest = count - (chunks - 1) * size
        attention, matches = (
            torch.cat([x[:, :-1].flatten(1), x[:, -1, size - rest :]], dim=1)
            for x in (attention, matches)
        )
        return torch.zeros_like(matches).scatter(1, order, matches), torch.zeros_like(
            attention
        ).scatter(1, order, attention)


class CosineSearch(HashedSearch):
    """A search by the cosine similarity of patches, after the frame's mean patch is subtracted.

    Features have a large common part. Without centring, it gives nearly all patches the same hash.
    Queries and keys share one embedding, so a copy of a patch scores highest for any weights.

    Args:
        channels: width of the features.
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.embed = nn.Linear(channels, EMBEDDING, bias=False)
        nn.init.orthogonal_(self.embed.weight)

    def embeddings(self, patches: Tensor) -> tuple[Tensor, Tensor]:
        # A large `eps` bounds the gradient on flat frames, whose centred patches are all zero.
        keys = F.normalize(self.embed(patches).flatten(2), dim=-1, eps=1e-4)
        return keys * (SHARPNESS * math.sqrt(EMBEDDING)), keys

    def forward(self, patches: Tensor) -> tuple[Tensor, Tensor]:
        return super().forward(patches - patches.mean(dim=1, keepdim=True))


class PatchSearch(HashedSearch):
    """A search by the dot product of two embeddings, which stored networks use.

    The few keys with the largest norms attract most queries, so its matches are rarely similar.

    Args:
        channels: width of the features.
        patch: side of a patch in pixels.
    """

    def __init__(self, channels: int, patch: int) -> None:
        super().__init__()
        self.embed = nn.Linear(channels, EMBEDDING)
        self.phi = nn.Linear(patch * patch * EMBEDDING, EMBEDDING)
        # A bias of the keys would add the same value to all scores of a query.
        self.theta = nn.Linear(patch * patch * EMBEDDING, EMBEDDING, bias=False)

    @torch.no_grad()
    def tie(self) -> None:
        """Give queries and keys the same weights."""
        self.theta.weight.copy_(self.phi.weight)
        self.phi.bias.zero_()
        self.embed.bias.zero_()

    def embeddings(self, patches: Tensor) -> tuple[Tensor, Tensor]:
        embedded = self.embed(patches).flatten(2)
        return self.phi(embedded), self.theta(embedded)


def lsh(vectors: Tensor, count: int | None = None) -> Tensor:
    """Hash vectors by their direction (cross-polytope hash, Eq. 4).

    The hash is the index of the nearest in angle among random directions and their opposites.

    Args:
        vectors: (N, M, D), of any length.
        count: number of directions; by default one for every chunk, at most `HASHES`.

    Returns:
        (N, M) int64.
    """
    count = count or min(-(-vectors.shape[1] // CHUNK), HASHES)
    projected = vectors @ _directions(vectors.shape[2], count, vectors.dtype, vectors.device)
    return torch.cat([projected, -projected], dim=-1).argmax(dim=-1)


@cached(16)
def _directions(size: int, count: int, dtype: torch.dtype, device: torch.device) -> Tensor:
    """Return (size, count) standard normal numbers, drawn on the CPU to be the same everywhere."""
    generator = torch.Generator("cpu").manual_seed(SEED)
    drawn = torch.randn(size, count, generator=generator, dtype=torch.float64, device="cpu")
    return drawn.to(device, dtype)
