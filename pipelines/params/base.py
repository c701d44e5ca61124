"""Types shared by the schemas of params.yaml."""

from __future__ import annotations

import re
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BaseModel, ConfigDict, Field


def _check_name(name: str) -> str:
    if not re.fullmatch(r"[a-z0-9][a-z0-9_]*", name):
        raise ValueError(
            "a name may only have lower-case letters, digits and '_', and must not start with '_'"
        )
    return name


Name = Annotated[str, AfterValidator(_check_name)]
Split = Literal["train", "validation", "test"]
Seed = Annotated[int, Field(ge=0, lt=2**63)]
"""A seed that numpy and torch accept."""


def _check_unique[T](names: list[T]) -> list[T]:
    repeated = next((name for index, name in enumerate(names) if name in names[:index]), None)
    if repeated is not None:
        raise ValueError(f"{repeated!r} is listed twice: remove one")
    return names


Names = Annotated[list[Name], AfterValidator(_check_unique)]


def _sorted_or_single(names: str | tuple[str, ...]) -> str | tuple[str, ...]:
    if isinstance(names, str):
        return names
    _check_unique(list(names))
    return names[0] if len(names) == 1 else tuple(sorted(names))


OneOrMore = Annotated[
    Name | Annotated[tuple[Name, ...], Field(min_length=1)], AfterValidator(_sorted_or_single)
]
"""A name, or a list of several. Their order has no meaning, so they are sorted."""


def as_list(names: str | tuple[str, ...]) -> list[str]:
    """The names in a `OneOrMore`."""
    return [names] if isinstance(names, str) else list(names)


Term = Annotated[str, AfterValidator(lambda name: name.lower())]
"""A name that this project defines, in any case: `PSNR` means `psnr`."""
Choices = Annotated[list[Term], Field(min_length=1), AfterValidator(_check_unique)]
"""A non-empty list of names that this project defines, such as metrics."""


_WORD = r"\w[\w.-]*"
HUB_NAME = re.compile(
    rf"(?P<repository>{_WORD}/{_WORD})(?P<subfolder>(?:/{_WORD})*)@(?P<revision>{_WORD})", re.ASCII
)
"""A pretrained pipeline, or a part of one, on huggingface.co."""


def is_path(weights: str) -> bool:
    """Whether `weights` is a path rather than the name of published weights.

    A path contains a `/`, or starts with `.` or `~`. It is relative to the workspace.
    """
    return "/" in weights or weights.startswith((".", "~"))


def check_sha256(weights: str | None, sha256: str | None) -> None:
    """Check that an entry has a `sha256` if its `weights` are a path, and none otherwise.

    Raises:
        ValueError: the checksum is missing or superfluous.
    """
    is_file = weights is not None and is_path(weights)
    if is_file and sha256 is None:
        raise ValueError(
            f"weights {weights!r} are a file: add its `sha256`, which `sha256sum {weights}` prints"
        )
    if not is_file and sha256 is not None:
        raise ValueError("`sha256` is only for weights from a file: remove it")


class Strict(BaseModel):
    """The base class of all schemas: immutable, and rejects unknown keys."""

    model_config = ConfigDict(extra="forbid", frozen=True)


def optional() -> Any:
    """Return a pydantic field that defaults to None and is not serialised while it is None.

    Adding such a key to a schema therefore does not change the bytes of model cards.
    """
    return Field(default=None, exclude_if=lambda value: value is None)
