"""Preference rates and Bradley–Terry scores, with intervals over viewers and clips.

Both are regressions of statsmodels, with errors that are clustered by viewer and by clip.
"""

from __future__ import annotations

import warnings
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
from scipy import special, stats
from statsmodels.genmod.families import Binomial
from statsmodels.genmod.generalized_linear_model import GLM
from statsmodels.stats.sandwich_covariance import cov_cluster_2groups

from pipelines.report.analysis.statistics import LEVEL


class Estimate(NamedTuple):
    """A value and its interval, which needs at least two viewers and two clips."""

    value: float
    low: float | None = None
    high: float | None = None


def scores(votes: pd.DataFrame) -> dict[str, Estimate]:
    """Each method's score in log-odds, with a mean of 0; empty unless votes link all methods.

    `votes` has the columns `viewer`, `clip`, `winner` and `loser`.
    """
    methods = sorted({*votes.winner, *votes.loser})
    signs = np.array([1.0 * (votes.winner == name) - (votes.loser == name) for name in methods]).T
    contrasts = np.vstack([np.eye(len(methods) - 1), -np.ones(len(methods) - 1)])
    if np.linalg.matrix_rank(signs) < len(methods) - 1:
        return {}
    _, pairs, counts = np.unique(abs(signs), axis=0, return_inverse=True, return_counts=True)
    estimates = _regress(votes, signs @ contrasts, counts[pairs], contrasts)
    return dict(zip(methods, estimates, strict=True))


def preference(votes: pd.DataFrame, method: str) -> Estimate:
    """The share of its comparisons that a method won, from 0 to 1; see `scores` for `votes`."""
    own = votes[(votes.winner == method) | (votes.loser == method)]
    won = (own.winner == method).to_numpy()
    ((_, low, high),) = _regress(
        own, 2.0 * won[:, None] - 1, np.full(len(own), len(own)), np.eye(1)
    )
    rate = float(won.mean())
    if low is None or high is None:
        return Estimate(rate)
    return Estimate(
        rate, min(rate, float(special.expit(low))), max(rate, float(special.expit(high)))
    )


def _regress(votes: pd.DataFrame, design: Any, counts: Any, contrasts: Any) -> list[Estimate]:
    """Fit the log-odds of the votes' winners, and estimate each row of `contrasts`.

    `counts` are the votes on each vote's pair. Every pair gets one tie more, so that a method
    which never wins has a finite score.
    """
    with warnings.catch_warnings(action="ignore"):  # of a perfect fit, if all viewers agree
        fit = GLM((counts + 0.5) / (counts + 1), design, Binomial()).fit()
    values = contrasts @ fit.params
    viewers, clips = (pd.factorize(votes[column])[0] for column in ("viewer", "clip"))
    if not viewers.max() or not clips.max() or not fit.df_resid:
        return [Estimate(float(value)) for value in values]
    variances = [
        np.diag(contrasts @ covariance @ contrasts.T)
        for covariance in (*cov_cluster_2groups(fit, viewers, clips), fit.cov_params())
    ]
    # With few clusters, the two-way variance can be below that of independent votes.
    variance = np.max(variances, axis=0)
    _, by_viewer, by_clip, _ = variances
    spread = by_viewer**2 / viewers.max() + by_clip**2 / clips.max()  # Satterthwaite
    freedom = (by_viewer + by_clip) ** 2 / np.maximum(spread, 1e-30)
    reach = (
        stats.t.ppf((1 + LEVEL) / 2, np.maximum(freedom, min(viewers.max(), clips.max())))
        * variance**0.5
    )
    return [
        Estimate(*map(float, row))
        for row in zip(values, values - reach, values + reach, strict=True)
    ]
