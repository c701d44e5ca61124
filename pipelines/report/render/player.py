"""The preview player, which compares restorations of a few seconds of the user's clip.

It shows two networks at a time under a wipe, at the top of the report or on a page of its own.
"""

from __future__ import annotations

from pathlib import Path

from pydantic import BaseModel, ValidationError

from pipelines.report.render import templates
from pipelines.support import layout
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError

IN_RESULTS = Path(f"{layout.RESULTS}/_preview.json")
"""Where a workspace stores the `Preview` of its report.

The report depends on that folder, so it is rebuilt when the file changes.
"""

FOLDER = "preview"
"""The workspace folder that holds the preview's frames."""


class Track(BaseModel):
    """One network's restoration of the excerpt.

    `time` is the estimated run time for the whole clip, and `scores` are keyed by metric; both are
    formatted text.
    """

    name: str
    time: str
    scores: dict[str, str] = {}


class Preview(BaseModel):
    """An excerpt of the user's clip, restored by several networks, one track each.

    Frame t of track i is the file `<i>/<t>.jpg`, of `size` (height, width). `made_from` is a hash
    of the clip and the weights, `about` says which part of the clip is shown, and `verdict`
    recommends a network.
    """

    clip: str
    made_from: str
    size: tuple[int, int]
    frames: int
    fps: float
    about: str
    tracks: list[Track]
    verdict: str = ""


def read(root: Path) -> Preview | None:
    """Read a workspace's preview; None if it has none, or its frames are on another machine.

    Raises:
        VSRError: its file is damaged.
    """
    path = root / IN_RESULTS
    if not path.is_file() or not (root / FOLDER).is_dir():
        return None
    try:
        return Preview.model_validate_json(path.read_bytes())
    except ValidationError as error:
        raise VSRError(f"{path} is damaged: remove it, and run `vsr tune` again.") from error


def write_page(preview: Preview, folder: Path) -> None:
    """Write `index.html` beside the frames of a preview."""
    page = templates.render(
        "preview.html.j2", ("viewer.js.j2", "player.js.j2"), {"preview": preview}
    )
    atomic.write(folder / "index.html", page.encode(errors="replace"))
