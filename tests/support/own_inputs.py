"""A bare workspace for tests of a user's degradation steps and priors."""

import textwrap

from pipelines import params
from pipelines.workspace import creation, templates
from tests.support import choices


def enter_workspace(root, monkeypatch, source, edit=lambda tree: None):
    """Make `root` the current workspace, with `source` in networks/mine.py; return its params."""
    texts = templates.files(root) | {"params.yaml": creation.params_of(["starter"]).text}
    texts["networks/mine.py"] = textwrap.dedent(source).lstrip()
    for name, text in texts.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    tree = choices.shipped(root)
    tree["methods"] = {name: tree["methods"][name] for name in ("basicvsr", "bicubic")}
    edit(tree)
    choices.put(root, tree)
    monkeypatch.chdir(root)
    monkeypatch.setenv("VSR_NETWORKS", str(root / "networks"))
    return params.load()
