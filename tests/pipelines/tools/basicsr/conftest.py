from __future__ import annotations

import pytest

from benchmarks.basicsr.workspace import write_empty
from tests.pipelines.tools.basicsr.miniature import write_fork


@pytest.fixture
def fork(tmp_path):
    return write_fork(tmp_path / "Mini")


@pytest.fixture
def workspace(tmp_path):
    """An empty workspace beside the fork. The shipped recipes would take long to parse."""
    root = write_empty(tmp_path / "work")
    (root / "recipes/methods.yaml").write_text("# mine\nbicubic:\n  published: {}  # stays\n")
    (root / "recipes/degradations.yaml").write_text("{}\n")
    return root
