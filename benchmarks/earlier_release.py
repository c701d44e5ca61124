"""Steps of the small diffusion networks and DCGU, and a stage without work, over those of 0.10.

Both releases run in this environment, and at the same time, as a shared machine's speed drifts.
The earlier one comes from the repository's history.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pipelines.runtime import shortcuts
from pipelines.support import checkout

COMMIT = "948ef3a"
_SCRIPT = Path(__file__).parent / "support" / "timed_work.py"


def main() -> dict[str, float]:
    """Print the seconds, and return today's relative to the earlier release's."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["git", "clone", "--quiet", checkout.CODE, folder], check=True)
        subprocess.run(["git", "checkout", "--quiet", COMMIT], cwd=folder, check=True)
        # Its shortcuts would switch themselves off under today's DVC and Ray.
        guard = Path(folder, "pipelines/runtime/shortcuts/__init__.py")
        guard.write_text(f"{guard.read_text()}\nKNOWN = {shortcuts.KNOWN!r}\n")
        subprocess.run([sys.executable, "-m", "compileall", "-q", folder], check=True)
        with ThreadPoolExecutor(2) as pool:
            earlier, today = pool.map(_seconds, (Path(folder), checkout.CODE))
    ratios = {case: today[case] / earlier[case] for case in today}
    for case, ratio in ratios.items():
        print(
            f"  {case:<24} {today[case]:6.3f} s   0.10 {earlier[case]:6.3f} s   ratio {ratio:.2f}"
        )
    return ratios


def _seconds(code: Path) -> dict[str, float]:
    """Time the work with the code in a folder."""
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment = {**os.environ, "PYTHONPATH": str(code), "PATH": path, "PYTHONUNBUFFERED": "1"}
    printed = subprocess.check_output([sys.executable, "-P", _SCRIPT], cwd=code, env=environment)
    return dict(json.loads(printed.splitlines()[-1]))
