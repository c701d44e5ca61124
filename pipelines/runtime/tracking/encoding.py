"""Names and values in the form that MLflow accepts."""

from __future__ import annotations

import math
import re

MAX_PSNR = 100.0
"""An infinite PSNR is logged as this value, in dB; MLflow would store 1.8e308."""


def valid_key(name: str) -> str:
    """Replace the characters that MLflow rejects in a metric, param or tag name with `_`."""
    return re.sub(r"[^A-Za-z0-9_\-. :/]", "_", name)


def image_key(name: str) -> str:
    """Replace the characters that MLflow rejects in an image name with `_`."""
    return valid_key(name).replace(":", "_")


def finite(name: str, value: float) -> float:
    """Make a metric's value chartable: a PSNR of +inf becomes `MAX_PSNR`, other infinities NaN."""
    value = float(value)
    if not math.isinf(value):
        return value
    return MAX_PSNR if value > 0 and "psnr" in name.lower() else math.nan


def redact(text: str) -> str:
    """Remove credentials from the URLs in a text: user and password, signatures and tokens."""
    text = re.sub(r"(\w://)[^/\s]+@", r"\1", str(text))
    return re.sub(
        r"([?&](?:X-Amz-[A-Za-z-]+|AWSAccessKeyId|Signature|sig|token|access_token)=)[^&\s]+",
        r"\1…",
        text,
    )
