"""Describes recipes in words: the steps of a degradation, a training, and a user's code in both."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from pydantic import BaseModel

from pipelines.params import Choice, Schedule, Step
from pipelines.params.own_code import OwnCode
from pipelines.support.console.notes import counted

_ROLES = {"losses": "loss", "augment": "augmentation", "degradation": "degradation step"}
"""What the code under a key of a training is, if the key itself does not say so."""

_EFFECTS = {
    "anisotropic": ("random blur", "downscaling"),
    "bicubic": ("bicubic downscaling",),
    "fit": ("downscaling",),
    "gaussian": ("Gaussian blur", "downscaling"),
    "gaussian_noise": ("noise",),
    "poisson_noise": ("noise",),
    "resize": ("resizing",),
    "sharpen": ("sharpening",),
    "temporal": ("dropped frames",),
    **dict.fromkeys(("av1", "jpeg", "mpeg2", "mpeg4", "vp9", "x264", "x265"), ("compression",)),
}
"""What each step does, in a word or two. The others are called by their `op`."""


@dataclass(frozen=True)
class Item:
    """An item of the nested list that describes a degradation.

    It is a step, a choice whose `parts` are its options, or an option whose `parts` are its steps.
    """

    text: str
    parts: tuple[Item, ...] = ()


def outline(steps: Sequence[Step]) -> tuple[Item, ...]:
    """Describe a degradation as a list with one item per step."""
    items = []
    for step in steps:
        if not isinstance(step, Choice):
            items.append(Item(_plain_step(step)))
            continue
        options = []
        for option in step.of:
            inner = outline(option.steps) or (Item("nothing"),)
            if len(inner) == 1:  # a list of one step is not worth a level of its own
                options.append(Item(f"in {option.share:.0%}: {inner[0].text}", inner[0].parts))
            else:
                options.append(Item(f"in {option.share:.0%}, these steps in order:", inner))
        items.append(Item("one of these, at random:", tuple(options)))
    return tuple(items)


def one_line(steps: Sequence[Step]) -> str:
    """Describe a degradation in one line: `blur (sigma 2), then bicubic (scale 4)`."""
    texts = []
    for step in steps:
        if isinstance(step, Choice):
            options = [
                f"in {option.share:.0%} {one_line(option.steps) or 'nothing'}" for option in step.of
            ]
            texts.append(f"[{'; '.join(options)}]")
        else:
            texts.append(_plain_step(step))
    return ", then ".join(texts)


def gist(steps: Sequence[Step]) -> str:
    """Say in a few words what a degradation does: `bicubic downscaling, compression`."""
    return ", ".join(dict.fromkeys(_effects(steps)))


def _effects(steps: Sequence[Step]) -> Iterator[str]:
    """Yield the `_EFFECTS` of all steps, including those inside a choice."""
    for step in steps:
        if isinstance(step, Choice):
            for option in step.of:
                yield from _effects(option.steps)
        elif isinstance(step, OwnCode):
            yield step.code
        else:
            yield from _EFFECTS.get(step.op, (step.op,))


def _plain_step(step: Step) -> str:
    """Describe a step that is no `Choice`."""
    keys = step.model_dump(exclude={"op"}, exclude_none=True)
    if not isinstance(step, OwnCode):
        return with_settings(step.op, keys)
    text = with_settings(step.code, step.options)
    return text if keys["scale"] == 1 else f"{text}, downscaling by {_value(keys['scale'])}"


def training(schedule: Schedule) -> str:
    """Describe a training: its length, batches and seed, and each part that is a user's code."""
    size = f"{schedule.clip_length} × {schedule.crop} × {schedule.crop}"
    steps, crops = counted(schedule.iterations, "step"), counted(schedule.batch, "crop")
    parts = [f"{steps} of {crops} of {size}, seed {schedule.seed}"]
    for role, entry in _own_parts(schedule, ""):
        parts.append(f"{role} {with_settings(entry.code, entry.options)}")
    return "; ".join(parts)


def _own_parts(value: object, role: str) -> Iterator[tuple[str, OwnCode]]:
    """Yield each piece of a user's code inside a value, with its role, such as `loss`.

    `role` is that of the value itself. The keys inside it, such as `optimiser`, replace it.
    """
    if isinstance(value, OwnCode):
        yield role, value  # a discriminator may have an optimiser of the user's, too
    if isinstance(value, list | tuple):
        for item in value:
            yield from _own_parts(item, role)
    elif isinstance(value, BaseModel):
        for key, field in vars(value).items():
            if role == "degradation step":  # the keys of a choice between steps name no role
                inner_role = role
            elif role == "discriminator":
                inner_role = f"discriminator's {key}"
            else:
                inner_role = _ROLES.get(key, key)
            yield from _own_parts(field, inner_role)


def with_settings(name: str, settings: Mapping[str, object]) -> str:
    """A name, followed by its settings in brackets if it has any: `jpeg (quality 30 to 95)`."""
    if not settings:
        return name
    listed = ", ".join(f"{key} {_value(value)}" for key, value in settings.items())
    return f"{name} ({listed})"


def _value(value: object) -> str:
    """Write a setting without YAML's punctuation; a range becomes `1 to 3`."""
    match value:
        case float():
            return f"{value:g}"
        case {"low": int() | float() as low, "high": int() | float() as high, **rest}:
            walk = rest.get("walk")
            return f"{low:g} to {high:g}" + (f" in steps of {_value(walk)}" if walk else "")
        case dict():
            return " ".join(f"{key} {_value(item)}" for key, item in value.items())
        case list() | tuple():
            return " ".join(map(_value, value))
    return str(value)
