"""RBPN's lists of Vimeo-90K's test clips by motion, for copies of the data set that lack them.

They are kept beside downloaded weights, not in the data set: there they would change its HR clips'
manifest, on which trainings depend.
"""

from __future__ import annotations

import filelock

from pipelines.clips.corpora import vimeo90k
from pipelines.clips.lists import numbered_clips
from pipelines.clips.places import Folder
from pipelines.support.disk import atomic, downloads
from pipelines.support.errors import VSRError

_ADDRESS = "https://raw.githubusercontent.com/XPixelGroup/BasicSR/master/basicsr/data/meta_info"


def published() -> dict[str, str]:
    """Map the names of clips to `fast`, `medium` or `slow`. Missing lists are downloaded.

    Raises:
        VSRError: a list cannot be downloaded, or does not have the published length.
    """
    folder = downloads.cache() / "lists"
    folder.mkdir(parents=True, exist_ok=True)
    motions: dict[str, str] = {}
    for kind, count in vimeo90k.RELEASE.motion.items():
        file = folder / f"meta_info_Vimeo90K_test_{kind}_GT.txt"
        url = f"{_ADDRESS}/{file.name}"
        with filelock.FileLock(folder / ".lock"):
            if not file.is_file():
                try:
                    downloads.fetch(url, partial := file.with_suffix(".partial"))
                except downloads.Unreachable as error:
                    raise VSRError(
                        f"protocols by motion need {url}, which cannot be downloaded ({error}): "
                        f"put that file into {folder}."
                    ) from error
                atomic.replace(partial, file)
        clips = {name.replace("/", "_") for name in numbered_clips(Folder(folder), file.name)}
        if len(clips) != count:
            raise VSRError(f"{file} names {len(clips):,} clips instead of {count:,}: delete it.")
        motions |= dict.fromkeys(clips, kind)
    return motions
