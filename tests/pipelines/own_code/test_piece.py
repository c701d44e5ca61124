"""The rules that `Piece` applies to every kind of a user's code."""

import pickle
import random
import textwrap

import numpy as np
import pytest
import torch

from pipelines.own_code import OwnCodeError, Piece
from pipelines.params.own_code import OwnCode

FRAME = torch.full((1, 3, 4, 4), 0.5)


@pytest.fixture
def piece_of(tmp_path):
    """Write source code to networks/mine.py, and return the piece of its `Mine` or `mine`."""

    def make(source, **keys):
        (tmp_path / "networks").mkdir(exist_ok=True)
        (tmp_path / "networks/mine.py").write_text(textwrap.dedent(source).lstrip())
        name = "Mine" if "class Mine" in source else "mine"
        return Piece(OwnCode(code=f"networks/mine.py:{name}", **keys), "the step", root=tmp_path)

    return make


KEEPS_STATE = """
    import numpy as np, torch
    calls = 0
    seen = []
    class Mine(torch.nn.Module):
        shared = 0
        def __init__(self):
            super().__init__()
            self.register_buffer("total", torch.zeros(()))
            self.array = np.zeros(1)
            self.history = {"frames": []}
        def forward(self, frame, memo=[]):
            global calls
            calls += 1
            Mine.shared += 1
            self.total += 1
            self.array += 1
            self.late = getattr(self, "late", 0) + 1
            for each in seen, memo, self.history["frames"]:
                each.append(frame)
            lengths = map(len, (seen, memo, self.history["frames"]))
            return {calls, Mine.shared, int(self.total), int(self.array[0]), self.late, *lengths}
"""


def test_state_lasts_for_one_clip(piece_of):
    piece = piece_of(KEEPS_STATE)
    for _ in range(3):
        piece.reset()
        assert [piece(FRAME), piece(FRAME)] == [{1}, {2}]


DRAWS = """
    import random, numpy as np, torch
    class Mine:
        def __init__(self):
            self.own = np.random.default_rng()
        def __call__(self):
            return random.random(), np.random.rand(), torch.rand(()).item(), self.own.random()
"""


def test_draws_depend_only_on_the_seed(piece_of):
    piece = piece_of(DRAWS)
    piece.reset((7, 1))
    first, second = piece(), piece()
    piece.reset((7, 2))
    other = piece()
    on_worker = pickle.loads(pickle.dumps(piece))
    on_worker.reset((7, 1))
    assert on_worker() == first
    random.random(), np.random.rand(), torch.rand(())
    assert on_worker() == second
    assert len({*first, *second, *other}) == 12


def test_the_callers_generators_are_left_alone(piece_of):
    def draws_after(work):
        random.seed(1), np.random.seed(1), torch.manual_seed(1)
        work()
        return random.random(), np.random.rand(), torch.rand(()).item()

    assert draws_after(piece_of(DRAWS)) == draws_after(lambda: None)


def test_a_function_gets_its_options_and_a_copy_of_its_input(piece_of):
    source = "def mine(frame, gain, size=(1, 1)): return frame.mul_(gain), size"
    piece = piece_of(source, options={"gain": 2, "size": [2, 3]})
    result, size = piece(FRAME)
    assert (result.mean(), FRAME.mean(), size) == (1, 0.5, (2, 3))
    piece.reset(options={"gain": 4})
    assert piece(FRAME)[0].mean() == 2


def test_an_optimiser_is_created_with_further_arguments():
    weight = torch.nn.Parameter(torch.zeros(1))
    entry = OwnCode(code="torch.optim.SGD", options={"momentum": 0.9})
    optimiser = Piece(entry, "the optimiser").create([weight], lr=0.5)
    assert (optimiser.defaults["lr"], optimiser.defaults["momentum"]) == (0.5, 0.9)


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("return 1 / 0", r"fails: ZeroDivisionError: division by zero \(.*mine.py, line 2"),
        ("return frame[0]", r"\(3, 4, 4\) instead of .* \(1, C, 4, 4\) \(.*mine.py, line 2\)"),
        ("return frame.numpy()", "a NumPy array of shape"),
        ("return frame.byte()", "torch.uint8 instead of floating-point"),
        ("return frame / 0", "NaN or infinity"),
    ],
)
def test_a_fault_is_one_sentence(piece_of, body, message):
    piece = piece_of(f"def mine(frame):\n    {body}\n")
    with pytest.raises(OwnCodeError, match=message):
        piece.tensor(piece(FRAME), (1, "C", 4, 4))


def test_a_misspelt_option_gets_a_suggestion(piece_of):
    piece = piece_of("def mine(frame, gain=1): ...", options={"gian": 2})
    with pytest.raises(OwnCodeError, match="mine.py:mine cannot be created: .*did you mean 'gain'"):
        piece.reset()
