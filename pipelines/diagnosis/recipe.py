"""Turns diagnoses into a recipe, and adds it to params.yaml and recipes/degradations.yaml without touching anything else there."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.degradations.draw import scale_of, time_scale_of
from pipelines.diagnosis.candidates import Candidates
from pipelines.diagnosis.diagnose import Diagnosis
from pipelines.diagnosis.halos import SHARPENED
from pipelines.diagnosis.words import ENLARGED
from pipelines.support.errors import VSRError
from pipelines.workspace import yaml_editor

VISIBLE = 1.0
"""Minimum noise, in 8-bit levels, for a recipe to have a noise step. The interval of at least one clip must begin above a quarter of it."""

SMOOTH = 22
"""The rate factor of x264 above which coding removes most noise (docs/diagnose.md)."""

HIDDEN = 6.0
"""Noise in 8-bit levels that a training allows for in a clip that is compressed beyond `SMOOTH`."""

SHARP = 0.45
"""Blur in pixels of the clip below which a Gaussian cannot be told from bicubic downscaling, so that a training draws both."""


def steps(found: Sequence[Diagnosis], scale: int) -> tuple[list[dict[str, Any]], list[str]]:
    """The steps that degrade clean HR footage like the clips, and one sentence on each degradation that they cannot reproduce.

    Blur is estimated in pixels of the clip, while a recipe blurs HR before reducing it, so its deviations are multiplied by the scale.
    One clip gives fixed values, several give ranges from the smallest to the largest estimate.
    """
    made: list[dict[str, Any]] = []
    left: list[str] = []
    blurs = [
        (
            one.estimate("blur", "sigma_x"),
            one.estimate("blur", "sigma_y"),
            one.estimate("blur", "theta"),
        )
        for one in found
    ]
    wide = [(x, y, theta) for x, y, theta in blurs if x and y]
    if wide:
        across, along = [scale * x.value for x, _, _ in wide], [scale * y.value for _, y, _ in wide]
        turns = _arc([theta.value for _, _, theta in wide if theta] or [0.0])
        side = 2 * math.ceil(3.5 * max(across)) + 1
        step = {
            "op": "anisotropic",
            "sigma_x": _range(across),
            "sigma_y": _range(along),
            "theta": _range(turns),
        }
        made.append({**step, "size": side, "scale": scale})
    else:
        made.append({"op": "bicubic", "scale": scale})
        left.append("the blur is unknown, so the recipe downscales HR by bicubic")
    made += _noise(found)
    qualities = [value.value for one in found if (value := one.estimate("jpeg"))]
    if qualities:
        made.append({"op": "jpeg", "quality": _range(qualities)})
    factors = sorted({round(value.value) for one in found if (value := one.estimate("crf"))})
    coded = [
        {"op": "x264", "crf": min(max(factor, 0), 51), "preset": "medium"} for factor in factors
    ]
    made += [_one_of(coded)] if coded else []
    smooth = [one.name for one in found if (value := one.estimate("crf")) and value.value >= SMOOTH]
    if smooth:
        left.append(
            f"the coding of {', '.join(smooth)} hides noise, so the recipe may have too little of it"
        )
    return made, left + _unreproduced(found)


def over_intervals(one: Diagnosis, scale: int) -> tuple[list[dict[str, Any]], list[str]]:
    """`steps` for training: every clip draws its values from the intervals of the estimates, so a wrong estimate costs little.

    Where compression hides noise, the range of the noise reaches beyond its interval.
    """
    made: list[dict[str, Any]] = [bicubic := {"op": "bicubic", "scale": scale}]
    across, along, theta = (one.estimate("blur", name) for name in ("sigma_x", "sigma_y", "theta"))
    if across and along:
        sigmas = {
            name: _range([scale * each.low, scale * each.high])
            for name, each in (("sigma_x", across), ("sigma_y", along))
        }
        turns = _range([theta.low, theta.high] if theta else [-math.pi, math.pi])
        made = [
            {
                "op": "anisotropic",
                **sigmas,
                "theta": turns,
                "size": 2 * math.ceil(3 * scale * across.high) + 1,
                "scale": scale,
            }
        ]
        made = [_one_of([*made, bicubic])] if across.low < SHARP else made
    factor, quality = one.estimate("crf"), one.estimate("jpeg")
    if one.noise:
        sigma = one.noise["sigma"]
        high = max(sigma.high, HIDDEN) if factor and factor.value >= SMOOTH else sigma.high
        shot, grey = one.noise["kind"] == "shot", float(one.noise["grey"])
        root = math.sqrt(max(_mean(one), 1.0))
        if high >= VISIBLE and shot:
            made.append(
                {
                    "op": "poisson_noise",
                    "scale": _range([sigma.low / root, high / root]),
                    "grey": grey,
                }
            )
        elif high >= VISIBLE:
            made.append({"op": "gaussian_noise", "sigma": _range([sigma.low, high]), "grey": grey})
    if quality:
        made.append(
            {"op": "jpeg", "quality": _range([max(1, quality.low), min(100, quality.high)])}
        )
    if factor:
        factors = sorted(
            {min(max(round(value), 0), 51) for value in (factor.low, factor.value, factor.high)}
        )
        made.append(
            _one_of(
                [
                    {"op": "x264", "crf": crf, "preset": "medium", "fps": one.facts["fps"] or 25}
                    for crf in factors
                ]
            )
        )
    unknown = (
        [] if across and along else ["the blur is unknown, so the recipe downscales HR by bicubic"]
    )
    return made, unknown + _unreproduced([one])


def _one_of(options: list[dict[str, Any]]) -> dict[str, Any]:
    """A step that takes one of these steps, each equally often."""
    if len(options) == 1:
        return options[0]
    return {
        "op": "choice",
        "of": [{"share": round(1 / len(options), 7), "steps": [step]} for step in options],
    }


def _unreproduced(found: Sequence[Diagnosis]) -> list[str]:
    """One sentence on each degradation of the clips that no recipe reproduces."""
    left = []
    untold = [one.name for one in found if one.facts["codec"] and one.estimate("crf") is None]
    if untold:
        left.append(
            f"the recipe leaves out the coding of {', '.join(untold)}, whose strength is unknown"
        )
    sharp = [
        one.name
        for one in found
        if isinstance(share := one.found["halos"], float) and share >= SHARPENED
    ]
    if sharp:
        left.append(
            f"{', '.join(sharp)} {'was' if len(sharp) == 1 else 'were'} sharpened, which the recipe leaves out"
        )
    woven = [
        one.name
        for one in found
        if isinstance(fields := one.found["interlaced"], dict) and fields["kind"] != "progressive"
    ]
    if woven:
        left.append(
            f"{', '.join(woven)} {'has' if len(woven) == 1 else 'have'} interlaced frames, which recipes cannot reproduce: deinterlace before restoring"
        )
    large = [
        one.name for one in found if (value := one.estimate("upscaled")) and value.value >= ENLARGED
    ]
    if large:
        left.append(
            f"{', '.join(large)} {'was' if len(large) == 1 else 'were'} upscaled, which recipes cannot reproduce: downscale before restoring"
        )
    return left


def _arc(angles: Sequence[float]) -> list[float]:
    """The angles in radians, turned by multiples of π, which leave a kernel as it is, until they span the smallest range."""
    turned = ([start + (angle - start) % math.pi for angle in angles] for start in angles)
    return min(turned, key=lambda values: max(values) - min(values))


def _noise(found: Sequence[Diagnosis]) -> list[dict[str, object]]:
    """The noise step, of the kind that most clips have; empty without noise."""
    told = [(one, value.value) for one in found if (value := one.estimate("noise", "sigma"))]
    sure = any(
        value.low > VISIBLE / 4 for one in found if (value := one.estimate("noise", "sigma"))
    )
    if not told or max(sigma for _, sigma in told) < VISIBLE or not sure:
        return []
    grey = sum(one.noise["grey"] for one, _ in told if one.noise) / len(told)
    if 2 * sum(one.noise["kind"] == "shot" for one, _ in told if one.noise) > len(told):
        # In recipes, shot noise has the variance level * scale^2, in levels.
        scales = [sigma / math.sqrt(max(_mean(one), 1.0)) for one, sigma in told]
        return [{"op": "poisson_noise", "scale": _range(scales), "grey": round(grey, 3)}]
    return [
        {
            "op": "gaussian_noise",
            "sigma": _range([sigma for _, sigma in told]),
            "grey": round(grey, 3),
        }
    ]


def _mean(one: Diagnosis) -> float:
    """The mean level of luma."""
    counts = one.seen.levels
    return float(sum(level * count for level, count in enumerate(counts)) / counts.sum())


def _range(values: Sequence[float]) -> float | dict[str, float]:
    low, high = round(min(values), 3), round(max(values), 3)
    return low if low == high else {"low": low, "high": high}


# ---------------------------------------------------------------- the files


def check_new(path: Path, name: str, scale: int) -> tuple[params.Params, list[str]]:
    """Check that `add` can add a recipe of this name.

    Returns:
        params.yaml, and the methods that the suite compares.

    Raises:
        VSRError: the name is taken or invalid, no suite has a method of this scale, or params.yaml is invalid.
    """
    if not re.fullmatch("[a-z0-9][a-z0-9_]*", name) or yaml.safe_load(name) != name:
        raise VSRError(
            f"a recipe cannot be called {name!r}: choose a word of lower-case letters, digits and '_', e.g. tape_1999."
        )
    known = params.load(path)
    if name in known.recipes or name in known.suites:
        raise VSRError(f"{path} already has a recipe or suite {name!r}: choose another name.")
    methods = _methods(known, scale)
    if not methods:
        raise VSRError(
            f"no suite of {path} has a degradation of scale {scale}: give another --scale, e.g. 4."
        )
    return known, methods


def add(
    path: Path,
    name: str,
    found: Sequence[Diagnosis],
    scale: int,
    pretrained: Candidates | None = None,
) -> str:
    """Add the recipe to the file of recipes, and to params.yaml as a degradation in use, a tested one, and a suite.

    Comments and order stay. If an error is raised, nothing has changed.

    Args:
        path: params.yaml.
        name: the name of the recipe and of the suite.
        found: the diagnoses.
        scale: the size of HR over that of LR.
        pretrained: further methods for the suite.

    Returns:
        A message that says what was done and what to run next.

    Raises:
        VSRError: see `check_new`.
    """
    known, methods = check_new(path, name, scale)
    pretrained = pretrained or Candidates()
    lacking = {
        key for key, baseline in known.baselines.items() if baseline.weights in pretrained.missing
    }
    methods = [
        method for method in dict.fromkeys([*methods, *pretrained.methods]) if method not in lacking
    ]
    made, left = steps(found, scale)
    corpora = [
        corpus
        for corpus in known.tests.corpora
        if not isinstance(known.corpora[corpus], params.Unpaired)
    ]
    recipes = path.parent / params.FILES["recipes"]
    text = recipes.read_text(encoding="utf-8").rstrip("\n")
    sources = ", ".join(one.name for one in found)
    text += f"\n{name}:  # diagnosed from {sources}\n" + "".join(
        f"  - {yaml_editor.flow(step)}\n" for step in made
    )
    extended = with_suite(
        path.read_text(encoding="utf-8"), name, methods, corpora, found, ["psnr", "ssim"]
    )
    for place, entries in pretrained.entries.items():
        for key, entry in entries.items():
            extended = yaml_editor.with_entry(
                extended, (place,), f"{key}: {yaml_editor.flow(entry)}"
            )
    changed = {params.FILES["recipes"]: text, Path(path.name): extended}
    yaml_editor.save(path.parent, changed)  # recipes first: an unused one changes nothing
    trained = [method for method in methods if (path.parent / "data" / "trained" / method).is_dir()]
    command = f"vsr repro --suite {name}"
    said = [f"Added the recipe {name} to {recipes}, and a suite of that name to {path}."]
    said += [f"{note[0].upper()}{note[1:]}." for note in left]
    said += pretrained.notes
    if pretrained.methods and {*pretrained.methods} != {*methods}:
        said.append(
            f"To compare the pretrained networks on it: {command} {' '.join(pretrained.methods)}"
        )
    elif trained and not pretrained.methods:
        said.append(
            f"To compare the {len(trained)} trained methods on it: {command} {' '.join(trained)}"
        )
    said += [f"To train and compare all {len(methods)} methods: {command}"]
    return "\n".join(said)


def reduces(known: params.Params, degradation: str, scale: int) -> bool:
    """Whether a degradation is a recipe that reduces frames by exactly this scale and drops none."""
    recipe = known.recipes.get(degradation)
    return recipe is not None and scale_of(recipe) == (scale, scale) and time_scale_of(recipe) == 1


def _methods(known: params.Params, scale: int) -> list[str]:
    """The methods in suites with a degradation of this scale that drops no frames, in the order of params.yaml."""
    there = set()
    for suite in known.suites.values():
        for degradation in suite.degradations:
            if reduces(known, degradation, scale):
                there |= set(suite.methods)
    commands = {
        name
        for name, external in known.externals.items()
        if external.command and not external.degradation
    }
    return [
        method
        for method in known.tested
        if method in there and (method not in known.externals or method in commands)
    ]


def with_suite(
    text: str,
    name: str,
    methods: list[str],
    corpora: list[str],
    found: Sequence[Diagnosis],
    metrics: list[str],
) -> str:
    """The text of params.yaml with the degradation in use, tested, and shown by a suite that keeps what was diagnosed."""
    sources = ", ".join(one.name for one in found)
    lines = [
        f"{name}:",
        f"  title: {json.dumps(f'Footage as degraded as {sources}', ensure_ascii=False)}",
    ]
    rows = {"methods": methods, "corpora": corpora, "degradations": [name], "metrics": metrics}
    lines += [f"  {key}: {yaml_editor.flow(values)}" for key, values in rows.items()]
    lines += [
        "  footage:",
        *(
            f"    {json.dumps(one.name, ensure_ascii=False)}: {yaml_editor.flow(_diagnosed(one))}"
            for one in found
        ),
    ]
    for keys in (("degradations",), ("tests", "degradations")):
        text = yaml_editor.with_items(text, keys, [name])
    return yaml_editor.with_entry(text, ("suites",), "\n".join(lines))


def _diagnosed(one: Diagnosis) -> dict[str, object]:
    """A diagnosis as `params.Diagnosed` has it."""
    kept: dict[str, object] = {"size": list(one.facts["size"])}
    if severity := one.severity:
        kept |= {"blur": round(severity.blur, 3), "noise": round(severity.noise, 3)}
    if factor := one.estimate("crf"):
        kept["crf"] = round(factor.value, 1)
    return kept
