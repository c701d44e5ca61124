"""Keeps `vsr clean` from deleting a checkpoint that another git branch could continue.

Only checking that branch out would tell for certain. So only the recipes are compared, which may
keep a checkpoint needlessly, but never deletes one that is needed.
"""

from __future__ import annotations

import tempfile
from functools import cached_property
from pathlib import Path

from pipelines import params
from pipelines.graph.stage_name import StageName
from pipelines.own_code import observed
from pipelines.params.inheritance import DEFAULTS
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.git import git
from pipelines.support import checkout
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError

_RECIPE = "recipe"
"""The file beside a checkpoint with the `_recipe` of its experiment."""

_SETTINGS = (Path("params.yaml"), DEFAULTS, *params.FILES.values())
_GENERATED = (lockfile.LOCK, observed.FILE, checkout.CELLS)
_OF_LENGTH = {"training": {"iterations", "periods", "losses"}}
"""The keys of a profile in which a longer training may differ."""


def note(folder: Path, loaded: params.Params, stage: str) -> None:
    """Record the recipe of an experiment's stage in the folder of its checkpoints."""
    experiment = StageName(stage).key
    if experiment in loaded.experiments:
        (folder / _RECIPE).write_text(_recipe(loaded, experiment))


def _recipe(loaded: params.Params, experiment: str) -> str:
    """A digest of an experiment's profile, which stays the same if it is trained for longer."""
    profile = loaded.profile_of(experiment)
    return digests.of_text(profile.model_dump_json(exclude=_OF_LENGTH, exclude_defaults=True))


class OtherBranches:
    """The branches and stashes of a workspace whose files differ from the checked-out ones.

    The current branch is among them while it has uncommitted edits.
    """

    def __init__(self, root: Path) -> None:
        self._root = root

    def user_of(self, folder: Path) -> str | None:
        """The name of a branch that may go on from the checkpoints in a folder; None if none can."""
        recipe = (folder / _RECIPE).read_text() if (folder / _RECIPE).is_file() else None
        for branch, recipes in self._recipes.items():
            if recipe is None or recipes is None or recipe in recipes:
                return branch
        return None

    @cached_property
    def _recipes(self) -> dict[str, set[str] | None]:
        """The recipes of each branch's experiments; None if this release cannot read them."""
        names = ("for-each-ref", "--format=%(refname:short)", "refs/heads", "refs/remotes")
        branches = (git(self._root, *names) or "").split()
        branches += (git(self._root, "stash", "list", "--format=%gd") or "").split()
        compared = [".", *(f":(exclude){file}" for file in _GENERATED)]
        recipes = {}
        for branch in branches:
            if git(self._root, "diff", "--quiet", branch, "--", *compared) is None:
                recipes[branch] = self._recipes_of(branch)
        return recipes

    def _recipes_of(self, branch: str) -> set[str] | None:
        with tempfile.TemporaryDirectory(prefix="vsr-branch-") as folder:
            for file in _SETTINGS:
                if text := git(self._root, "show", f"{branch}:./{file.as_posix()}"):
                    Path(folder, file).parent.mkdir(exist_ok=True)
                    Path(folder, file).write_text(text, encoding="utf-8")
            if not Path(folder, "params.yaml").is_file():
                return set()
            try:
                loaded = params.load(Path(folder, "params.yaml"))
            except VSRError:
                return None
        return {_recipe(loaded, experiment) for experiment in loaded.experiments}
