"""The patch search of DCGU against a plain one, and how HR pixels are grouped by LR pixel and put
in order again.
"""

from __future__ import annotations

import numpy as np
import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st

from models.heads import search
from models.heads.coordinates import axis
from models.heads.patches import assemble, group_axis
from models.heads.search import PatchSearch
from tests.references.plain_dcgu import plain_search
from tests.references.plain_layers import as_arrays

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other


def plain_hashed_search(patches: np.ndarray, layer: PatchSearch) -> list[int]:
    """Sort by hashes, split into chunks, of which the last has full size, and compare within each."""
    vectors = patches.reshape(len(patches), -1)
    along = (
        vectors
        @ search._directions(
            vectors.shape[1], min(-(-len(patches) // 64), 32), torch.float64, "cpu"
        ).numpy()
    )
    hashes = [
        int(np.argmax([*row, *-row]))
        for row in along / np.linalg.norm(vectors, axis=1, keepdims=True)
    ]
    order = sorted(range(len(patches)), key=lambda i: (hashes[i], i))
    found = [-1] * len(patches)
    for start in range(0, len(order), 64):
        members = order[start : start + 64] if start + 64 <= len(order) else order[-64:]
        best = plain_search(
            patches[members], {f"search.{key}": value for key, value in as_arrays(layer).items()}
        )
        for member, other in zip(members, best, strict=True):
            if member in order[start : start + 64]:
                found[member] = members[other]
    return found


@pytest.mark.parametrize("count", [65, 256, 1088])
def test_hashed_search_is_the_plain_one(count: int) -> None:
    torch.manual_seed(0)
    layer = PatchSearch(3, 2).double()
    patches = torch.randn(2, count, 4, 3, dtype=torch.float64)
    with torch.no_grad():
        found, attention = layer(patches)
    assert found.tolist() == [plain_hashed_search(clip.numpy(), layer) for clip in patches]
    assert attention.min() > 0 and attention.max() <= 1


def test_twins_find_each_other() -> None:
    """Identical patches have the same hash and the highest similarity. Neighbours in the frame are
    also neighbours in the hash order.
    """
    torch.manual_seed(0)
    layer = PatchSearch(16, 1).double()
    for part in (layer.embed, layer.phi, layer.theta):
        torch.nn.init.eye_(part.weight)
    torch.nn.init.zeros_(layer.embed.bias)
    torch.nn.init.zeros_(layer.phi.bias)
    ones = torch.nn.functional.normalize(torch.randn(1, 1024, 1, 16, dtype=torch.float64), dim=-1)
    twins = torch.cat([ones, ones], dim=1)
    with torch.no_grad():
        exact, _ = layer(torch.cat([ones[:, :32]] * 2, dim=1))
    assert (exact[0] == torch.arange(64).roll(32)).all()
    shuffled = torch.stack([torch.arange(1024), torch.arange(1024, 2048)], dim=1).flatten()
    with torch.no_grad():
        found, _ = layer(twins[:, shuffled])
    assert (found[0] == torch.arange(2048).view(-1, 2).flip(1).flatten()).all()


@given(count=st.integers(2, 300), batch=st.integers(1, 3), seed=st.integers(0, 9))
@settings(max_examples=40)
def test_every_patch_finds_another(count: int, batch: int, seed: int) -> None:
    torch.manual_seed(seed)
    layer = PatchSearch(2, 2)
    patches = torch.randn(batch, count, 4, 2)
    patches[:, : count // 2] = 0  # as black bars are
    with torch.no_grad():
        found, attention = layer(patches)
        again, _ = layer(patches)
    assert found.shape == attention.shape == (batch, count)
    assert (found >= 0).all() and (found < count).all() and (found != torch.arange(count)).all()
    assert (attention > 0).all() and torch.equal(found, again)


def test_a_single_patch_finds_itself() -> None:
    found, attention = PatchSearch(2, 2)(torch.randn(1, 1, 4, 2))
    assert found.item() == 0 and attention.item() == 1


@given(st.integers(1, 20), st.integers(0, 60), st.booleans())
def test_lines_hold_every_pixel_once(length: int, more: int, apart: bool) -> None:
    size = length + more
    found, order = group_axis(axis(length, size), apart)
    listed = [i for one in found for i in one.hr.flatten().tolist()]
    assert [listed[place] for place in order.tolist()] == list(range(size))
    assert len(listed) == size or not apart
    assert sorted(y for one in found for y in one.lr.tolist()) == list(range(length))
    for one in found:
        for y, pixels, phases in zip(
            one.lr.tolist(), one.hr.tolist(), one.phases.tolist(), strict=True
        ):
            assert {i * length // size for i in pixels} == {y}
            offsets = axis(length, size).offsets[phases].tolist()
            assert offsets == pytest.approx([i * length / size - y for i in pixels])


@pytest.mark.parametrize("apart", [True, False])
def test_maps_are_put_in_order(apart: bool) -> None:
    (rows, to_row), (columns, to_column) = (
        group_axis(axis(4, 9), apart),
        group_axis(axis(5, 15), apart),
    )
    parts = [
        [(x.hr[:, None, :, None] * 15 + y.hr[None, :, None, :]).reshape(1, -1) for y in columns]
        for x in rows
    ]
    assert assemble(parts, rows, columns, to_row, to_column).flatten().tolist() == list(
        range(9 * 15)
    )
