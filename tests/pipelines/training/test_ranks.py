"""A user's network on several ranks."""

from types import SimpleNamespace

import pytest
import torch
from torch import distributed, nn
from torch.utils.checkpoint import checkpoint

from models import Network
from pipelines.training import loop
from pipelines.training.learners import Learner
from tests.support.moving import training
from tests.support.processes import run_ranks


class Awkward(Network):
    """Has both kinds of checkpointing, BatchNorm, an unused layer, and one that only sample 1 uses."""

    wraps_foreign = True
    allows_shortcuts = False

    def __init__(self):
        super().__init__()
        self.first, self.twice, self.rare, self.unused = (nn.Linear(3, 3) for _ in range(4))
        self.norm = nn.BatchNorm1d(3)

    def forward(self, sample):
        values = self.first(torch.rand(5, 3, generator=torch.Generator().manual_seed(sample)))
        for reentrant in True, True, False:
            values = checkpoint(self.twice, values.sin(), use_reentrant=reentrant)
        return values + self.norm(values) + (self.rare(values) if sample else 0)


def train(rank=0, world=1):
    torch.manual_seed(0)
    network, recipe, validated = Awkward(), training(iterations=3, batch=2, groups=[]), []
    task = SimpleNamespace(
        learners=[Learner("restorer", network, recipe)],
        frozen={},
        views=[0, 1],
        batch=lambda step, indices, device: {"samples": torch.tensor(list(indices))},
        loss=lambda name, batch: {
            "loss": torch.stack([*map(network, batch["samples"].tolist())]).square().mean()
        },
        validate=lambda final, view, device: final.norm.running_mean.clone(),
        summary=lambda found, step: (validated.append(found) or {}, {}),
    )
    loop.fit(task, recipe, rank=rank, world=world, on_validate=lambda *_: None)
    return dict(network.named_parameters()), task.learners[0].final.norm.running_mean, validated


def _rank(rank, folder):
    distributed.init_process_group(
        "gloo", init_method=f"file://{folder}/meet", rank=rank, world_size=2
    )
    torch.save(train(rank, 2), folder / f"{rank}.pt")
    distributed.destroy_process_group()


@pytest.mark.slow
def test_two_ranks_train_as_one_and_validate_the_saved_network(tmp_path):
    run_ranks(_rank, tmp_path)
    (first, saved, validated), (second, *_) = (torch.load(tmp_path / f"{n}.pt") for n in (0, 1))
    torch.testing.assert_close(first, second, rtol=0, atol=0)
    torch.testing.assert_close(first, train()[0])
    assert saved.any()
    assert [torch.equal(mean, saved) for mean in validated[-1]] == [True, True]
