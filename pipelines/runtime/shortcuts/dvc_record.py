"""Makes dvc.lock record the code and params that a stage ran, even if they were edited since.

DVC hashes a stage's inputs after the stage has ended. After an edit in between, it would record
code that never ran. So the stage writes what it ran into a file (`hand_over`), and the patched DVC
copies that to dvc.lock and to its run cache. Without the patch, such an edit fails the stage.
"""

from __future__ import annotations

import functools
import os
import tempfile
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from pipelines.runtime import shortcuts
from pipelines.support import layout, settings
from pipelines.support.disk import digests
from pipelines.support.patching import replaced, with_items


def is_listening() -> bool:
    """Whether a patched DVC has started the stage of this process."""
    return settings.RAN_WITH.get() is not None and "DVC_STAGE" in os.environ


def has_written_fingerprints() -> bool:
    """Whether the DVC that has started this stage has written the fingerprints itself."""
    return is_listening() and settings.CODE_IS_FRESH.get()


def hand_over(
    stage: str, files: Mapping[str, bytes], params: Mapping[str, Mapping[str, object]]
) -> None:
    """Tell the DVC that has started this stage what to record.

    Args:
        stage: the stage's name.
        files: the content of some of its dependencies, by path.
        params: its params, by file and key.
    """
    from dvc.utils.serialize import dump_yaml

    hashes = {path: [digests.md5(content), len(content)] for path, content in files.items()}
    dump_yaml(settings.RAN_WITH.get(), {"stage": stage, "files": hashes, "params": params})


@functools.cache
def install() -> None:
    """Patch DVC in this process, if its version is known."""
    if not shortcuts.is_known("dvc"):
        return
    from dvc.stage import PipelineStage
    from dvc.utils.serialize import load_yaml

    run, save = PipelineStage.run, PipelineStage.save

    def run_and_listen(stage: Any, *arguments: Any, **options: Any) -> None:
        with tempfile.TemporaryDirectory(prefix="vsr-ran-") as folder:
            file = f"{folder}/stage.yaml"
            with with_items(os.environ, {settings.RAN_WITH.name: file}):
                run(stage, *arguments, **options)
        if any(out.def_path == layout.CODE for out in stage.outs):
            os.environ[settings.CODE_IS_FRESH.name] = "1"

    def save_as_run(stage: Any, *arguments: Any, **options: Any) -> None:
        file = settings.RAN_WITH.get()
        ran = load_yaml(file) if file and Path(file).is_file() else {}
        with ExitStack() as stack:
            for dependency in stage.deps if ran.get("stage") == stage.name else ():
                if _set_as_run(dependency, ran):
                    # DVC would hash it again, and fail if a change of branch has removed it.
                    known = functools.partial(getattr, dependency, "hash_info")
                    stack.enter_context(replaced(dependency, "get_hash", known))
                    stack.enter_context(replaced(dependency, "save", lambda: None))
            save(stage, *arguments, **options)

    PipelineStage.run = run_and_listen
    PipelineStage.save = save_as_run


def _set_as_run(dependency: Any, ran: Mapping[str, Any]) -> bool:
    """Give a dependency the hash or values that the stage ran with; False if it has named none."""
    from dvc_data.hashfile.hash_info import HashInfo
    from dvc_data.hashfile.meta import Meta

    path = dependency.def_path
    if hasattr(dependency, "read_params"):
        if path not in ran["params"]:
            return False
        dependency.hash_info = HashInfo("params", ran["params"][path])
    elif path in ran["files"]:
        md5, size = ran["files"][path]
        dependency.hash_info = HashInfo("md5", md5)
        dependency.meta = Meta(size=size)
    else:
        return False
    return True
