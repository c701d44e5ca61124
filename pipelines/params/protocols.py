"""The schema of a protocol that a workspace defines, and the name that spells out its definition.

`{channel: y, border: 4}` is named `y_border4`. Results, reused scores and MLflow's metrics all know
a protocol only by its name. Because the name contains the whole definition, an edited protocol is a
new one, and scores from before and after the edit are never taken for each other.
"""

from __future__ import annotations

import re
from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    NonNegativeInt,
    ValidationError,
    model_validator,
)

from pipelines.params.base import Strict, _check_unique

_NAME = re.compile(
    r"(?P<channel>y|rgb)"
    r"(?:_border(?P<border>\d+))?"
    r"(?:_skip(?P<skip>\d+))?"
    r"(?:_(?P<frames>centre))?"
    r"(?P<mirrored>_mirrored)?"
)


def _lower_case(value: Any) -> Any:
    return value.lower() if isinstance(value, str) else value


class OwnProtocol(Strict):
    """A protocol of your own: which channel, pixels and frames are scored.

    Write it in a test's `protocols` in place of a name. Its name spells out its keys:
    `{channel: y, border: 4, skip: 2}` is `y_border4_skip2` in the report, in claims and in
    `--protocol`.
    """

    channel: Annotated[Literal["y", "rgb"], BeforeValidator(_lower_case)]
    """`y` is unrounded BT.601 luma, as under BasicSR's `test_y_channel`; `rgb` is all channels."""
    border: Annotated[NonNegativeInt, Field(strict=True)] = 0
    """Pixels to ignore along every side of a restored frame, like BasicSR's `crop_border`."""
    skip: Annotated[NonNegativeInt, Field(strict=True)] = 0
    """Frames to ignore at each end of a clip."""
    frames: Literal["all", "centre"] | None = None
    """With `centre`, only the middle frame of each clip is scored; by default `all` are."""
    mirrored: bool = False
    """Whether the protocol expects clips that were restored forwards and then backwards. It must
    agree with `mirrored` in the test's `passes`."""

    @model_validator(mode="after")
    def _check_skip(self) -> OwnProtocol:
        if self.skip and self.frames == "centre":
            raise ValueError("`skip` has no effect if only the centre frame is scored: remove it")
        return self

    @property
    def name(self) -> str:
        """The name, such as `y_border4`: the channel, then each key that is not at its default."""
        words: list[str] = [self.channel]
        if self.border:
            words.append(f"border{self.border}")
        if self.skip:
            words.append(f"skip{self.skip}")
        if self.frames == "centre":
            words.append("centre")
        if self.mirrored:
            words.append("mirrored")
        return "_".join(words)

    @classmethod
    def from_name(cls, name: str) -> OwnProtocol | None:
        """Return the protocol whose `name` this is, or None if no definition has that name."""
        match = _NAME.fullmatch(name)
        if match is None:
            return None
        keys = {
            "channel": match["channel"],
            "border": int(match["border"] or 0),
            "skip": int(match["skip"] or 0),
            "frames": match["frames"],
            "mirrored": bool(match["mirrored"]),
        }
        try:
            protocol = cls.model_validate(keys)
        except ValidationError:
            return None
        # `y_border0` would be a second name for `y`.
        return protocol if protocol.name == name else None


def _name_of(protocol: Any) -> Any:
    """Replace a definition by its name, and bring a name into lower case."""
    if isinstance(protocol, dict | OwnProtocol):
        return OwnProtocol.model_validate(protocol).name
    return _lower_case(protocol)


ProtocolName = Annotated[str, BeforeValidator(_name_of, json_schema_input_type=str | OwnProtocol)]
"""The name of a protocol. params.yaml may give an `OwnProtocol` in its place."""

Protocols = Annotated[list[ProtocolName], Field(min_length=1), AfterValidator(_check_unique)]
