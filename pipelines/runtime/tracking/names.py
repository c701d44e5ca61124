"""Run names that fit the narrow name column of MLflow's run table, and tags that all runs share."""

from __future__ import annotations

from collections.abc import Collection


def run_name(subject: str, corpus: str, degradation: str | None, corpora: Collection[str]) -> str:
    """Build an MLflow run name like `basicvsr_bi crf25_x4`, plus the corpus if there are several.

    Args:
        subject: a method or a prior.
        corpus: the run's corpus.
        degradation: the run's degradation, or None.
        corpora: all corpora that runs of this MLflow experiment can have.
    """
    parts = [subject]
    if degradation:
        parts.append(degradation)
    if len(corpora) > 1:
        parts.append(corpus)
    return " ".join(parts)


def device_tags(**devices: str | None) -> dict[str, str]:
    """Build MLflow tags for a run's devices, e.g. `vsr.device` from `device="cuda"`; skip None."""
    return {f"vsr.{name}": device for name, device in devices.items() if device}
