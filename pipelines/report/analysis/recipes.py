"""Describes recipes in words: the steps of a degradation, a training, and a user's code in both."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from humanize import natural_list
from pydantic import BaseModel

from pipelines.params import BaseTraining, Choice, Step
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

_CODECS = {
    "av1": "AV1",
    "mpeg2": "MPEG-2",
    "mpeg4": "MPEG-4",
    "vp9": "VP9",
    "x264": "x264",
    "x265": "x265",
}
_BICUBIC = _EFFECTS["bicubic"][0]
_MOST_NAMED = 4
"""The most steps that the title of a degradation names one by one."""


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


def title(steps: Sequence[Step]) -> str:
    """Name a degradation for the head of a column: `x264 at CRF 25, ×4`.

    A short recipe is named step by step. One with random choices or many steps is named by the
    kinds of damage that it does: `Random blur, noise and compression, ×4`.
    """
    if len(steps) > _MOST_NAMED or any(isinstance(step, Choice) for step in steps):
        phrases = [_kinds_of_damage(steps)]
    else:
        phrases = [_phrase(step) for step in steps]
    # Bicubic downscaling is what a reader assumes, so it is named only where nothing else happens.
    phrases = [phrase for phrase in dict.fromkeys(phrases) if phrase != _BICUBIC] or [_BICUBIC]
    text = ", ".join(phrases + _scales(steps))
    starts_with_name = text.startswith(("x26", *(step.code for step in _own_steps(steps))))
    return text if starts_with_name else text[0].upper() + text[1:]


def _own_steps(steps: Sequence[Step]) -> list[OwnCode]:
    return [step for step in steps if isinstance(step, OwnCode)]


def _phrase(step: Step) -> str:
    """Name a step that is no `Choice`, with the setting that says how strong it is."""
    if isinstance(step, OwnCode):
        return step.code
    keys = step.model_dump(exclude_none=True)
    match keys:
        case {"op": op, "crf": crf} if op in _CODECS:
            return f"{_CODECS[op]} at {'quantiser' if op == 'mpeg2' else 'CRF'} {value_text(crf)}"
        case {"op": op, "bit_rate": bit_rate} if op in _CODECS:
            return f"{_CODECS[op]} at bit rate {value_text(bit_rate)}"
        case {"op": "jpeg", "quality": quality}:
            return f"JPEG at quality {value_text(quality)}"
        case {"op": "gaussian", "sigma": sigma, "convention": convention}:
            return f"{'DUF’s ' if convention == 'duf' else ''}Gaussian blur σ {value_text(sigma)}"
        case {"op": "anisotropic", "sigma_x": float(across), "sigma_y": down} if across == down:
            return f"Gaussian blur σ {value_text(across)}"
        case {"op": "anisotropic"}:
            return "anisotropic blur"
        case {"op": "gaussian_noise", "sigma": sigma}:
            return f"noise σ {value_text(sigma)}"
        case {"op": "temporal", "factor": factor, "window": window}:
            kept = {1: "", 2: "half the frames"}.get(factor, f"one frame in {factor}")
            blurred = "motion blur" if window > 1 else ""
            return ", ".join(filter(None, (kept, blurred))) or "all frames"
    return _EFFECTS.get(step.op, (step.op.replace("_", " "),))[0]


def _kinds_of_damage(steps: Sequence[Step]) -> str:
    """Name the main `_effects` of a recipe: `random blur, noise and compression`."""
    effects = list(dict.fromkeys(_effects(steps)))
    kinds = []
    for kind in "blur", "noise", "compression", "dropped frames":
        if any(effect.endswith(kind) for effect in effects):
            kinds.append(kind)
    listed = natural_list(kinds or effects or ["choice"])
    return f"random {listed}" if any(isinstance(step, Choice) for step in steps) else listed


def _scales(steps: Sequence[Step]) -> list[str]:
    """The factor of each step that downscales, such as `×4`; of a choice, its first option's."""
    scales = []
    for step in steps:
        if isinstance(step, Choice):
            scales += _scales(step.of[0].steps)
        elif step.op != "poisson_noise":  # its `scale` is the strength of the noise
            scale = step.model_dump().get("scale", 1)
            if isinstance(scale, tuple):
                scales.append(" by ".join(f"×{side:g}" for side in scale))
            elif scale != 1:
                scales.append(f"×{value_text(scale)}")
    return scales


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
    return text if keys["scale"] == 1 else f"{text}, downscaling by {value_text(keys['scale'])}"


def training(schedule: BaseTraining) -> str:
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
    listed = ", ".join(f"{key} {value_text(value)}" for key, value in settings.items())
    return f"{name} ({listed})"


def value_text(value: object) -> str:
    """Write a setting without YAML's punctuation; a range becomes `1 to 3`."""
    match value:
        case float():
            return f"{value:g}"
        case {"low": int() | float() as low, "high": int() | float() as high, **rest}:
            walk = rest.get("walk")
            return f"{low:g} to {high:g}" + (f" in steps of {value_text(walk)}" if walk else "")
        case dict():
            return " ".join(f"{key} {value_text(item)}" for key, item in value.items())
        case list() | tuple():
            return " ".join(map(value_text, value))
    return str(value)
