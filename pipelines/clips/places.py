"""Places that footage is read from: a folder or an S3 prefix, behind one interface.

A place holds no connection, so it can be sent to workers; each process creates its own client. The
S3 endpoint is boto3's default or `AWS_ENDPOINT_URL`, and credentials come from boto3's default
chain (`AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, `AWS_PROFILE`, an instance's role).
"""

from __future__ import annotations

import contextlib
import os
import re
import tempfile
import urllib.parse
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path, PurePosixPath
from typing import Any

from pipelines.support.disk import files
from pipelines.support.errors import VSRError

_CONNECTIONS = 16
_ATTEMPTS = 3


@dataclass(frozen=True)
class Entries:
    """The names of the folders and files directly in a place, in natural order.

    Hidden and system files (`is_litter`) are omitted. `broken` names the dangling symbolic links.
    """

    folders: list[str]
    files: list[str]
    broken: tuple[str, ...] = ()


_LITTER = re.compile(
    r"\..*|__macosx|__pycache__|(eh)?thumbs\.db|desktop\.ini|icon\r|@eadir"
    r"|#recycle|\$recycle\.bin|system volume information"
    r"|lost\+found|paxheaders?(\.\w+)?|pax_global_header|.*zone\.identifier",
    re.IGNORECASE | re.DOTALL,
)


def is_litter(name: str) -> bool:
    """Whether a name is hidden, or is clutter from an archiver, operating system or file server."""
    return _LITTER.fullmatch(name) is not None


def index(paths: Iterable[str]) -> dict[str, Entries]:
    """Build the listing of every folder from a flat list of paths.

    The result is keyed by folder path, with "" for the top folder. In `paths`, a folder's own path
    ends in a slash.
    """
    contents: dict[str, tuple[set[str], set[str]]] = {"": (set(), set())}
    for path in paths:
        *folders, file = path.split("/")
        parent = ""
        for folder in folders:
            if is_litter(folder):
                break
            contents[parent][0].add(folder)
            parent = f"{parent}/{folder}" if parent else folder
            contents.setdefault(parent, (set(), set()))
        else:
            if file and not is_litter(file):
                contents[parent][1].add(file)
    return {
        path: Entries(sorted(folders, key=natural), sorted(files, key=natural))
        for path, (folders, files) in contents.items()
    }


@dataclass(frozen=True)
class Folder:
    """A folder on disk. Links in it are followed."""

    path: Path

    def __str__(self) -> str:
        return str(self.path)

    def __truediv__(self, name: str) -> Folder:
        return Folder(self.path / name)

    def exists(self) -> bool:
        return self.path.is_dir()

    def entries(self) -> Entries:
        """List the folder.

        Raises:
            VSRError: the folder is missing or cannot be read.
        """
        folders, files, broken = [], [], []
        try:
            with os.scandir(self.path) as listing:
                for entry in listing:
                    if is_litter(entry.name):
                        continue
                    if entry.is_symlink() and not os.path.exists(entry.path):
                        broken.append(entry.name)
                    elif entry.is_dir():
                        folders.append(entry.name)
                    elif entry.is_file():
                        files.append(entry.name)
        except FileNotFoundError, NotADirectoryError:
            reason = "is not a folder" if self.path.exists() else "does not exist"
            raise VSRError(f"{self.path} {reason}: give a folder of clips.") from None
        except OSError as error:
            raise VSRError(
                f"{self.path} cannot be read ({error.strerror}): check its permissions."
            ) from error
        return Entries(
            sorted(folders, key=natural),
            sorted(files, key=natural),
            tuple(sorted(broken, key=natural)),
        )

    def tree(self) -> dict[str, list[str]]:
        """Map each subfolder's name to the names of its files, both in natural order.

        Raises:
            VSRError: see `entries`.
        """
        return {name: (self / name).entries().files for name in self.entries().folders}

    def read(self, name: str) -> bytes:
        """A file's bytes.

        Raises:
            VSRError: it cannot be read.
        """
        return self.head(name, -1)

    def head(self, name: str, count: int) -> bytes:
        """The first `count` bytes of a file, or all if it is shorter.

        Raises:
            VSRError: it cannot be read.
        """
        path = self.path / name
        try:
            return files.head(path, count)
        except OSError as error:
            raise VSRError(
                f"{path} cannot be read ({error.strerror}): check the path and its permissions."
            ) from error

    @contextlib.contextmanager
    def local(self, name: str) -> Iterator[Path]:
        """The path of a file, for tools that need one."""
        yield files.local(self.path / name)


@dataclass(frozen=True)
class Bucket:
    """A prefix of an S3 bucket, read like a folder whose paths are the objects' keys.

    `prefix` neither begins nor ends with a slash.
    """

    name: str
    prefix: str = ""

    def __str__(self) -> str:
        return f"s3://{self.name}/{self.prefix}".rstrip("/")

    def __truediv__(self, name: str) -> Bucket:
        return Bucket(self.name, self._key(name))

    def exists(self) -> bool:
        """Whether there is an object below the prefix.

        Raises:
            VSRError: see `entries`.
        """
        return next(self._keys(PaginationConfig={"PageSize": 2}), None) is not None

    def entries(self) -> Entries:
        """List the folders and files directly below the prefix.

        Raises:
            VSRError: there are no objects, the bucket is missing or not readable, the endpoint does
                not answer, there are no credentials, or a key leads out of its folder.
        """
        names = list(self._keys(Delimiter="/"))
        if not names:
            raise self._empty()
        shown = [name for name in names if not is_litter(name.rstrip("/"))]
        folders = {name.rstrip("/") for name in shown if name.endswith("/")}
        files = {name for name in shown if not name.endswith("/")}
        return Entries(sorted(folders, key=natural), sorted(files, key=natural))

    def tree(self) -> dict[str, list[str]]:
        """Map each folder directly below the prefix to its file names, both in natural order.

        Raises:
            VSRError: see `entries`.
        """
        listings = self.index()
        return {folder: listings[folder].files for folder in listings[""].folders}

    def index(self) -> dict[str, Entries]:
        """List all folders below the prefix recursively, keyed by path; see the function `index`.

        Raises:
            VSRError: see `entries`.
        """
        names = list(self._keys())
        if not names:
            raise self._empty()
        return index(names)

    def read(self, name: str) -> bytes:
        """An object's bytes.

        Raises:
            VSRError: it is missing or not readable, or the connection broke repeatedly.
        """
        return self._get(name)

    def head(self, name: str, count: int) -> bytes:
        """The first `count` bytes of an object, or all if it is shorter.

        Raises:
            VSRError: see `read`.
        """
        return self._get(name, Range=f"bytes=0-{count - 1}")

    @contextlib.contextmanager
    def local(self, name: str) -> Iterator[Path]:
        """Download an object to a temporary file, and yield its path, for tools that need one.

        The copy is deleted when the context ends.

        Errors that mention the copy are changed to name the object.

        Raises:
            VSRError: see `read`; or the disk is full.
        """
        with tempfile.TemporaryDirectory(prefix="vsr-s3-") as folder:
            path = Path(folder) / _temporary_name(name)
            with _faults(self, name):
                try:
                    _client().download_file(self.name, self._key(name), str(path))
                except OSError as error:
                    raise VSRError(
                        f"{self / name} cannot be fetched to {folder} ({error.strerror}): "
                        "free some space, or set TMPDIR to a larger disk."
                    ) from error
            try:
                yield path
            except VSRError as error:
                raise VSRError(str(error).replace(str(path), str(self / name))) from error

    def _key(self, name: str) -> str:
        return f"{self.prefix}/{name}" if self.prefix else name

    def _keys(self, **options: object) -> Iterator[str]:
        """Yield the keys below the prefix, relative to it.

        With the option `Delimiter="/"`, only direct children are listed, and folders end in a
        slash.
        """
        below = f"{self.prefix}/" if self.prefix else ""
        with _faults(self):
            pages = (
                _client()
                .get_paginator("list_objects_v2")
                .paginate(Bucket=self.name, Prefix=below, **options)
            )
            for page in pages:
                keys = [item["Key"] for item in page.get("Contents", [])]
                for key in keys + [item["Prefix"] for item in page.get("CommonPrefixes", [])]:
                    name = key[len(below) :]
                    if not name:  # an object that represents the folder itself
                        continue
                    if not {"", ".", ".."}.isdisjoint(name.removesuffix("/").split("/")):
                        raise VSRError(
                            f"{self} has the key {key!r}, which is not a valid path: "
                            "rename that object."
                        )
                    yield name

    def _get(self, name: str, **options: str) -> bytes:
        import tenacity
        from botocore.exceptions import ClientError, HTTPClientError, IncompleteReadError

        def read() -> bytes:
            try:
                response = _client().get_object(Bucket=self.name, Key=self._key(name), **options)
            except ClientError as error:
                if error.response.get("Error", {}).get("Code") == "InvalidRange":
                    return b""  # a range of an empty object
                raise
            try:
                return bytes(response["Body"].read())
            except (HTTPClientError, IncompleteReadError) as error:
                # botocore retries unanswered requests, but not responses that break off.
                raise tenacity.TryAgain from error

        attempts = tenacity.stop_after_attempt(_ATTEMPTS)
        with _faults(self, name):
            return tenacity.Retrying(stop=attempts, retry=tenacity.retry_never, reraise=True)(read)

    def _empty(self) -> VSRError:
        return VSRError(
            f"{self} has no objects: "
            f"check the bucket and the prefix, e.g. with `aws s3 ls {self}/`."
        )


Place = Folder | Bucket


def find(source: str, root: Path) -> Place:
    """Resolve a `source` of params.yaml to a `Folder` or a `Bucket`.

    The source is an absolute path, a path relative to `root`, or `s3://bucket/prefix`.

    Raises:
        VSRError: an S3 address has no bucket.
    """
    if not source.startswith("s3://"):
        return Folder(root.resolve() / source)
    name, _, prefix = source.removeprefix("s3://").partition("/")
    if not name:
        raise VSRError(f"the source {source!r} names no bucket: write it as `s3://bucket/prefix`.")
    return Bucket(name, prefix.strip("/"))


@lru_cache(maxsize=4096)
def natural(name: str) -> tuple[tuple[tuple[int, int, str], ...], str]:
    """A sort key for natural order: `9.png` before `10.png`.

    Names with equal numbers, such as 1 and 01, are ordered as text.
    """
    parts = re.split(r"(\d+)", name)
    return tuple(
        (1, int(part), "") if index % 2 else (0, 0, part) for index, part in enumerate(parts)
    ), name


def map_concurrently[T, U](function: Callable[[T], U], items: Iterable[T]) -> list[U]:
    """Map an I/O-bound function over items in several threads, keeping their order."""
    with ThreadPoolExecutor(_CONNECTIONS) as pool:
        return list(pool.map(function, items))


def _temporary_name(name: str) -> str:
    """The file name for an object's local copy. Raw video keeps its name, which has its format."""
    path = PurePosixPath(name)
    return path.name if path.suffix.lower() == ".yuv" else f"object{path.suffix}"


def _client() -> Any:
    """This process's S3 client."""
    settings = tuple(
        sorted((key, value) for key, value in os.environ.items() if key.startswith("AWS_"))
    )
    return _connect(os.getpid(), settings)


@lru_cache(maxsize=1)
def _connect(process: int, settings: tuple[tuple[str, str], ...]) -> object:
    """Create an S3 client, cached so that only a fork or changed AWS settings get a new one."""
    import boto3  # imported here because it is slow, and most corpora are folders
    from botocore.config import Config

    return boto3.session.Session().client(
        "s3",
        config=Config(
            connect_timeout=3,
            read_timeout=20,
            retries={"total_max_attempts": _ATTEMPTS, "mode": "standard"},
            max_pool_connections=_CONNECTIONS,
        ),
    )


@contextlib.contextmanager
def _faults(bucket: Bucket, name: str = "") -> Iterator[None]:
    """Turn S3 exceptions into a one-sentence VSRError that omits the content of the request."""
    from boto3.exceptions import Boto3Error
    from botocore import exceptions as fault

    where = str(bucket / name) if name else str(bucket)
    try:
        yield
    except fault.ClientError as error:
        code = str(error.response.get("Error", {}).get("Code", "unknown"))
        raise VSRError(f"{where} cannot be read: {_answer(bucket, name, code)}") from error
    except (
        fault.NoCredentialsError,
        fault.PartialCredentialsError,
        fault.CredentialRetrievalError,
    ) as error:
        raise VSRError(
            f"{where} cannot be read without credentials: "
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE."
        ) from error
    except (fault.SSOError, fault.TokenRetrievalError, fault.LoginError) as error:
        command = "aws login" if isinstance(error, fault.LoginError) else "aws sso login"
        raise VSRError(
            f"{where} cannot be read, because your login to AWS is missing or has expired: run "
            f"`{command}`, then run the command again."
        ) from error
    except (fault.ConnectionError, fault.HTTPClientError, fault.IncompleteReadError) as error:
        raise VSRError(
            f"{where} cannot be read, {_endpoint()} does not answer ({type(error).__name__}): "
            "check AWS_ENDPOINT_URL and the connection."
        ) from error
    except (fault.BotoCoreError, Boto3Error, ValueError) as error:
        raise VSRError(
            f"{where} cannot be read, the S3 settings are not valid ({type(error).__name__}): "
            "check the bucket's name, AWS_ENDPOINT_URL and the AWS configuration."
        ) from error


def _answer(bucket: Bucket, name: str, code: str) -> str:
    """Explain an S3 error code and its remedy, as the second half of an error message."""
    if code == "NoSuchBucket":
        return f"{_endpoint()} has no bucket {bucket.name!r}: check its name and AWS_ENDPOINT_URL."
    if name and code in {"NoSuchKey", "404"}:
        return "it no longer exists: list the bucket and run again."
    if code in {"AccessDenied", "AllAccessDisabled", "403"}:
        return (
            f"these credentials have no permission for the bucket {bucket.name!r} ({code}): "
            "grant s3:ListBucket and s3:GetObject."
        )
    if code in {"ExpiredToken", "TokenRefreshRequired"}:
        return (
            f"the temporary credentials have expired ({code}): run `aws sso login`, or renew "
            "AWS_SESSION_TOKEN and its keys."
        )
    if code in {
        "InvalidAccessKeyId",
        "SignatureDoesNotMatch",
        "InvalidToken",
        "InvalidClientTokenId",
    }:
        return (
            f"{_endpoint()} does not accept the credentials ({code}): "
            "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
        )
    return (
        f"{_endpoint()} answered {code}: "
        f"check the bucket {bucket.name!r}, its region (AWS_DEFAULT_REGION) and AWS_ENDPOINT_URL."
    )


def _endpoint() -> str:
    """The URL of the S3 endpoint, without any user name and password."""
    parts = urllib.parse.urlsplit(_client().meta.endpoint_url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
