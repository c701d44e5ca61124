"""Finds what a network needs that a comparison lists by its own name, and not by a paper's word."""

from __future__ import annotations

from pipelines.params.comparisons.generated import shipped_methods
from pipelines.params.comparisons.schema import ComparedMethod, Size
from pipelines.params.comparisons.table import Needs, Stage, table
from pipelines.params.corpora import RENDERED
from pipelines.params.methods import DOUBLING, Profile
from pipelines.params.priors import NO_PRIOR, names_in


def in_table(chosen: ComparedMethod, size: Size) -> Needs | None:
    """The entry of a network that needs several stages or a prior; None for any other.

    The entries are for ordinary video, and for the network's usual profiles.
    """
    if chosen.profile or RENDERED in names_in(chosen.prior or NO_PRIOR):
        return None
    if size == "published":  # the small networks of the papers have other profiles than `small`
        for paper in table().methods.values():
            if paper.published.stages[-1].method == chosen.method:
                return paper.published
    return table().networks.get(chosen.method, {}).get(size)


def stage_of(chosen: ComparedMethod, name: str, profile: Profile) -> Stage:
    """The only stage of a network that trains the profile `name`."""
    takes_windows = profile.network and profile.network.takes == "window"
    interpolates = chosen.method in DOUBLING and not chosen.profile
    return Stage(
        method=chosen.method,
        profile=name,
        keeps=["clip_length"] if takes_windows else [],
        training={"drop_frames": True} if interpolates else {},
    )


def parts_of(method: str, profile: Profile) -> list[str]:
    """The pretrained parts of a shipped network, which its recipe gives their own learning rate.

    A user's network may have a module of such a name too, but with other layers.
    """
    if method not in shipped_methods() or profile.training is None:
        return []
    prefixes = [group.prefix for group in profile.training.groups]
    return [part for part in table().parts if f"{part}." in prefixes]
