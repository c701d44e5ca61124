"""Turns diagnoses into a degradation recipe and adds it to a workspace.

The rest of params.yaml and recipes/degradations.yaml is left untouched.

One clip gives fixed values, and several clips give ranges. The recipe blurs before it downscales,
so its sigma is the clip's times the scale. It compresses with the clip's codec if that is among our
steps, and otherwise with x264 at the equivalent CRF. Noise below one level, sharpening and
interlacing are left out.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.degradations.draw import scale_of, time_scale_of
from pipelines.degradations.estimation import compression
from pipelines.degradations.estimation.estimate import Estimate
from pipelines.support import layout
from pipelines.support.errors import VSRError
from pipelines.tools.diagnosis.candidates import Candidates
from pipelines.tools.diagnosis.diagnose import Diagnosis
from pipelines.tools.diagnosis.halos import SHARPENED
from pipelines.tools.diagnosis.words import ENLARGED
from pipelines.workspace import yaml_editor

VISIBLE = 1.0
"""Minimum noise, in 8-bit levels, for a recipe to have a noise step.

In addition, the interval of at least one clip must begin above a quarter of this value.
"""

SMOOTH = 22
"""The x264 CRF above which compression removes most noise (docs/diagnose.md)."""

HIDDEN = 6.0
"""Noise, in 8-bit levels, that training allows for if a clip's CRF is at least `SMOOTH`."""

TYPICAL_BLUR, _BLUR_SPREAD = 0.5, 0.35
"""The prior of blur: its median in pixels of the clip, and the standard deviation of its log."""

SHARP = 0.45
"""Blur in the clip's pixels below which a Gaussian looks like bicubic downscaling.

Training then samples both.
"""


def steps(found: Sequence[Diagnosis], scale: int) -> tuple[list[dict[str, Any]], list[str]]:
    """Build the recipe steps that degrade clean HR footage like the diagnosed clips.

    Returns the steps, and one sentence for each degradation that they cannot reproduce.

    Blur is estimated in pixels of the clip, while a recipe blurs HR before downscaling it, so the
    standard deviations are multiplied by the scale. One clip gives fixed values, several give
    ranges from the smallest to the largest estimate.
    """
    recipe: list[dict[str, Any]] = []
    caveats: list[str] = []
    blurs = [
        (
            diagnosis.estimate("blur", "sigma_x"),
            diagnosis.estimate("blur", "sigma_y"),
            diagnosis.estimate("blur", "theta"),
        )
        for diagnosis in found
    ]
    known_blurs = [(x, y, theta) for x, y, theta in blurs if x and y]
    if known_blurs:
        across = [scale * x.value for x, _, _ in known_blurs]
        along = [scale * y.value for _, y, _ in known_blurs]
        angles = _arc([theta.value for _, _, theta in known_blurs if theta] or [0.0])
        side = 2 * math.ceil(3.5 * max(across)) + 1
        step = {
            "op": "anisotropic",
            "sigma_x": _range(across),
            "sigma_y": _range(along),
            "theta": _range(angles),
        }
        recipe.append({**step, "size": side, "scale": scale})
    else:
        recipe.append({"op": "bicubic", "scale": scale})
        caveats.append("the blur is unknown, so the recipe downscales HR by bicubic")
    recipe += _noise(found)
    qualities = [estimate.value for _, estimate in _estimates(found, "jpeg")]
    if qualities:
        recipe.append({"op": "jpeg", "quality": _range(qualities)})
    crfs = [(diagnosis, crf.value) for diagnosis, crf in _estimates(found, "crf")]
    encodings = _encodings(crfs)
    recipe += [_one_of(encodings)] if encodings else []
    heavily_compressed = [diagnosis.name for diagnosis, crf in crfs if crf >= SMOOTH]
    if heavily_compressed:
        caveats.append(
            f"the compression of {', '.join(heavily_compressed)} hides noise, so the recipe may have "
            "too little of it"
        )
    return recipe, caveats + _describe_unreproduced(found)


def blur_discount(sigma: Estimate) -> float:
    """Return the factor, at most 1, by which training lowers an estimated blur in LR pixels.

    An estimate includes the scene's own softness, such as defocus, which a network should keep, and
    sharpening too much costs far more than sharpening too little. So an estimate above
    `TYPICAL_BLUR` is shrunk towards it as by a log-normal prior, and every estimate is lowered by
    its standard error. An exact value stays.
    """
    error = math.log(sigma.high / sigma.low) / (2 * 1.645)  # of a 90 % interval
    weight_of_prior = error**2 / (error**2 + _BLUR_SPREAD**2)
    return min(1.0, TYPICAL_BLUR / sigma.value) ** weight_of_prior * math.exp(-error)


def over_intervals(one: Diagnosis, scale: int) -> tuple[list[dict[str, Any]], list[str]]:
    """Build a training recipe whose values are sampled from a diagnosis's intervals.

    Unlike with the fixed values of `steps`, a wrong estimate then costs little. Returns the steps,
    and one sentence for each degradation that they cannot reproduce.

    The blur's interval is lowered by `blur_discount`. Where compression hides noise, the range of
    the noise reaches beyond its interval.
    """
    recipe: list[dict[str, Any]] = [bicubic := {"op": "bicubic", "scale": scale}]
    across, along, theta = (one.estimate("blur", name) for name in ("sigma_x", "sigma_y", "theta"))
    if across and along:
        to_hr = scale * blur_discount(across)
        sigmas = {
            name: _range([to_hr * each.low, to_hr * each.high])
            for name, each in (("sigma_x", across), ("sigma_y", along))
        }
        angles = _range([theta.low, theta.high] if theta else [-math.pi, math.pi])
        recipe = [
            {
                "op": "anisotropic",
                **sigmas,
                "theta": angles,
                "size": 2 * math.ceil(3 * scale * across.high) + 1,
                "scale": scale,
            }
        ]
        recipe = [_one_of([*recipe, bicubic])] if across.low < SHARP else recipe
    factor = one.estimate("crf")
    quality = one.estimate("jpeg")
    if one.noise:
        sigma = one.noise["sigma"]
        high = max(sigma.high, HIDDEN) if factor and factor.value >= SMOOTH else sigma.high
        shot = one.noise["kind"] == "shot"
        grey = float(one.noise["grey"])
        root = math.sqrt(max(_mean(one), 1.0))
        if high >= VISIBLE and shot:
            recipe.append(
                {
                    "op": "poisson_noise",
                    "scale": _range([sigma.low / root, high / root]),
                    "grey": grey,
                }
            )
        elif high >= VISIBLE:
            recipe.append(
                {"op": "gaussian_noise", "sigma": _range([sigma.low, high]), "grey": grey}
            )
    if quality:
        recipe.append(
            {"op": "jpeg", "quality": _range([max(1, quality.low), min(100, quality.high)])}
        )
    if factor:
        encodings = _encodings((one, crf) for crf in (factor.low, factor.value, factor.high))
        recipe.append(_one_of([step | {"fps": one.facts["fps"] or 25} for step in encodings]))
    caveats = (
        [] if across and along else ["the blur is unknown, so the recipe downscales HR by bicubic"]
    )
    return recipe, caveats + _describe_unreproduced([one])


def _estimates(diagnoses: Iterable[Diagnosis], *keys: str) -> list[tuple[Diagnosis, Estimate]]:
    """Pair each diagnosis with its estimate under `keys`, leaving out those that have none."""
    pairs = [(diagnosis, diagnosis.estimate(*keys)) for diagnosis in diagnoses]
    return [(diagnosis, estimate) for diagnosis, estimate in pairs if estimate]


def _encodings(strengths: Iterable[tuple[Diagnosis, float]]) -> list[dict[str, Any]]:
    """Return the distinct steps that compress by each clip's own codec, at a CRF of x264."""
    found = (compression.step_like(diagnosis.facts["codec"], crf) for diagnosis, crf in strengths)
    distinct = {(step["op"], step["crf"]): step for step in found}
    return [distinct[key] for key in sorted(distinct)]


def _one_of(options: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a recipe step that picks one of `options` with equal probability."""
    if len(options) == 1:
        return options[0]
    return {
        "op": "choice",
        "of": [{"share": round(1 / len(options), 7), "steps": [step]} for step in options],
    }


def _describe_unreproduced(diagnoses: Sequence[Diagnosis]) -> list[str]:
    """Return one sentence for each degradation of the clips that no recipe reproduces."""
    caveats = []
    unknown_crf = [
        diagnosis.name
        for diagnosis in diagnoses
        if diagnosis.facts["codec"] and diagnosis.estimate("crf") is None
    ]
    if unknown_crf:
        caveats.append(
            f"the recipe leaves out the compression of {', '.join(unknown_crf)}, whose strength is "
            "unknown"
        )
    sharpened = [
        diagnosis.name
        for diagnosis in diagnoses
        if isinstance(share := diagnosis.found["halos"], float) and share >= SHARPENED
    ]
    if sharpened:
        caveats.append(
            f"{', '.join(sharpened)} {'was' if len(sharpened) == 1 else 'were'} sharpened, which "
            "the recipe leaves out"
        )
    interlaced = [
        diagnosis.name
        for diagnosis in diagnoses
        if isinstance(fields := diagnosis.found["interlaced"], dict)
        and fields["kind"] != "progressive"
    ]
    if interlaced:
        caveats.append(
            f"{', '.join(interlaced)} {'has' if len(interlaced) == 1 else 'have'} interlaced "
            "frames, which recipes cannot reproduce: `vsr restore` deinterlaces them first"
        )
    factors = _estimates(diagnoses, "upscaled")
    upscaled = [diagnosis.name for diagnosis, factor in factors if factor.value >= ENLARGED]
    if upscaled:
        caveats.append(
            f"{', '.join(upscaled)} {'was' if len(upscaled) == 1 else 'were'} upscaled, which "
            "recipes cannot reproduce: downscale before restoring"
        )
    return caveats


def _arc(angles: Sequence[float]) -> list[float]:
    """Shift angles (radians) by multiples of π so that they span the smallest range.

    A rotation by π leaves a kernel unchanged.
    """
    turned = ([start + (angle - start) % math.pi for angle in angles] for start in angles)
    return min(turned, key=lambda values: max(values) - min(values))


def _noise(diagnoses: Sequence[Diagnosis]) -> list[dict[str, object]]:
    """Return a list with one noise step, of the kind that most clips have; empty without noise."""
    estimates = _estimates(diagnoses, "noise", "sigma")
    sigmas = [(diagnosis, sigma.value) for diagnosis, sigma in estimates]
    significant = any(sigma.low > VISIBLE / 4 for _, sigma in estimates)
    if not sigmas or max(sigma for _, sigma in sigmas) < VISIBLE or not significant:
        return []
    grey = sum(diagnosis.noise["grey"] for diagnosis, _ in sigmas if diagnosis.noise) / len(sigmas)
    if 2 * sum(
        diagnosis.noise["kind"] == "shot" for diagnosis, _ in sigmas if diagnosis.noise
    ) > len(sigmas):
        # In recipes, shot noise has the variance level * scale^2, in levels.
        scales = [sigma / math.sqrt(max(_mean(diagnosis), 1.0)) for diagnosis, sigma in sigmas]
        return [{"op": "poisson_noise", "scale": _range(scales), "grey": round(grey, 3)}]
    return [
        {
            "op": "gaussian_noise",
            "sigma": _range([sigma for _, sigma in sigmas]),
            "grey": round(grey, 3),
        }
    ]


def _mean(diagnosis: Diagnosis) -> float:
    """Return the clip's mean luma, in 8-bit levels."""
    counts = diagnosis.seen.levels
    return float(sum(level * count for level, count in enumerate(counts)) / counts.sum())


def _range(values: Sequence[float]) -> float | dict[str, float]:
    low, high = round(min(values), 3), round(max(values), 3)
    return low if low == high else {"low": low, "high": high}


# ---------------------------------------------------------------- the files


def check_new(path: Path, name: str, scale: int) -> tuple[params.Params, list[str]]:
    """Check that a recipe of this name and scale can be added to the params.yaml at `path`.

    Returns:
        The loaded params.yaml, and the methods that the recipe's new suite would compare.

    Raises:
        VSRError: the name is taken or invalid, no suite has a method of this scale, or params.yaml
            is invalid.
    """
    if not re.fullmatch("[a-z0-9][a-z0-9_]*", name) or yaml.safe_load(name) != name:
        raise VSRError(
            f"a recipe cannot be called {name!r}: choose a word of lower-case letters, digits and "
            "'_', e.g. tape_1999."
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
    """Add a recipe built from diagnoses to a workspace, with a suite that compares methods on it.

    The recipe goes into recipes/degradations.yaml, and params.yaml lists it as a degradation in use
    and as a tested one. Comments and order are preserved. If an error is raised, nothing has
    changed.

    Args:
        path: params.yaml.
        name: the name of the recipe and of the suite.
        found: the diagnoses.
        scale: the ratio of the HR size to the LR size.
        pretrained: further methods for the suite.

    Returns:
        A message that says what was done and what to run next.

    Raises:
        VSRError: see `check_new`.
    """
    known, methods = check_new(path, name, scale)
    pretrained = pretrained or Candidates()
    unavailable = {
        key for key, baseline in known.baselines.items() if baseline.weights in pretrained.missing
    }
    methods = [
        method
        for method in dict.fromkeys([*methods, *pretrained.methods])
        if method not in unavailable
    ]
    recipe, caveats = steps(found, scale)
    corpora = [
        corpus
        for corpus in known.tests.corpora
        if not isinstance(known.corpora[corpus], params.Unpaired)
    ]
    recipes = path.parent / params.FILES["recipes"]
    text = recipes.read_text(encoding="utf-8").rstrip("\n")
    sources = ", ".join(diagnosis.name for diagnosis in found)
    text += f"\n{name}:  # diagnosed from {sources}\n" + "".join(
        f"  - {yaml_editor.flow(step)}\n" for step in recipe
    )
    extended = with_suite(
        path.read_text(encoding="utf-8"), name, methods, corpora, found, ["psnr", "ssim"]
    )
    for section, entries in pretrained.entries.items():
        for key, entry in entries.items():
            extended = yaml_editor.with_entry(
                extended, (section,), f"{key}: {yaml_editor.flow(entry)}"
            )
    changed = {params.FILES["recipes"]: text, Path(path.name): extended}
    yaml_editor.save(path.parent, changed)  # recipes first: an unused one changes nothing
    trained = [method for method in methods if (path.parent / layout.TRAINED / method).is_dir()]
    command = f"vsr repro --suite {name}"
    lines = [f"Added the recipe {name} to {recipes}, and a suite of that name to {path}."]
    lines += [f"{note[0].upper()}{note[1:]}." for note in caveats]
    lines += pretrained.notes
    if pretrained.methods and {*pretrained.methods} != {*methods}:
        lines.append(
            f"To compare the pretrained networks on it: {command} {' '.join(pretrained.methods)}"
        )
    elif trained and not pretrained.methods:
        lines.append(
            f"To compare the {len(trained)} trained methods on it: {command} {' '.join(trained)}"
        )
    lines += [f"To train and compare all {len(methods)} methods: {command}"]
    return "\n".join(lines)


def reduces(known: params.Params, degradation: str, scale: int) -> bool:
    """Whether a degradation is a recipe that downscales by exactly `scale` and drops no frames."""
    recipe = known.recipes.get(degradation)
    return recipe is not None and scale_of(recipe) == (scale, scale) and time_scale_of(recipe) == 1


def _methods(known: params.Params, scale: int) -> list[str]:
    """Return the methods that existing suites test at this scale, in the order of params.yaml.

    Degradations that drop frames do not count, nor do external methods that cannot be run on new
    clips, nor experiments that are `tested_under` certain degradations only.
    """
    in_suites = set()
    for suite in known.suites.values():
        for degradation in suite.degradations:
            if reduces(known, degradation, scale):
                in_suites |= set(suite.methods)
    in_suites -= {name for name, each in known.experiments.items() if each.tested_under}
    commands = {
        name
        for name, external in known.externals.items()
        if external.command and not external.degradation
    }
    return [
        method
        for method in known.tested
        if method in in_suites and (method not in known.externals or method in commands)
    ]


def with_suite(
    text: str,
    name: str,
    methods: list[str],
    corpora: list[str],
    found: Sequence[Diagnosis],
    metrics: list[str],
) -> str:
    """Return the text of params.yaml with the degradation `name` in use and tested.

    A suite of the same name is added. It compares `methods` on `corpora` by `metrics`, and records
    the diagnoses `found`.
    """
    sources = ", ".join(diagnosis.name for diagnosis in found)
    lines = [
        f"{name}:",
        f"  title: {json.dumps(f'Footage as degraded as {sources}', ensure_ascii=False)}",
    ]
    rows = {"methods": methods, "corpora": corpora, "degradations": [name], "metrics": metrics}
    lines += [f"  {key}: {yaml_editor.flow(values)}" for key, values in rows.items()]
    lines += [
        "  footage:",
        *(
            f"    {json.dumps(diagnosis.name, ensure_ascii=False)}: "
            f"{yaml_editor.flow(_diagnosed_fields(diagnosis))}"
            for diagnosis in found
        ),
    ]
    for keys in (("degradations",), ("tests", "degradations")):
        text = yaml_editor.with_items(text, keys, [name])
    return yaml_editor.with_entry(text, ("suites",), "\n".join(lines))


def _diagnosed_fields(diagnosis: Diagnosis) -> dict[str, object]:
    """Return a diagnosis's frame size, blur, noise and CRF as fields of `params.Diagnosed`."""
    fields: dict[str, object] = {"size": list(diagnosis.facts["size"])}
    if severity := diagnosis.severity:
        fields |= {"blur": round(severity.blur, 3), "noise": round(severity.noise, 3)}
    if factor := diagnosis.estimate("crf"):
        fields["crf"] = round(factor.value, 1)
    return fields
