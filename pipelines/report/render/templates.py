"""Renders this package's HTML templates, with inline scripts and their hash for the page's CSP."""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup, escape


def render(template: str, scripts: Iterable[str], content: Mapping[str, object]) -> str:
    """Render an HTML template with the variables in `content`.

    The template also gets `script`, the concatenated `scripts`, and `script_digest`, their hash for
    its content security policy.
    """
    environment = Environment(
        loader=FileSystemLoader(Path(__file__).parent),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    environment.filters |= {"typeset": _typeset, "breakable": _breakable}
    script = "".join(environment.get_template(name).render() for name in scripts)
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    return environment.get_template(template).render(
        content, script=Markup(script), script_digest=digest
    )


def _typeset(text: str) -> Markup:
    """Escape text as HTML, and wrap the parts between backticks in `<code>`."""
    return Markup(re.sub("`([^`]+)`", r"<code>\1</code>", str(escape(text))))


def _breakable(name: str) -> Markup:
    """Escape a name as HTML, and allow a line break after each underscore."""
    return Markup(str(escape(name)).replace("_", "_<wbr/>"))
