"""Long clips: passes as long as memory allows, and cuts that are found on the way."""

import numpy as np
import pytest

from pipelines import api
from pipelines.clips.cuts import Cuts, cuts, cuts_of, signature
from pipelines.restoring.speed import PLAIN
from pipelines.tools.footage import pieces, restorer
from tests.support import front_door
from tests.support.networks.spies import Spy


class Recurrent(Spy):
    """Skips frames as recurrent networks do, and runs out of memory above `most` frames."""

    skips = True
    most = 1000

    def forward(self, clip, kept):
        if clip.shape[1] > self.most:
            raise MemoryError
        return super().forward(clip)[:, kept.start : kept.stop]


def numbered(levels):
    return np.array(levels, np.uint8)[:, None, None, None] * np.ones((4, 4, 3), np.uint8)


def passes(network, levels, **options):
    frames = numbered(levels)
    restored = api.restore(api.Model(network, None, "cpu", PLAIN), frames, api.Options(**options))
    assert np.array_equal(restored, frames.repeat(2, 1).repeat(2, 2))
    return [(one[0], len(one)) for one in network.passes]


def test_passes_are_as_long_as_memory_allows_and_the_last_one_only_as_needed(monkeypatch):
    found = passes(Recurrent(), range(250))
    assert (
        found == [(0, 100), (90, 100), (180, 70)]
        and sum(length for _, length in found) <= 1.15 * 250
    )
    monkeypatch.setattr(pieces, "free_memory", lambda: 2 * 16 * (25_000 + 50 * (2_000 + 24 * 4)))
    assert passes(Recurrent(), range(100)) == [(0, 50), (40, 50), (80, 20)]
    monkeypatch.setattr(pieces, "free_memory", lambda: 0)
    assert passes(Recurrent(), range(40)) == [(0, 30), (20, 20)]


def test_a_chosen_window_and_other_networks_keep_their_passes():
    assert (
        passes(Recurrent(), range(40), window=30) == passes(Spy(), range(40)) == [(0, 30), (10, 30)]
    )


def test_passes_get_shorter_if_memory_runs_out(capsys):
    network = Recurrent()
    network.most = 30
    assert passes(network, range(50)) == [(0, 30), (20, 30)]
    assert "out of memory: continuing in passes of 30 frames" in capsys.readouterr().err


def test_cuts_are_found_in_the_one_reading_of_a_clip():
    read = []

    class Counted(api.InMemory):
        def frames(self):
            read.append(1)
            return super().frames()

    network, cuts, clip = (
        Recurrent(),
        Cuts(),
        Counted(numbered([10] * 7 + [200] * 5 + [90] * 6)),
    )
    work = restorer.Restorer(api.Model(network, None, "cpu", PLAIN), api.Options())
    assert len(list(work.frames(clip, work.sizes(clip), cuts, print))) == 18
    assert (
        cuts.found == [7, 12]
        and network.passes == [[10] * 7, [200] * 5, [90] * 6]
        and len(read) == 1
    )
    network.passes.clear()
    assert len(
        list(work.frames(clip, work.sizes(clip), Cuts(), print, first=13))
    ) == 5 and network.passes == [[90] * 6]


@pytest.mark.parametrize("seed", range(20))
def test_cuts_on_the_way_are_those_of_the_whole_clip(seed):
    rng = np.random.default_rng(seed)
    levels = np.repeat(rng.integers(0, 240, 12), rng.integers(1, 7, 12))
    frames = numbered(levels + rng.integers(0, 15, len(levels)))
    assert cuts(frames) == cuts_of([signature(frame) for frame in frames]) != []


@pytest.mark.slow
@pytest.mark.parametrize(("scale", "warns"), [(1, True), (2, False), (6, True)])
def test_a_scale_outside_the_training_gets_a_warning(scale, warns, vsr, tmp_path):
    clip = front_door.put(tmp_path / "in", front_door.moving(2, 16, 16))
    done = vsr("restore", clip, tmp_path / "out", "--weights", "lite_video_v2", "--scale", scale)
    assert done.code == 0 and ("trained for the scales 1.75" in done.out + done.err) == warns
