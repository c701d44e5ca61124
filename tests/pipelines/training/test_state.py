"""Files with the state of a training, on a full disk and damaged."""

from __future__ import annotations

from pathlib import Path

import pytest
import torch

from pipelines.support.errors import VSRError
from pipelines.training.state import load, newest, save


def test_a_state_is_written_completely_or_not_at_all(small_disk: Path) -> None:
    """The disk has room for one state and not for two more."""
    path, large = (
        small_disk / "state.pt",
        {"step": 1, "frozen": {}, "learners": {"x": torch.zeros(10**5)}},
    )
    save(large, path)
    save({**large, "step": 2}, path)
    assert {file.name for file in small_disk.iterdir()} == {"state.pt", "before_state.pt"}
    with pytest.raises(
        VSRError,
        match=r"state.pt cannot be written \(No space left on device\): make room on its disk",
    ):
        save({"step": 3, "learners": torch.zeros(10**6)}, path)
    assert load(path)["step"] == 2 and {file.name for file in small_disk.iterdir()} == {
        "state.pt",
        "before_state.pt",
    }


@pytest.mark.parametrize("kept", [0, 100])
def test_an_unreadable_state_falls_back_to_the_previous_one(tmp_path: Path, kept: int) -> None:
    path, said = tmp_path / "last.pt", list[str]()
    assert newest(path, said.append) is None
    save({"step": 4}, path)
    data = path.read_bytes()
    path.write_bytes(data[:kept])
    with pytest.raises(VSRError, match=r"last.pt cannot be read \(\w.*\): remove it to start over"):
        newest(path, said.append)
    path.write_bytes(data)
    save({"step": 8}, path)
    assert newest(path, said.append) == {"step": 8} and not said
    path.write_bytes(data[:kept])
    assert newest(path, said.append) == {"step": 4}
    assert said[0].startswith(
        f"resuming from the previous state, of step 4: the training state {path} cannot be read ("
    )
    path.unlink()  # as a kill between two renames leaves it
    assert newest(path, said.append) == {"step": 4} and len(said) == 1
