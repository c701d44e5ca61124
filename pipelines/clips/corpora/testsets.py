"""The test sets Vid4, UDM10, SPMCS and REDS4.

They are distributed in two layouts: `GT/<clip>/<frame>.png` (mmagic, BasicSR) and
`<clip>/truth/<frame>.png` (the authors of SPMCS and PFNL). The names of frames differ, their order
does not. The sources of the figures are in docs/datasets.md.
"""

from __future__ import annotations

from collections.abc import Mapping

from pipelines import params
from pipelines.clips.corpora import reds
from pipelines.clips.corpora.official_lists import Release, Shape, Uniform, check
from pipelines.clips.corpora.registry import register
from pipelines.clips.corpora.source_clips import FRAMES_FPS, SourceClip
from pipelines.clips.places import Place, map_concurrently
from pipelines.support.errors import VSRError

RELEASES: Mapping[str, Release] = {
    "vid4": Release(
        "Vid4",
        {
            "calendar": Shape(41, 576, 720),
            "city": Shape(34, 576, 704),
            "foliage": Shape(49, 480, 720),
            "walk": Shape(47, 480, 720),
        },
    ),
    "udm10": Release("UDM10", Uniform(10, Shape(32, 720, 1272))),
    "spmcs": Release("SPMCS", Uniform(30, Shape(31, 540, 960))),
    "reds4": Release("REDS4", dict.fromkeys(reds.REDS4, Shape(100, 720, 1280))),
}


@register(params.TestSet)
def clips(corpus: params.TestSet, place: Place, release: Release | None = None) -> list[SourceClip]:
    """List the clips of a standard test set, after checking them against its release.

    Raises:
        VSRError: the source has neither `GT/<clip>` nor `<clip>/truth`, or is not as published.
    """
    release = release or RELEASES[corpus.kind]
    folders = place.entries().folders
    if "GT" in folders:
        located = {name: (f"GT/{name}", files) for name, files in (place / "GT").tree().items()}
        subset = (
            "use the clips that are there as a corpus of `kind: frames` "
            f"with the source {place / 'GT'}"
        )
    else:
        paths = {name: f"{name}/truth" for name in folders}
        existing = map_concurrently(lambda path: (place / path).exists(), paths.values())
        paths = {
            name: path
            for (name, path), exists in zip(paths.items(), existing, strict=True)
            if exists
        }
        if not paths:
            raise VSRError(
                f"{place} has neither `GT/<clip>/<frame>.png` nor `<clip>/truth/<frame>.png`: "
                f"give the folder of {release.title} above these."
            )
        files = map_concurrently(lambda path: (place / path).entries().files, paths.values())
        located = {
            name: (path, names) for (name, path), names in zip(paths.items(), files, strict=True)
        }
        subset = (
            f"move its folders `<clip>/truth` to `GT/<clip>` and use {place / 'GT'} "
            "as a corpus of `kind: frames`"
        )
    checked = check(
        release,
        {name: (place / path, files) for name, (path, files) in located.items()},
        place,
        subset,
    )
    fps = reds.FPS if corpus.kind == "reds4" else FRAMES_FPS
    return [
        SourceClip(name, "test", located[name][0], fps, frames) for name, frames in checked.items()
    ]
