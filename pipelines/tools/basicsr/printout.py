"""Writes what `vsr import` prints: the new entries, and the account of the file's keys."""

from __future__ import annotations

import textwrap
from collections import Counter

from pipelines.tools.basicsr.account import Account, Fate
from pipelines.tools.basicsr.draft import Draft

_WIDTH = 100


def entries(draft: Draft) -> str:
    """The new entries as YAML, under the names of their files and sections."""
    lines = []
    for file, sections in draft.added.items():
        lines.append(f"# {file}")
        above: tuple[str, ...] = ()
        for keys, texts in sections.items():
            for depth, key in enumerate(keys):
                if above[: depth + 1] != keys[: depth + 1]:
                    lines.append(f"{'  ' * depth}{key}:")
            lines += [textwrap.indent(text, "  " * len(keys)) for text in texts]
            above = keys
        lines.append("")
    return "\n".join(lines)


def places(draft: Draft) -> str:
    """Where the new entries are: a line for each section, with the names in it."""
    lines = []
    for file, sections in draft.added.items():
        for keys, texts in sections.items():
            names = [text.partition(":")[0].removeprefix("- ") for text in texts]
            lines.append(f"  {file}, {'.'.join(keys)}: {', '.join(names)}")
    return "\n".join(lines)


def every_key(account: Account) -> str:
    """A line for each key of the file, with its fate."""
    lines = account.lines()
    width = max(len(line.key) for line in lines)
    return "\n".join(f"{line.key:{width}}  {line.fate.value}: {line.detail}" for line in lines)


def verdict(account: Account) -> str:
    """Whether the import is exact, followed by its differences, notes and what is left to do."""
    counts = Counter(line.fate for line in account.lines())
    differences = [f"{line.key}: {line.detail}" for line in account.differences()]
    headline = "The import is not exact" if differences else "The import is exact"
    lines = [
        f"{headline}. Keys carried over: {counts[Fate.CARRIED]}; without effect on the result: "
        f"{counts[Fate.NO_EFFECT]}; different: {len(differences)}."
    ]
    lists = {"Differences": differences, "Notes": account.notes, "Before it runs": account.to_do}
    for heading, items in lists.items():
        if items:
            lines += ["", f"{heading}:", *map(_bullet, dict.fromkeys(items))]
    return "\n".join(lines)


def _bullet(text: str) -> str:
    return textwrap.fill(
        text,
        _WIDTH,
        initial_indent="  - ",
        subsequent_indent="    ",
        break_long_words=False,
        break_on_hyphens=False,
    )
