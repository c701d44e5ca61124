"""A diagnosis as text."""

from __future__ import annotations

import math

from pipelines.degradations.estimation.estimate import Estimate, Unknown
from pipelines.tools.diagnosis.diagnose import Diagnosis
from pipelines.tools.diagnosis.halos import SHARPENED
from pipelines.tools.diagnosis.records import Interlacing, Noise

ENLARGED = 1.3
"""Minimum factor to report a clip as upscaled.

The estimate has a standard deviation of about 0.1.
"""


def rows(one: Diagnosis) -> list[tuple[str, str]]:
    """Format a diagnosis as the (label, text) rows of a table."""
    facts = one.facts
    findings = one.found
    height, width = facts["size"]
    table = [("size", f"{width}x{height}, {facts['frames']} frames")]
    if facts["codec"]:
        rate = f"{facts['fps']:g} frames per second" + (
            ", variable" if facts["variable_rate"] else ""
        )
        table.append(
            (
                "stream",
                f"{facts['codec']} in {facts['container']}, {facts['bit_rate'] / 1000:,.0f} "
                f"kbit/s, {rate}, {facts['pixels']}",
            )
        )
        table.append(("encoder", facts["encoder"] or "unknown"))
    table.append(("CRF of x264", _text(findings["crf"])))
    table.append(("quantiser", _text(findings["quantiser"])))
    table.append(("blur", _blur(findings["blur"])))
    table.append(("noise", _noise(findings["noise"])))
    table.append(("halos", _halos(findings["halos"])))
    table.append(("JPEG", _text(findings["jpeg"], "quality ")))
    table.append(("upscaled", _describe_upscaling(findings["upscaled"])))
    fields = findings["interlaced"]
    table.append(("fields", _fields(fields)))
    table.append(("duplicates", _list(findings["doubled"])))
    table.append(("cuts", _list(findings["cuts"])))
    borders = {side: lines for side, lines in findings["letterbox"].items() if lines}
    table.append(
        ("black borders", ", ".join(f"{side} {lines}" for side, lines in borders.items()) or "none")
    )
    levels = findings["levels"]
    table.append(
        (
            "luma",
            f"{levels['low']} to {levels['high']}, {levels['black']:.1%} black, "
            f"{levels['white']:.1%} white",
        )
    )
    return table


def _text(value: object, before: str = "") -> str:
    return f"unknown: {value.reason}" if isinstance(value, Unknown) else f"{before}{value}"


def _list(value: list[int] | Unknown) -> str:
    if isinstance(value, Unknown):
        return _text(value)
    if not value:
        return "none"
    shown = ", ".join(map(str, value[:12]))
    return f"{len(value)}: frames {shown}{', …' if len(value) > 12 else ''}"


def _fields(fields: Interlacing | Unknown) -> str:
    if isinstance(fields, Unknown):
        return _text(fields)
    advice = "" if fields["kind"] == "progressive" else ": `vsr restore` deinterlaces it"
    return f"{fields['kind']} ({fields['share']:.0%} of frames combed){advice}"


def _blur(blur: dict[str, Estimate | Unknown] | Unknown) -> str:
    if isinstance(blur, Unknown):
        return _text(blur)
    theta = blur["theta"]
    turned = (
        f", rotated by {math.degrees(theta.value):.0f}°"
        if isinstance(theta, Estimate)
        else ", nearly round"
    )
    return f"σ {blur['sigma_x']} by {blur['sigma_y']} pixels of the clip{turned}"


def _noise(noise: Noise | Unknown) -> str:
    if isinstance(noise, Unknown):
        return _text(noise)
    kind = "of unknown kind" if isinstance(noise["kind"], Unknown) else noise["kind"]
    return (
        f"σ {noise['sigma']} levels, {kind}, "
        f"{'the same in all channels' if noise['grey'] else 'independent in each channel'}"
    )


def _halos(share: float | Unknown) -> str:
    if isinstance(share, Unknown):
        return _text(share)
    return f"{share:.0%} of the height of edges, " + (
        "as after sharpening" if share >= SHARPENED else "too little for sharpening"
    )


def _describe_upscaling(factor: Estimate | Unknown) -> str:
    if isinstance(factor, Unknown):
        return _text(factor)
    return f"{factor} times" if factor.value >= ENLARGED else "no"
