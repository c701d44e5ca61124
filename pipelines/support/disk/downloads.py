"""Resumable HTTP downloads that show progress and pass Google Drive's confirmation page."""

from __future__ import annotations

import itertools
import logging
import os
import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlencode, urljoin, urlsplit

from humanize import naturalsize

from pipelines.support import settings
from pipelines.support.errors import VSRError

if TYPE_CHECKING:  # imported when it is needed, to keep the start of commands and workers short
    import requests

log = logging.getLogger(__name__)

_CHUNK = 2**16
_TIMEOUT = 30.0
_PAGE = 2**20
"""The maximum number of bytes to read of a web page."""
_BUSY = (408, 429, 500, 502, 503, 504)
"""The statuses with which a server or a proxy says that a later request may succeed."""
_RETRIES = 5
_PAUSE_SECONDS = 2.0
"""It doubles with each retry, so that all pauses together last a minute."""
_LONGEST_PAUSE_SECONDS = 120


class Unreachable(Exception):
    """The file cannot be downloaded; the message is a short reason."""


def cache() -> Path:
    """The folder that downloads are kept in."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "vsr"


def fetch(url: str, file: Path) -> None:
    """Download `url` to `file`, resuming after the bytes that the file already contains.

    A broken connection is retried as long as each attempt makes progress, and a busy server is
    asked again after a pause. After an error, the partial file is kept.

    Raises:
        Unreachable: the server has no such file or answers with a web page, the connection fails,
            or `VSR_OFFLINE` forbids the download.
        VSRError: the disk has no room for the file.
    """
    import requests

    check_allowed(url)
    file.touch()
    with _session() as session:
        while True:
            previous_size = file.stat().st_size
            try:
                return _attempt(session, url, file, confirm=True)
            except requests.RequestException as error:
                if file.stat().st_size <= previous_size:
                    raise Unreachable(_reason(error)) from error


def _session() -> requests.Session:
    """A session that repeats a request while the server is busy, as late as `Retry-After` says."""
    import requests
    from requests.adapters import HTTPAdapter, Retry

    retry = Retry(
        total=_RETRIES,
        connect=0,  # a machine without internet must be told so at once
        read=False,
        other=0,
        status_forcelist=_BUSY,
        backoff_factor=_PAUSE_SECONDS,
        retry_after_max=_LONGEST_PAUSE_SECONDS,
        raise_on_status=False,
    )
    session = requests.Session()
    for scheme in "http://", "https://":
        session.mount(scheme, HTTPAdapter(max_retries=retry))
    return session


def check_allowed(url: str) -> None:
    """Raise `Unreachable` if `VSR_OFFLINE` is set, unless `url` leads to this machine."""
    if settings.OFFLINE.get() and urlsplit(url).hostname not in ("127.0.0.1", "localhost", "::1"):
        raise Unreachable(f"{settings.OFFLINE.name} is set")


def check_room(folder: Path, count: int, what: str) -> None:
    """Check that the disk of `folder` has `count` bytes free. `what` names the need in the error.

    Raises:
        VSRError: there is too little free space.
    """
    if count > (free := shutil.disk_usage(folder).free):
        raise VSRError(
            f"{what} needs {naturalsize(count)}, but the disk of {folder} has {naturalsize(free)} "
            "free: free some space or choose another disk, and run the command again."
        )


def _attempt(session: requests.Session, url: str, file: Path, confirm: bool) -> None:
    from pipelines.support.console.progress import Download  # rich is slow to import

    downloaded = file.stat().st_size
    headers = {"Accept-Encoding": "identity"} | (
        {"Range": f"bytes={downloaded}-"} if downloaded else {}
    )
    with session.get(url, headers=headers, stream=True, timeout=_TIMEOUT) as response:
        content_range = response.headers.get("Content-Range", "")
        # Status 416: the download is complete, or the file on the server is shorter.
        if response.status_code == 416 and downloaded:
            if content_range != f"bytes */{downloaded}":
                file.write_bytes(b"")
                _attempt(session, url, file, confirm)
            return None
        response.raise_for_status()
        start = downloaded if response.status_code == 206 else 0
        if start and not content_range.startswith(f"bytes {start}-"):
            raise Unreachable("the server resumes at another place than it was asked to")
        chunks = response.iter_content(_CHUNK)
        first = next(chunks, b"")
        if "text/html" in response.headers.get("Content-Type", "") or (
            not start and re.match(rb"\s*<(!doctype html|html)", first, re.IGNORECASE)
        ):
            page = b"".join([first, *itertools.islice(chunks, _PAGE // _CHUNK)])
            title, confirmed = _read_page(page, response.url)
            if confirm and confirmed:
                return _attempt(session, confirmed, file, confirm=False)
            titled = f" with the title {title!r}" if title else ""
            raise Unreachable(f"the answer is a web page{titled}, not a file")
        length = response.headers.get("Content-Length", "")
        total = start + int(length) if length.isdecimal() else None
        check_room(file.parent, (total or 0) - downloaded, url)
        log.info(f"downloading {url}")
        with (
            file.open("ab" if start else "wb") as out,
            Download("downloaded", 1, total) as progress,
        ):
            progress.earlier(start)
            for chunk in itertools.chain([first], chunks):
                progress.frames(out.write(chunk))


def _reason(error: requests.RequestException) -> str:
    if error.response is not None:
        return f"HTTP {error.response.status_code}"
    cause: BaseException = error
    # The original error, e.g. that of the socket, has the clearest message.
    while cause.__context__ is not None:
        cause = cause.__context__
    return str(cause) or type(cause).__name__


def _read_page(content: bytes, url: str) -> tuple[str, str | None]:
    """The title of the web page at `url`, and the URL that submits Google Drive's confirmation.

    That URL is None if there is no such form, or if it leads to neither the page's host nor Google.
    """
    from bs4 import BeautifulSoup

    page = BeautifulSoup(content, "html.parser")
    title = " ".join(page.title.text.split())[:80] if page.title else ""
    form = page.select_one("form#download-form[action]")
    if form is None:
        return title, None
    action = urljoin(url, str(form["action"]))
    target = urlsplit(action)
    is_google = target.scheme == "https" and target.netloc.endswith(".google.com")
    if target[:2] != urlsplit(url)[:2] and not is_google:
        return title, None
    hidden = form.select("input[type=hidden][name]")
    fields = {str(each["name"]): each.get("value", "") for each in hidden}
    return title, f"{action}{'&' if target.query else '?'}{urlencode(fields)}"
