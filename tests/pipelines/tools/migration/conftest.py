import pytest

from pipelines.workspace import yaml_editor
from tests.pipelines.tools.migration import workspaces


@pytest.fixture(autouse=True)
def _environment(tmp_path, monkeypatch):
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{tmp_path}/mlflow.db")
    monkeypatch.setenv("VSR_IN_PROCESS", "1")
    monkeypatch.setattr(yaml_editor, "with_shipped", workspaces.with_shipped)
    monkeypatch.setattr("os.fsync", lambda _: None)  # a backup has hundreds of files
