"""The aliases `best-<suite>` of the registered model, each of which belongs to one git branch.

The first branch that sets `best-<suite>` owns it, which a tag of the registered model records.
Every other branch gets `best-<suite>-<branch>`. Names of suites have no `-`, so these cannot clash.

A renamed branch keeps its alias. That of a deleted branch passes to the default branch, when that
next reports from a clone that knew the deleted one. To move an alias by hand, edit the model's tag
`vsr.owner.best-<suite>`, and run `dvc repro --force --single-item report` on the new branch.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass

from pipelines.runtime.branches import Branch, label
from pipelines.runtime.tracking import models, projects
from pipelines.runtime.tracking.connection import connect, translate_errors, uri
from pipelines.runtime.tracking.lookup import if_exists
from pipelines.runtime.tracking.runs import Run

log = logging.getLogger(__name__)

_OWNER = "vsr.owner."
"""Before an alias, the name of the registered model's tag whose value is the owning branch."""


@dataclass(frozen=True)
class SuiteAlias:
    """The alias that marks a suite's best method on one branch.

    Its methods raise `VSRError` if MLflow does not answer or reports an error.

    Args:
        model: the registered model, under this project's name.
        owner: the branch that owns `best-<suite>`; None if none does yet.
        existing: all aliases that the model has.
    """

    model: str
    suite: str
    branch: Branch
    owner: str | None
    existing: frozenset[str]

    @classmethod
    def find(cls, model: str, suite: str, branch: Branch) -> SuiteAlias:
        """Look up a suite's alias in MLflow's registry, as the git branch `branch` sees it.

        `model` is the registered model's default name, `vsr`. The alias need not exist yet.
        """
        with translate_errors(uri()):
            client = connect(uri())
            model = projects.scoped(client, model)
            registered = if_exists(client.get_registered_model, model)
        if registered is None:
            return cls(model, suite, branch, None, frozenset())
        plain = f"best-{suite}"
        owner = registered.tags.get(_OWNER + plain)
        if owner is None and plain in registered.aliases:  # as when it was set by hand
            owner = branch.default
        return cls(model, suite, branch, owner, frozenset(registered.aliases))

    @property
    def suffix(self) -> str:
        """`-<branch>` if another branch owns `best-<suite>`, else empty."""
        if self.owner is None or self.owner in self.branch.acts_for:
            return ""
        return f"-{label(self.branch.name)}"

    @property
    def name(self) -> str:
        """The alias's name on this branch: `best-<suite>`, or `best-<suite>-<branch>`."""
        return self._plain + self.suffix

    @property
    def _plain(self) -> str:
        return f"best-{self.suite}"

    def point_at(self, run: Run) -> bool:
        """Move the alias to the model version that a run has logged.

        Returns False, and changes nothing, if the run has logged none.
        """
        if not models.set_alias(self.model, self.name, run):
            return False
        if self.suffix and self.name not in self.existing:
            log.info(
                "MLflow: models:/%s@%s stays with the branch %s, which its tag %s names.",
                self.model,
                self._plain,
                self.owner,
                _OWNER + self._plain,
            )
        self._record_owner()
        self._remove_earlier_names()
        return True

    def remove(self, reason: str) -> None:
        """Remove the alias if it exists, and print the reason. The branch still owns its name."""
        if self.name in self.existing:
            self._record_owner()
            models.delete_alias(uri(), self.model, self.name, reason)
        self._remove_earlier_names()

    def _record_owner(self) -> None:
        if self.suffix:
            return
        with translate_errors(uri()):
            connect(uri()).set_registered_model_tag(
                self.model, _OWNER + self._plain, self.branch.name
            )
        if self.owner not in (None, self.branch.name):
            log.info(
                "MLflow: models:/%s@%s passes from the branch %s, which is gone, to %s.",
                self.model,
                self._plain,
                self.owner,
                self.branch.name,
            )

    def _remove_earlier_names(self) -> None:
        """Remove the aliases that this branch had before it was renamed, or became the owner."""
        for name in (self.branch.name, *self.branch.former_names):
            earlier = f"{self._plain}-{label(name)}"
            if earlier != self.name and earlier in self.existing:
                models.delete_alias(uri(), self.model, earlier, f"it is now called {self.name}")
