"""Finds the parts of pretrained diffusion pipelines, in a diffusers folder or on huggingface.co.

A name has the form `owner/name[/subfolder]@revision`. It is looked up as `owner/name` in the
folders of `VSR_WEIGHTS`, and otherwise downloaded to the cache file by file, so that neither unused
parts nor pickled copies are fetched.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

import filelock

from models.common import frozen
from models.common.frozen import LAYOUTS, Source
from pipelines import params
from pipelines.params.base import HUB_NAME
from pipelines.support.disk import digests, downloads, files
from pipelines.support.errors import VSRError
from pipelines.weights.files import VARIABLE, Missing, folders

INDEX, CARD = "model_index.json", "README.md"

_LONGEST_WAIT_SECONDS = 24 * 3600
"""Caps `HF_HUB_ETAG_TIMEOUT`, which a mirror may set to years: httpx2 overflows beyond 24 days."""

os.environ.setdefault("HF_HUB_DISABLE_TELEMETRY", "1")


@dataclass(frozen=True)
class _Place:
    """A local folder, and the name on the hub from which its missing files come, if any."""

    location: str
    folder: Path
    hub: re.Match[str] | None = None

    def local(self, name: str = "") -> Path:
        """The local path of a file, or of the whole folder if `name` is empty.

        Each node downloads hub files for itself, and copies all other files from the driver.
        """
        return self.folder / name if self.hub else files.local(self.folder / name)

    def has(self, name: str) -> bool:
        """Whether a file exists here, after downloading it from the hub if necessary.

        Raises:
            Missing: the hub does not answer, or refuses the request.
        """
        target = self.folder / name
        absent = target.with_name(f".{target.name}.absent")
        if self.hub and not target.is_file() and not absent.exists():
            self.folder.mkdir(parents=True, exist_ok=True)
            with filelock.FileLock(self.folder / ".lock"):  # the workers of a node download once
                is_absent = not target.is_file() and not self._download(self.hub, name)
                # Remember the absence, so that later runs need no connection. But a repository
                # that has served no file yet may only be misspelt or unavailable.
                if is_absent and any(self.folder.rglob("*.json")):
                    absent.touch()
        return self.local(name).is_file()

    def _download(self, hub: re.Match[str], name: str) -> bool:
        """Download a file of this folder, and return False if the repository has none."""
        import httpx2
        from huggingface_hub import constants, errors, hf_hub_download

        # The library prefers this value to the argument `etag_timeout`.
        constants.HF_HUB_ETAG_TIMEOUT = min(constants.HF_HUB_ETAG_TIMEOUT, _LONGEST_WAIT_SECONDS)
        endpoint = os.environ.get("HF_ENDPOINT", "https://huggingface.co").rstrip("/")
        try:
            downloads.check_allowed(endpoint)
            hf_hub_download(
                hub["repository"],
                f"{hub['subfolder']}/{name}".lstrip("/"),
                revision=hub["revision"],
                local_dir=_downloaded(hub),
                endpoint=endpoint,
            )
        except (downloads.Unreachable, httpx2.HTTPError, OSError, errors.XetDownloadError) as error:
            cause = error.__cause__ or error
            # A mirror may lack the header by which the library tells what was not found.
            response = getattr(cause, "response", None)
            if response is not None and response.status_code == 404:
                return False
            reason = str(cause).partition("\n")[0].rstrip(".")
            raise self.missing(f"{name} cannot be downloaded from {endpoint} ({reason})") from error
        return True

    def missing(self, cause: str) -> Missing:
        """Build the error for a pipeline that cannot be downloaded from the hub."""
        name, _, revision = self.location.partition("@")
        repository = "/".join(name.split("/")[:2])
        return Missing(
            f"the pipeline {self.location} is not on this machine, and {cause}: get it where you "
            f"have access (`hf download {repository} --revision {revision} --local-dir "
            f"FOLDER/{repository}`) and set {VARIABLE} to FOLDER.",
            f"needs {self.location}, and {cause}",
        )


def _downloaded(hub: re.Match[str]) -> Path:
    """The folder of the cache that has the files of a repository at one revision."""
    return downloads.cache() / "hub" / hub["repository"] / hub["revision"]


def _place(location: str) -> _Place:
    hub_name = HUB_NAME.fullmatch(location)
    if hub_name is None:
        return _Place(location, params.ROOT / Path(location).expanduser())
    repository = hub_name["repository"]
    subfolder = hub_name["subfolder"].lstrip("/")
    for folder in (each / repository / subfolder for each in folders()[:-1]):
        configurations = {INDEX, *(layout.config for layout in LAYOUTS.values())}
        if any(files.local(folder / name).is_file() for name in configurations):
            return _Place(location, folder)
    return _Place(location, _downloaded(hub_name) / subfolder, hub_name)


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
    """Map each part of the pipeline at `location` to its own location.

    If `location` is a single part rather than a pipeline, the result has one entry.
    """
    place = _place(location)
    single_part = place.has("config.json")
    if not single_part and place.has(INDEX):
        index = _config(place.local(INDEX))
        return {
            part: _within(location, part)
            for part in LAYOUTS
            if isinstance(entry := index.get(part), list) and all(entry)
        }
    for part, layout in LAYOUTS.items():
        if place.has(layout.config) and (
            not layout.classes
            or frozen.class_of(_config(place.local(layout.config))) in layout.classes
        ):
            return {part: location}
    if place.hub and not single_part:
        raise place.missing(f"the hub has neither {INDEX} nor config.json there")
    raise VSRError(
        f"{location} is neither a pipeline in the layout of diffusers, a folder with {INDEX}, nor "
        f"one of its parts ({', '.join(LAYOUTS)}): give a folder that `save_pretrained` wrote, or "
        "owner/name@revision on huggingface.co."
    )


def of_start(start: params.Start) -> dict[str, Source]:
    """Resolve the pipeline parts of an initial checkpoint whose network is `pipeline`.

    See `resolve`. A local folder needs a `sha256` in params.yaml, since DVC does not track its
    content.

    Raises:
        VSRError: see `resolve`; or `start` has no `weights`, or its `sha256` is missing or wrong.
    """
    if start.weights is None:
        raise VSRError(
            "a pipeline is not trained here: replace `training` by `weights: owner/name@revision`, "
            "or by a folder."
        )
    sources = resolve(start.weights, start.options.get("parts"))
    actual = checksum(sources)
    if start.sha256 is None and not HUB_NAME.fullmatch(start.weights):
        raise VSRError(
            f"weights {start.weights!r} are a folder: add `sha256: '{actual[:16]}'`, the checksum "
            "of its parts."
        )
    if not actual.startswith(start.sha256 or ""):
        raise VSRError(
            f"the checksum of {start.weights} is {actual[:16]}, but params.yaml has "
            f"{start.sha256}: update params.yaml to use these files, or restore the old ones."
        )
    return sources


def describe(start: params.Start) -> str:
    """Name the pipeline of an initial checkpoint: its hub name, or the bare name of its folder."""
    location = start.weights or ""
    return location if HUB_NAME.fullmatch(location) else f"the folder {Path(location).name}"


def resolve(location: str, parts: Collection[str] | None = None) -> dict[str, Source]:
    """Return the location, checksum and licence of each part of a pipeline, by part name.

    Downloads the parts if necessary.

    Args:
        location: a hub name, or a folder relative to the workspace.
        parts: the names of the parts to use; by default all.

    Raises:
        VSRError: the location is not a pipeline, lacks a part or a file, or cannot be downloaded.
    """
    locations = _locations(location)
    if lacking := sorted(set(parts or ()) - locations.keys()):
        raise VSRError(
            f"{location} has no {lacking[0]}, only {', '.join(locations)}: remove it from `parts`."
        )
    licence = _licence(location)
    return {
        part: Source(where, _digest(_files(part, _place(where))), licence)
        for part, where in locations.items()
        if parts is None or part in parts
    }


def checksum(sources: dict[str, Source]) -> str:
    """Combine the sha256 of several pipeline parts into one. A single part keeps its own."""
    hashes = [sources[part].sha256 for part in sorted(sources)]
    return hashes[0] if len(hashes) == 1 else digests.of_text(" ".join(hashes))


def locate(part: str, source: Source, whole: bool) -> Path:
    """Return the local folder of a pipeline part, downloading it if necessary.

    With `whole`, the weights are fetched and verified; without, only the configuration is needed.
    See `models.common.frozen.Locate`.

    Raises:
        VSRError: the part lacks a file, does not match `source.sha256`, or cannot be downloaded.
    """
    place = _place(source.location)
    paths = _files(part, place, whole)
    if whole and source.sha256 and not (actual := _digest(paths)).startswith(source.sha256):
        raise VSRError(
            f"{paths[0]} is not the {part} that the network was made with, its sha256 starts with "
            f"{actual[:12]}, not {source.sha256[:12]}: "
            f"{'remove it, and it is downloaded again' if place.hub else 'put the old file back'}."
        )
    return place.local() if whole else paths[-1].parent


def needs_download(part: str, source: Source) -> bool:
    """Whether `locate` would have to download the content of a part. Contacts no server."""
    place = _place(source.location)
    return place.hub is not None and frozen.contents(part, place.folder) is None


def _files(part: str, place: _Place, whole: bool = True) -> list[Path]:
    """The local files of a part: its content if `whole` is set, then its configuration."""
    layout = LAYOUTS[part]
    if not place.has(layout.config):
        if place.hub:
            raise place.missing(f"the hub has no {layout.config} there")
        raise VSRError(
            f"{place.folder} has no {layout.config}: put the {part} there, in the layout of "
            "diffusers."
        )
    complete = (names for names in layout.contents if all(map(place.has, names)))
    names = next(complete, None) if whole else ()
    if names is None:
        raise VSRError(
            f"the {part} {place.location} has no {' and no '.join(layout.contents[0])}: save it "
            "again with `save_pretrained`, in one file; pickled files are not loaded, because they "
            "can run code."
        )
    return [place.local(name) for name in (*names, layout.config)]


def _digest(paths: list[Path]) -> str:
    # Cached on disk, because every worker needs it and a UNet has 3.5 GB.
    with digests.remembered(downloads.cache() / "digests.json") as sha256:
        return sha256(paths[0])


def _licence(location: str) -> str:
    """Read the licence from the model card of a repository or folder, or of its parent pipeline."""
    hub_name = HUB_NAME.fullmatch(location)
    place = _place(f"{hub_name['repository']}@{hub_name['revision']}" if hub_name else location)
    cards = [place.folder / CARD] if place.has(CARD) else []
    if not hub_name and (place.folder.parent / INDEX).is_file():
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
