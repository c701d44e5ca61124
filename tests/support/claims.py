"""Params with a claim about three seeds of two recipes, and results with given scores."""

from __future__ import annotations

import copy
from functools import cache

from pipelines.evaluation import results
from pipelines.params import Params, references
from tests.support import choices

SEEDS = (1, 2, 3)
WIDE, NARROW = ([f"{side}_{seed}" for seed in SEEDS] for side in ("wide", "narrow"))


def tree(**claim):
    """The content of params.yaml and its recipes, with the claim `width`."""
    sides = {"with": WIDE, "without": NARROW, "degradation": "bi_x4", "metric": "psnr"}
    return copy.deepcopy(_without_claims()) | {"claims": {"width": sides | claim}}


@cache
def _without_claims():
    made = choices.shipped()
    small = made["methods"]["basicvsr"]["small"]
    made["methods"] = {"bicubic": made["methods"]["bicubic"], "basicvsr": {}}
    for profile, channels in (("wide", 32), ("narrow", 16)):
        made["methods"]["basicvsr"][profile] = copy.deepcopy(small)
        made["methods"]["basicvsr"][profile]["options"]["channels"] = channels
    made["experiments"] = {
        name: made["experiments"]["basicvsr_bi"] | {"profile": name[:-2], "seed": int(name[-1])}
        for name in (*WIDE, *NARROW)
    }
    made["baselines"] = {"bicubic": made["baselines"]["bicubic"]}
    made["tests"]["degradations"] = ["bi_x4"]
    made["recipes"] = {name: made["recipes"][name] for name in made["degradations"]}
    return made | {"joins": {}, "suites": {}}


def checked(made):
    params = Params.model_validate(made)
    references.check(params)
    return params


def write(root, method, values, corpus="parallax", metric="psnr", notes=(), **changes):
    """Write a result under `bi_x4` with these values of its clips; None if it is not applicable."""
    fields = {"method": method, "network": "basicvsr", "corpus": corpus, "degradation": "bi_x4"}
    fields |= {"split": "test", "applicable": values is not None, "reason": "it needs buffers"}
    fields["notes"] = list(notes)
    if values is not None:
        clips = {
            f"clip_{index}": {"metrics": {metric: value}, "frames": 7}
            for index, value in enumerate(values)
        }
        scores = {"metrics": {metric: sum(values) / len(values)}, "frames": 7, "clips": clips}
        fields |= {"lead_protocol": "y", "protocols": {"y": scores | changes}}
    results.write(root / "results" / method / corpus / "bi_x4", results.Result(**fields), [], {})
