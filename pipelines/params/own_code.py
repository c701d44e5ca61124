"""The keys that name a user's code. Every kind of such code has a schema based on `OwnCode`."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath
from typing import Annotated, Any, ClassVar, Self

from pydantic import AfterValidator, BaseModel, Field, model_validator

from pipelines.params.base import Strict, check_sha256, optional


def check_reference(reference: str) -> str:
    """Check the form of a reference to a class or function, and return it unchanged.

    Raises:
        ValueError: it is not written as `package.module.name` or `path/to/file.py:name`.
    """
    if reference.endswith(".py") or not re.fullmatch(r"(.+\.py:|\w+(\.\w+)*[.:])\w+", reference):
        raise ValueError("write package.module.Class or path/to/file.py:Class")
    return reference


def _check_inside_workspace(path: str) -> str:
    parts = PurePosixPath(path).parts
    if not parts or path.startswith(("/", "~")) or ".." in parts:
        raise ValueError("write a path inside the workspace, such as kernels/sinc.txt")
    return path


WorkspacePath = Annotated[str, AfterValidator(_check_inside_workspace)]


class OwnCode(Strict):
    """A function or class of your own, or of an installed package."""

    trial: ClassVar[str | None] = None
    """The function by which the stage `check` tries this kind of code, as `module:function`.

    It is called on a worker as `function(entry, owner)`, where the owner is the recipe, prior,
    profile, start or test that contains the entry. It raises `VSRError` if the code is faulty.
    Without a trial, the code is only imported.
    """

    code: Annotated[str, AfterValidator(check_reference)]
    """The function or class, as `file.py:name` with a path relative to the workspace, or as
    `package.module.name`."""
    options: dict[str, Any] = {}
    """Keyword arguments. A class is created with them, and a function gets them in every call."""
    files: list[WorkspacePath] | None = optional()
    """Files or folders that the code reads through a library that bypasses Python, such as OpenCV.
    Other files are noticed without this key."""
    weights: str | None = None
    """The name of published weights, or a path, which has a `/` or begins with `.` or `~`. The code
    gets the file's path as the option `weights`."""
    sha256: Annotated[str, Field(pattern="^[0-9a-f]{8,64}$")] | None = None
    """The SHA-256 checksum of the file `weights`, or at least its first 8 digits. It is required if
    `weights` is a path."""

    @model_validator(mode="after")
    def _check_sha256(self) -> Self:
        check_sha256(self.weights, self.sha256)
        return self

    @property
    def code_name(self) -> str:
        """The name of the function or class without its file or module, e.g. `SGD`."""
        return re.split("[.:]", self.code)[-1]


def entries_in(value: object) -> Iterator[OwnCode]:
    """Yield every `OwnCode` inside a part of the params, such as a recipe or a profile."""
    if isinstance(value, OwnCode):
        yield value
    elif isinstance(value, BaseModel):
        for field in vars(value).values():
            yield from entries_in(field)
    elif isinstance(value, Mapping):
        for item in value.values():
            yield from entries_in(item)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from entries_in(item)
