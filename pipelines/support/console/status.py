"""A stage's progress, reuse of finished work and errors as data, for the display of `vsr repro`.

`vsr repro` reads only the output of a stage's process. So a line that reports one of these carries
the same facts as JSON, behind a control character. Stages add it only if `vsr repro` asks for it,
and their logs leave it out.
"""

from __future__ import annotations

import json
import os
import re
from dataclasses import asdict, dataclass

from pipelines.support import settings

_MARK = "\x02"
_ATTACHED = re.compile(f"{_MARK}[^\n]*")
_ERROR = "error: "

is_wanted = False
"""Whether this process attaches a status to its lines. Ray's workers take it from their driver."""


@dataclass(frozen=True)
class Status:
    """The facts that a line of a stage's output reports.

    Args:
        done: the finished share of the work, from 0 to 1; None if the line is not about progress.
        seconds_left: the stage's own estimate, if it has one.
        stepping: the seconds of all steps of a training, at its current speed.
        summary: a shorter text to show instead of the line.
        reused: whether the stage took finished work instead of computing it.
        error: why the stage fails.
        is_urgent: whether to print the line at once, because no other line may follow for long.
    """

    done: float | None = None
    seconds_left: float | None = None
    stepping: float | None = None
    summary: str | None = None
    reused: bool = False
    error: str | None = None
    is_urgent: bool = False


def listen_to_request() -> None:
    """Attach statuses from now on if `vsr repro` asks. Programs that this one starts attach none."""
    global is_wanted
    is_wanted |= settings.STATUS.get()  # a second call finds the variable removed
    os.environ.pop(settings.STATUS.name, None)


def attach(line: str, status: Status) -> str:
    """Return the line to print: with its status if that `is_wanted`, otherwise as it is."""
    return f"{line}{_MARK}{json.dumps(asdict(status))}" if is_wanted else line


def attach_errors(message: str) -> str:
    """Return the message that ends a stage, with a status on each of its `error: …` lines.

    A message about several faults has one such line for each. Other lines give details.
    """
    lines = []
    for line in message.split("\n"):
        if line.startswith(_ERROR):
            line = attach(line, Status(error=line.removeprefix(_ERROR)))
        lines.append(line)
    return "\n".join(lines)


def say_reused(line: str) -> None:
    """Print a line which says that the stage took finished work instead of computing it.

    `vsr repro` then does not use this run's duration to estimate the next one.
    """
    print(attach(line, Status(reused=True)))


def detach(line: str) -> tuple[str, Status | None]:
    """Split a printed line into its text and its status, if it has one."""
    text, _, data = line.partition(_MARK)
    try:
        return text, Status(**json.loads(data))
    except ValueError, TypeError:  # it has none, or another thread printed into it
        return strip(line), None


def strip(text: str) -> str:
    """Remove the statuses from any number of lines."""
    return _ATTACHED.sub("", text)
