"""The pages of the manual's guide, and what their blocks of code tell a reader to do."""

import re
from typing import NamedTuple

import yaml

from docs.site import conf
from pipelines import params
from pipelines.workspace import yaml_editor

PAGES = [f"{name}.md" for name in conf.NAVIGATION["The guide"]]


class Edit(NamedTuple):
    """A block whose first line names a file."""

    file: str
    content: str


def steps(page):
    """Yield a page's commands, each one line of the shell, and its edits, in their order."""
    text = (params.ROOT / page).read_text()
    for language, code in re.findall(r"(?ms)^```(\w+)\n(.*?)^```", text):
        if language == "sh":
            yield from (line.partition(" #")[0].strip() for line in code.splitlines())
        elif language != "text":
            heading, _, content = code.partition("\n")
            yield Edit(heading.removeprefix("# "), content)


def merged(values, added):
    """A YAML file's values after a reader has put the added ones under the keys that it has."""
    if not (isinstance(values, dict) and isinstance(added, dict)):
        return added
    return values | {key: merged(values.get(key), value) for key, value in added.items()}


def apply(edit, workspace):
    """Write a Python file, or add to a YAML file."""
    file, content = workspace / edit.file, edit.content
    if file.suffix == ".yaml":
        text = file.read_text()
        values = merged(yaml_editor.values_of(text), yaml.safe_load(content))
        content = yaml_editor.with_values(text, values)
    file.write_text(content)
