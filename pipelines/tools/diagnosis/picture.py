"""Plots a diagnosis: spectrum, kernel, noise against level, quantiser over time, and cuts."""

from __future__ import annotations

import math
import os
from pathlib import Path

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from pipelines.degradations.estimation.estimate import Estimate
from pipelines.degradations.estimation.spectra import luma
from pipelines.support.disk.atomic import temporary_path
from pipelines.tools.diagnosis import noise
from pipelines.tools.diagnosis.diagnose import Diagnosis
from pipelines.tools.diagnosis.words import rows

REACH = 6
"""Half-width of the kernel plot, in pixels of the clip."""


def draw(path: Path, one: Diagnosis) -> None:
    """Plot the diagnosis `one` and write the figure to `path` as a PNG."""
    figure = Figure(figsize=(13, 8), layout="constrained")
    figure.suptitle(one.name)
    plots = figure.subplots(2, 3)
    _frame(plots[0, 0], one)
    _spectrum(plots[0, 1], one)
    _kernel(plots[0, 2], one)
    _noise(plots[1, 0], one)
    _quantisers(plots[1, 1], one)
    words = "\n".join(f"{label}: {text}" for label, text in rows(one))
    plots[1, 2].axis("off")
    plots[1, 2].text(0, 1, words, va="top", fontsize=7, wrap=True)
    save(figure, path)


def save(figure: Figure, path: Path) -> None:
    """Write a figure as a PNG, atomically."""
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = temporary_path(path, ".new.png")
    try:
        figure.savefig(temporary, dpi=110, metadata={"Software": None})
        os.replace(temporary, path)
    finally:
        temporary.unlink(missing_ok=True)


def _frame(plot: Axes, diagnosis: Diagnosis) -> None:
    plot.imshow(diagnosis.seen.kept[len(diagnosis.seen.kept) // 2])
    plot.set(title="frame", xticks=[], yticks=[])


def _spectrum(plot: Axes, diagnosis: Diagnosis) -> None:
    plane = luma(diagnosis.seen.kept[len(diagnosis.seen.kept) // 2])
    window = np.outer(np.hanning(plane.shape[0]), np.hanning(plane.shape[1]))
    power = np.log10(np.abs(np.fft.fftshift(np.fft.fft2((plane - plane.mean()) * window))) ** 2 + 1)
    plot.imshow(power, extent=(-0.5, 0.5, 0.5, -0.5), cmap="magma", aspect="auto")
    plot.set(title="spectrum, log power", xlabel="cycles per pixel")


def _kernel(plot: Axes, diagnosis: Diagnosis) -> None:
    across, along, theta = (
        diagnosis.estimate("blur", name) for name in ("sigma_x", "sigma_y", "theta")
    )
    plot.set(
        title="blur kernel at 1σ and 2σ, pixels",
        xlim=(-REACH, REACH),
        ylim=(REACH, -REACH),
        aspect="equal",
    )
    if not (across and along):
        return
    turns = np.linspace(0, 2 * math.pi, 200)
    angle = theta.value if theta else 0.0
    for times in (1, 2):
        x, y = times * across.value * np.cos(turns), times * along.value * np.sin(turns)
        plot.plot(
            math.cos(angle) * x - math.sin(angle) * y, math.sin(angle) * x + math.cos(angle) * y
        )
    plot.grid(alpha=0.3)


def _noise(plot: Axes, diagnosis: Diagnosis) -> None:
    level, variance = noise.by_level(noise.of_luma(diagnosis.seen.kept))
    plot.plot(level, np.sqrt(variance), "o-")
    plot.set(
        title="noise in flat patches",
        xlabel="luma level",
        ylabel="standard deviation, levels",
        ylim=(0, None),
    )


def _quantisers(plot: Axes, diagnosis: Diagnosis) -> None:
    plot.set(title="quantisers and cuts", xlabel="frame")
    if diagnosis.stream is not None and isinstance(diagnosis.found["quantiser"], Estimate):
        for kind in sorted(set(diagnosis.stream.kinds)):
            indices = [index for index, each in enumerate(diagnosis.stream.kinds) if each == kind]
            plot.plot(
                indices,
                np.array([diagnosis.stream.quantisers[index] for index in indices], float),
                ".",
                label=kind,
            )
        plot.legend()
    for cut in diagnosis.found["cuts"]:
        plot.axvline(cut, color="black", linewidth=0.7)
