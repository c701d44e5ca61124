"""Finds the parts of pretrained diffusion pipelines: in a folder in the layout of diffusers, or on huggingface.co.

A name is `owner/name[/subfolder]@revision`. It is searched as `owner/name` in the folders of `VSR_WEIGHTS`, and else downloaded to the
cache, file by file, so that neither unused parts nor pickled copies are fetched.
"""

from __future__ import annotations

import fcntl
import os
import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from models.common import frozen
from models.common.frozen import LAYOUTS, Source
from pipelines import params
from pipelines.params.base import HUB_NAME
from pipelines.support import digests, downloads, files
from pipelines.support.errors import VSRError
from pipelines.weights.files import VARIABLE, Missing, folders

INDEX, CARD = "model_index.json", "README.md"


@dataclass(frozen=True)
class _Place:
    """A folder on this machine, and the address that its missing files are downloaded from, if there is one."""

    location: str
    folder: Path
    url: str | None = None

    def local(self, name: str = "") -> Path:
        """A file on this machine. Every node downloads for itself, and copies other files from the driver."""
        return self.folder / name if self.url else files.local(self.folder / name)

    def has(self, name: str) -> bool:
        """Whether the place has a file, which is then on this machine.

        Raises:
            Missing: the hub does not answer, or refuses.
        """
        target = self.folder / name
        partial, absent = (
            target.with_name(f".{target.name}.{state}") for state in ("partial", "absent")
        )
        if self.url is None or target.is_file() or absent.exists():
            return self.local(name).is_file()
        with _alone(target.parent):  # the workers of a node download once
            if not target.is_file():
                try:
                    downloads.fetch(self.url + name, partial)
                    partial.replace(target)
                except downloads.Unreachable as error:
                    if not partial.exists() or not partial.stat().st_size:
                        partial.unlink(missing_ok=True)
                    if str(error) != "HTTP 404":
                        raise self.missing(
                            f"{self.url + name} cannot be downloaded ({error})"
                        ) from error
                    # So that later runs need no connection. A repository of which nothing was had may only be misspelt, or away.
                    if any(file.name[0] != "." for file in self.folder.rglob("*.json")):
                        absent.touch()
        return target.is_file()

    def missing(self, cause: str) -> Missing:
        """The error for a pipeline that cannot be had from the hub."""
        name, _, revision = self.location.partition("@")
        repository = "/".join(name.split("/")[:2])
        return Missing(
            f"the pipeline {self.location} is not on this machine, and {cause}: get it where you have access (`hf download {repository} "
            f"--revision {revision} --local-dir FOLDER/{repository}`) and set {VARIABLE} to FOLDER.",
            f"needs {self.location}, and {cause}",
        )


@contextmanager
def _alone(folder: Path) -> Iterator[None]:
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _place(location: str) -> _Place:
    named = HUB_NAME.fullmatch(location)
    if named is None:
        return _Place(location, params.ROOT / Path(location).expanduser())
    repository, subfolder, revision = (
        named["repository"],
        named["subfolder"].lstrip("/"),
        named["revision"],
    )
    *given, cache = folders()
    for folder in (each / repository / subfolder for each in given):
        if any(
            files.local(folder / name).is_file()
            for name in {INDEX, *(layout.config for layout in LAYOUTS.values())}
        ):
            return _Place(location, folder)
    hub = os.environ.get("HF_ENDPOINT", "https://huggingface.co").rstrip("/")
    url = f"{hub}/{repository}/resolve/{revision}/{subfolder}{'/' * bool(subfolder)}"
    return _Place(location, cache / "hub" / repository / revision / subfolder, url)


def _within(location: str, part: str) -> str:
    """The location of a part of the pipeline at `location`."""
    if HUB_NAME.fullmatch(location):
        return location.replace("@", f"/{part}@")
    return f"{location.rstrip('/')}/{part}"


def _config(path: Path) -> dict[str, object]:
    try:
        return frozen.read_config(path)
    except ValueError as error:
        raise VSRError(str(error)) from error


def _locations(location: str) -> dict[str, str]:
    """The locations of the parts of a pipeline, or of a part that stands alone, by name."""
    place = _place(location)
    alone = place.has("config.json")
    if not alone and place.has(INDEX):
        listed = _config(place.local(INDEX))
        return {
            part: _within(location, part)
            for part in LAYOUTS
            if isinstance(entry := listed.get(part), list) and all(entry)
        }
    for part, layout in LAYOUTS.items():
        if place.has(layout.config) and (
            not layout.classes
            or frozen.class_of(_config(place.local(layout.config))) in layout.classes
        ):
            return {part: location}
    if place.url and not alone:
        raise place.missing(f"{place.url} has neither {INDEX} nor config.json")
    raise VSRError(
        f"{location} is neither a pipeline in the layout of diffusers, a folder with {INDEX}, nor one of its parts "
        f"({', '.join(LAYOUTS)}): give a folder that `save_pretrained` wrote, or owner/name@revision on huggingface.co."
    )


def of_start(start: params.Start) -> dict[str, Source]:
    """The parts of a start whose network is `pipeline`, see `resolve`. A folder needs its checksum, since DVC does not look into it.

    Raises:
        VSRError: as `resolve`, or the start has no `weights` or not their checksum.
    """
    if start.weights is None:
        raise VSRError(
            "a pipeline is not trained here: replace `training` by `weights: owner/name@revision`, or by a folder."
        )
    sources = resolve(start.weights, start.options.get("parts"))
    actual = checksum(sources)
    if start.sha256 is None and not HUB_NAME.fullmatch(start.weights):
        raise VSRError(
            f"weights {start.weights!r} are a folder: add `sha256: '{actual[:16]}'`, the checksum of its parts."
        )
    if not actual.startswith(start.sha256 or ""):
        raise VSRError(
            f"the checksum of {start.weights} is {actual[:16]}, but params.yaml has {start.sha256}: update params.yaml to use these files, "
            "or restore the old ones."
        )
    return sources


def describe(start: params.Start) -> str:
    """The pipeline of a start as text, without the folders that it lies in."""
    location = start.weights or ""
    return location if HUB_NAME.fullmatch(location) else f"the folder {Path(location).name}"


def resolve(location: str, parts: Collection[str] | None = None) -> dict[str, Source]:
    """The parts of a pipeline with their checksums and licence, by name. Downloads them if necessary.

    Args:
        location: a name, or a folder relative to the workspace.
        parts: those to take; by default all that it has.

    Raises:
        VSRError: it is no pipeline, lacks a part or a file, or cannot be downloaded.
    """
    found = _locations(location)
    if lacking := sorted(set(parts or ()) - found.keys()):
        raise VSRError(
            f"{location} has no {lacking[0]}, only {', '.join(found)}: remove it from `parts`."
        )
    licence = _licence(location)
    return {
        part: Source(where, _digest(_files(part, _place(where))), licence)
        for part, where in found.items()
        if parts is None or part in parts
    }


def checksum(sources: dict[str, Source]) -> str:
    """One sha256 for several parts; that of a single part is its own."""
    own = [sources[part].sha256 for part in sorted(sources)]
    return own[0] if len(own) == 1 else digests.of_text(" ".join(own))


def locate(part: str, source: Source, whole: bool) -> Path:
    """The verified folder of a part on this machine, see `models.common.frozen.Locate`. Downloads it if necessary.

    Raises:
        VSRError: it lacks a file, is not the one of the source's checksum, or cannot be downloaded.
    """
    place = _place(source.location)
    found = _files(part, place, whole)
    if whole and source.sha256 and not (actual := _digest(found)).startswith(source.sha256):
        raise VSRError(
            f"{found[0]} is not the {part} that the network was made with, its sha256 starts with {actual[:12]}, not "
            f"{source.sha256[:12]}: {'remove it, and it is downloaded again' if place.url else 'put the old file back'}."
        )
    return place.local() if whole else found[-1].parent


def needs_download(part: str, source: Source) -> bool:
    """Whether `locate` would download the content of a part. Asks no server."""
    place = _place(source.location)
    return place.url is not None and frozen.contents(part, place.folder) is None


def _files(part: str, place: _Place, whole: bool = True) -> list[Path]:
    """The files of a part on this machine, the configuration last."""
    layout = LAYOUTS[part]
    if not place.has(layout.config):
        if place.url:
            raise place.missing(f"{place.url + layout.config} does not exist")
        raise VSRError(
            f"{place.folder} has no {layout.config}: put the {part} there, in the layout of diffusers."
        )
    names = (
        next((names for names in layout.contents if all(map(place.has, names))), None)
        if whole
        else ()
    )
    if names is None:
        raise VSRError(
            f"the {part} {place.location} has no {' and no '.join(layout.contents[0])}: save it again with `save_pretrained`, in one "
            "file; pickled files are not loaded, because they can run code."
        )
    return [place.local(name) for name in (*names, layout.config)]


def _digest(found: list[Path]) -> str:
    with digests.remembered(
        downloads.cache() / "digests.json"
    ) as sha256:  # every worker asks, and a UNet has 3.5 GB
        return sha256(found[0])


def _licence(location: str) -> str:
    """The licence in the model card of a repository or folder, or of the pipeline that a part's folder is in."""
    named = HUB_NAME.fullmatch(location)
    place = _place(f"{named['repository']}@{named['revision']}" if named else location)
    cards = [place.folder / CARD] if place.has(CARD) else []
    if not named and (place.folder.parent / INDEX).is_file():
        cards += place.folder.parent.glob(CARD)
    for card in cards:
        header = re.match(
            r"---\n(.*?)\n---", card.read_text(encoding="utf-8-sig", errors="replace"), re.DOTALL
        )
        fields = (
            dict(re.findall(r"^(license(?:_name)?): *(\S.*?) *$", header[1], re.MULTILINE))
            if header
            else {}
        )
        if fields:
            return fields.get("license_name") or fields["license"]
    return "not stated"
