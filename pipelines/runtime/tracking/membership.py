"""Shows each git branch only its own runs in MLflow.

Branches share a run if they did the same work. Each adds a tag `vsr.branch.<branch>`, whose value
lists the suites that show the run on that branch. `vsr.suite` lists those of all branches. When no
branch uses a run any more, it is tagged `vsr.superseded`, and the user may delete it.

The functions here compute changes of tags, which `Run.tag` applies.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pipelines.runtime.branches import Branch, label

SUITE = "vsr.suite"
NO_SUITE = "none"

SUPERSEDED = "vsr.superseded"
"""The tag that is `true` for a run whose result is outdated or replaced on every branch."""

CURRENT = "vsr.current"
"""The opposite of `SUPERSEDED`. Only the runs of claims and viewer studies have it."""

_PREFIX = "vsr.branch."

Changes = dict[str, str | None]
"""New values of tags by name. None removes a tag."""


def tag_of(branch: str) -> str:
    """The name of the tag that the runs of a branch have."""
    return _PREFIX + label(branch)


def suite_list(suites: Iterable[str]) -> str:
    """Join names of suites like `|a|b|`, so that a search matches whole names; `none` if empty."""
    names = list(suites)
    return f"|{'|'.join(names)}|" if names else NO_SUITE


def of_suite(key: str, branch: Branch | None = None) -> str:
    """The MLflow search filter for the runs of the suite `key`, on one git branch or on any."""
    tag = tag_of(branch.name) if branch else SUITE
    return f"tags.`{tag}` LIKE '%|{key}|%'"


def is_member(tags: Mapping[str, str], branch: Branch) -> bool:
    """Whether a branch uses the run that has these tags."""
    return bool(leave(tags, branch))


def join(tags: Mapping[str, str], branch: Branch, suites: str | None = None) -> Changes:
    """Return the changes that make a run with these `tags` a current run of a branch.

    Args:
        suites: the `suite_list` of the run on this branch. None keeps the one that it has.
    """
    members = _members(tags, branch)
    own = tag_of(branch.name)
    suites = suites or members.get(own, NO_SUITE)
    members = _without(members, branch) | {own: suites}
    return _changes(tags, members)


def leave(tags: Mapping[str, str], branch: Branch) -> Changes:
    """Return the tag changes that take a run with these `tags` out of a branch.

    The result is empty if the branch does not use the run.
    """
    members = _members(tags, branch)
    others = _without(members, branch)
    return {} if others == members else _changes(tags, others)


def changed(tags: Mapping[str, str], wanted: Mapping[str, str | None]) -> Changes:
    """Those of the `wanted` values that a run with these `tags` does not have yet."""
    return {key: value for key, value in wanted.items() if tags.get(key) != value}


def _members(tags: Mapping[str, str], branch: Branch) -> dict[str, str]:
    """The branch tags of a run. A current run without any belongs to the default branch."""
    members = {key: value for key, value in tags.items() if key.startswith(_PREFIX)}
    is_current = tags.get(SUPERSEDED) != "true" and tags.get(CURRENT) != "false"
    if tags and is_current and not members:
        return {tag_of(branch.default): tags.get(SUITE, NO_SUITE)}
    return members


def _without(members: Mapping[str, str], branch: Branch) -> dict[str, str]:
    own = {tag_of(name) for name in branch.acts_for}
    return {key: value for key, value in members.items() if key not in own}


def _changes(tags: Mapping[str, str], members: Mapping[str, str]) -> Changes:
    """The tag changes after which a run's branch tags are exactly `members`.

    They include the tags that are derived from those: `SUITE`, `CURRENT` and `SUPERSEDED`.
    """
    wanted: Changes = {key: None for key in tags if key.startswith(_PREFIX)}
    wanted.update(members)

    suites: list[str] = []
    for _, listed in sorted(members.items()):
        suites += listed.split("|")[1:-1]
    if suites or SUITE in tags:
        wanted[SUITE] = suite_list(dict.fromkeys(suites))

    if CURRENT in tags:
        wanted[CURRENT] = "true" if members else "false"
    if SUPERSEDED in tags or not members:
        wanted[SUPERSEDED] = "false" if members else "true"
    return changed(tags, wanted)
