"""Lets the variables of a user's networks and losses behave as in a plain, uninterrupted loop.

A flag, a counter or a running mean that is no buffer is missing from PyTorch's state dict. So a
checkpoint also holds every variable that the training has changed, as plain data. Where a training
must still differ from a plain loop, a warning names the variables.

That covers numbers, texts, tensors, arrays, random generators, and lists and dicts of these. A
resumed training creates an iterator anew, and so any object that was created after `__init__`. With
several workers or micro-batches, a step counts once, but a statistic sees only a part of the batch.
A checkpoint of release 0.9 or earlier holds no variables.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

import torch
from torch import distributed, nn

from models import Network
from models.common.foreign import plain
from models.common.foreign.state import Snapshot, sources_of
from models.common.registry import is_foreign
from pipelines.own_code import Piece
from pipelines.own_code.inventory import Inventory
from pipelines.params import Training
from pipelines.support.console.notes import Note, briefly, show
from pipelines.training import attributes
from pipelines.training.learners import Learner

Saved = dict[str, Any]
"""The changed variables of one network or loss.

- `values`: by name, whether the value was changed in place, and the result of `plain.encode`.
- `lost`: the names of those that cannot be stored.
"""

_OWN = "self."
"""Begins the names of the variables that a copy of a network does not share with it."""


class Tracked:
    """The variables of one network or loss, compared with their values at the start.

    Args:
        code: the network, or the loss's function or object.
        is_network: whether its state dict is saved elsewhere.
    """

    def __init__(self, code: Any, is_network: bool) -> None:
        self.code = code
        self._is_network = is_network
        self._start = self.inventory()

    def save(self) -> Saved:
        """Return the variables that have changed since the start."""
        now = self.inventory()
        values = {}
        lost = []
        for name in now.changed_since(self._start):
            variable, first = now.variables.get(name), self._start.variables.get(name)
            in_place = bool(variable and first and variable.value is first.value)
            if variable and variable.is_plain and (in_place or self._start.setter(name)):
                values[name] = in_place, plain.encode(variable.value)
            else:
                lost.append(name)
        return {"values": values, "lost": lost}

    def restore(self, saved: Saved, device: torch.device) -> list[str]:
        """Set the variables to a result of `save`, and return the names of those that it lacks."""
        lost = list(saved["lost"])
        for name, (in_place, data) in saved["values"].items():
            value = plain.decode(data, device)
            first = self._start.variables.get(name)
            if in_place and first and type(first.value) in (type(value), nn.Parameter):
                plain.overwrite(first.value, value)
            elif assign := self._start.setter(name):
                assign(value)
            else:
                lost.append(name)
        return lost

    @contextmanager
    def shielded(self, device: torch.device) -> Iterator[list[str]]:
        """Undo what the block changes through a copy of the code, such as a global variable.

        Yields a list, which afterwards names the changes that could not be undone.
        """
        before = self.inventory()
        copies = {}
        for name, variable in before.variables.items():
            if variable.is_plain and not name.startswith(_OWN):
                copies[name] = plain.decode(plain.encode(variable.value), device)
        remaining: list[str] = []
        yield remaining
        for name in self.inventory().changed_since(before):
            if name in copies:
                variable = before.variables[name]
                plain.overwrite(variable.value, copies[name])
                if variable.assign:
                    variable.assign(variable.value)
            elif not name.startswith(_OWN):
                remaining.append(name)

    def inventory(self) -> Inventory:
        """The variables as they are now."""
        weights = self.code.state_dict(keep_vars=True).values() if self._is_network else ()
        return Inventory(self.code, skipped=set(map(id, weights)))


class OwnVariables:
    """The variables of all foreign code in a training. Create it before the first step.

    Args:
        learners: those with a foreign network are covered.
        losses: the user's losses, by the names of their terms. They are loaded here.
        device: where the training runs.
        is_divided: whether several ranks or micro-batches share a batch.
        warns: whether this rank shows the warnings.
    """

    def __init__(
        self,
        learners: Sequence[Learner],
        losses: Mapping[str, Piece],
        device: torch.device,
        is_divided: bool,
        warns: bool,
    ) -> None:
        # With its index, as the batches will have it: another name would load the losses again.
        self._device = torch.empty(0, device=device).device
        self._is_divided = is_divided
        self._warns = warns
        self._said: set[str] = set()
        self._resumed_without = False
        self._tracked: dict[str, Tracked] = {}
        for learner in learners:
            if is_foreign(learner.network):
                self._tracked[f"the {learner.name}"] = Tracked(learner.network, is_network=True)
        self._losses = list(losses.values())
        for name, piece in losses.items():
            self._tracked[f"the loss {name}"] = Tracked(piece.to(self._device).load(), False)

    def state(self) -> dict[str, Saved]:
        """Return what a checkpoint holds, and warn where that differs from a plain loop."""
        state = {owner: tracked.save() for owner, tracked in self._tracked.items()}
        for owner, saved in state.items():
            changed = [*saved["values"], *saved["lost"]]
            self._warn(
                f"a checkpoint cannot hold {{}} of {owner}, so a resumed training will create that "
                "anew: unless it is only a cache, keep it in numbers, tensors, lists or dicts",
                saved["lost"],
            )
            if self._is_divided:
                self._warn(
                    f"{owner} changes {{}} while it sees only a part of each batch: a flag, a "
                    "counter or a cache is unaffected, but a statistic of the samples will differ "
                    "from that of the whole batch",
                    changed,
                )
            if self._resumed_without:
                self._warn(
                    f"an earlier release wrote the checkpoint, so the training resumed without {{}} "
                    f"of {owner}: unless that is only a cache, train again from the start",
                    changed,
                )
        return state

    def restore(self, state: Mapping[str, Saved] | None) -> None:
        """Set the variables to those of a checkpoint; None if it is of an earlier release."""
        self._resumed_without = state is None
        for owner, tracked in self._tracked.items():
            if state and owner in state:
                self._warn(
                    f"the training resumes without {{}} of {owner}: unless that is only a cache, "
                    "its result will differ from that of an uninterrupted training",
                    tracked.restore(state[owner], self._device),
                )

    @contextmanager
    def validating(self, learner: Learner) -> Iterator[None]:
        """Keep the block's calls of copies of a learner's network from changing the training."""
        tracked = self._tracked.get(f"the {learner.name}")
        if tracked is None:
            yield
            return
        with tracked.shielded(self._device) as remaining:
            yield
        self._warn(
            "validating changes {}, which the training uses too: unless that is only a cache, keep "
            "it on `self`",
            remaining,
        )

    def save_attributes(
        self, learner: Learner, recipe: Training, group: distributed.ProcessGroup | None = None
    ) -> attributes.Needed:
        """Add the plain attributes that a learner's network needs to its state dict.

        The moving average gets them too. If there is a `group`, all its ranks must call this, and
        they get the attributes of rank 0, as they get its buffers.
        """
        network, final = learner.network, learner.final
        needed = [attributes.Needed()]
        if f"the {learner.name}" not in self._tracked or not hasattr(network, "options"):
            return needed[0]
        assert isinstance(network, Network) and isinstance(final, Network)
        network.keep_attributes(None)
        if group is None or group.rank() == 0:
            new_instance: Any = partial(learner.to_validate, network)
            with self.validating(learner):
                needed[0] = attributes.needed_by(network, recipe, new_instance)
        if group is not None:
            distributed.broadcast_object_list(needed, group=group)
        network.keep_attributes(needed[0].packed)
        final.keep_attributes(needed[0].packed)
        return needed[0]

    @contextmanager
    def unchanged(self) -> Iterator[None]:
        """Undo the changes of the block, so that a step counts once however many passes it takes."""
        snapshots = [piece.snapshot() for piece in self._losses]
        for tracked in self._tracked.values():
            if isinstance(tracked.code, nn.Module) and is_foreign(tracked.code):
                snapshots.append(Snapshot(tracked.code, sources_of(tracked.code)))
        try:
            yield
        finally:
            for snapshot in snapshots:
                snapshot.restore()

    @property
    def has_code(self) -> bool:
        """Whether the training has a foreign network or loss."""
        return bool(self._tracked)

    @contextmanager
    def watching(self) -> Iterator[list[str]]:
        """Yield a list, which afterwards names the variables that the block has changed."""
        before = [(tracked, tracked.inventory()) for tracked in self._tracked.values()]
        changed: list[str] = []
        yield changed
        for tracked, inventory in before:
            changed += tracked.inventory().changed_since(inventory)

    def _warn(self, template: str, names: Sequence[str]) -> None:
        """Show a warning once, with the names in place of `{}`, if there are any."""
        if names and self._warns and template not in self._said:
            self._said.add(template)
            quoted = briefly([f"`{name}`" for name in names])
            show([Note(template.replace("{}", quoted), "warning")])
