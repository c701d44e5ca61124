"""Names of runs, short enough for the narrow name column of MLflow's run table, and of the tags that all kinds of runs share."""

from __future__ import annotations

from collections.abc import Collection


def run_name(subject: str, corpus: str, degradation: str | None, corpora: Collection[str]) -> str:
    """`basicvsr_bi crf25_x4`, followed by the corpus if there are several.

    Args:
        subject: a method or a prior.
        corpus: the one that the run is about.
        degradation: None if the run is not about one.
        corpora: all those that runs of the experiment can be about.
    """
    return " ".join(
        part for part in (subject, degradation, corpus if len(corpora) > 1 else None) if part
    )


def device_tags(**devices: str | None) -> dict[str, str]:
    """The tags that say where a run worked, e.g. `vsr.device` for `device="cuda"`, without those that are unknown."""
    return {f"vsr.{name}": device for name, device in devices.items() if device}
