"""External methods: other tools, whose results are ranked beside those of the networks."""

from __future__ import annotations

from typing import Annotated, Literal, Self

from pydantic import Field, PositiveFloat, model_validator

from pipelines.params.alignment import Aligned
from pipelines.params.base import Name

EXTERNAL = "external"
"""The value of `method` for all external methods. Results also give it as their network."""


class External(Aligned):
    """Another tool as a method: its existing `results`, or a `command` that restores one clip.

    `results` is a folder with a video or a folder of frames for every test clip. In its path,
    `{corpus}` and `{degradation}` stand for those of the tested pair.

    `command` is a program with its arguments, which is run without a shell. In it, `{input}` stands
    for the LR clip, and `{output}` for the folder to write to. The LR clip is a folder of frames,
    or a lossless video with `input: video`. The command runs in `folder`, by default the workspace.
    It is stopped after `timeout` seconds, by default an hour.

    With `corpus` or `degradation`, the tool is tested only on that corpus or under that
    degradation. See docs/external.md.

    The program is looked up first in the Python environment that has `vsr`. It gets all environment
    variables but `PYTHONPATH` and `VIRTUAL_ENV`, and its logs are in `.vsr/logs/<method>/`. It runs
    again if the program changes, a file that its arguments or scripts name, or a file in its
    `folder`. Its time is that of one whole run on 30 frames, which includes loading its model.
    """

    method: Literal["external"] | None = None
    results: str | None = None
    command: Annotated[list[str | int | float], Field(min_length=1)] | None = None
    corpus: Name | None = None
    degradation: Name | None = None
    folder: str | None = None
    input: Literal["frames", "video"] | None = None
    timeout: PositiveFloat | None = None

    @model_validator(mode="after")
    def _check_kind(self) -> Self:
        if (self.results is None) == (self.command is None):
            raise ValueError(
                "an external method has either `results` or a `command`: give exactly one"
            )
        if self.results is not None and (self.folder or self.input or self.timeout):
            raise ValueError(
                "`folder`, `input` and `timeout` are only for a `command`: remove them"
            )
        if self.command is not None and not any("{output}" in word for word in self.words):
            raise ValueError('its `command` does not say where to write: add "{output}", in quotes')
        return self

    @property
    def words(self) -> list[str]:
        """The command's arguments as strings; empty if the method has `results` instead."""
        return [str(word) for word in self.command or []]

    def applies_to(self, corpus: str, degradation: str) -> bool:
        """Whether this method is tested on a corpus under a degradation."""
        return self.corpus in (None, corpus) and self.degradation in (None, degradation)
