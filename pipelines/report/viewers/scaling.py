"""Preference rates and Bradley–Terry scores, with intervals over viewers and clips.

Votes are not independent: a viewer has a taste, and a clip suits some methods. So both estimates
start from a logistic regression whose errors are clustered by viewer and by clip. That tells how
many independent votes the study is worth.

Neither interval is "estimate ± standard error". When one method wins nearly every vote, the
standard error in log-odds grows faster than the estimate, and 40 of 40 votes would look less
certain than 32 of 40 (Hauck and Donner, JASA 72, 1977).

In 500 simulated studies of each size, the 95 % intervals covered the truth in at least 93.4 %
(`pytest -m long -s tests/pipelines/report/test_viewers.py`). The sizes were 2 or 4 methods, 10 or
15 viewers, and 4 or 8 clips.
"""

from __future__ import annotations

import warnings
from typing import NamedTuple

import numpy as np
import pandas as pd
from scipy import optimize, special, stats
from statsmodels.genmod.families import Binomial
from statsmodels.genmod.generalized_linear_model import GLM, GLMResults
from statsmodels.stats.sandwich_covariance import cov_cluster_2groups

from pipelines.report.analysis.statistics import LEVEL

_TAIL = (1 - LEVEL) / 2

_LOGIT_TO_PROBIT = 16 * np.sqrt(3) / (15 * np.pi)
"""The factor c for which logistic(x) is close to Φ(c x), the normal distribution function."""


class Estimate(NamedTuple):
    """A value and its interval, which needs at least two viewers and two clips."""

    value: float
    low: float | None = None
    high: float | None = None


def scores(votes: pd.DataFrame) -> dict[str, Estimate]:
    """Estimate each method's Bradley–Terry score, in log-odds and with a mean of 0.

    The result is empty unless every method is linked to every other by a chain of comparisons.

    The intervals come from the profile likelihood, in which each vote has the weight
    `_worth_of_a_vote`. An end that points away from 0 is then multiplied by `_attenuation`.

    Args:
        votes: one row per vote, with the columns `viewer`, `clip`, `winner` and `loser`.
    """
    methods = sorted({*votes.winner, *votes.loser})
    # (votes, methods): +1 for a vote's winner, -1 for its loser.
    signs = np.array([1.0 * (votes.winner == name) - (votes.loser == name) for name in methods]).T
    if np.linalg.matrix_rank(signs) < len(methods) - 1:
        return {}
    # All scores but the last are fitted. The last is minus their sum, so that the mean is 0.
    contrasts = np.vstack([np.eye(len(methods) - 1), -np.ones(len(methods) - 1)])
    _, pair_of_vote, counts = np.unique(abs(signs), axis=0, return_inverse=True, return_counts=True)
    design = signs @ contrasts
    fit = _regress(design, _with_tie(counts[pair_of_vote]))
    values = contrasts @ fit.params
    worths = _worth_of_a_vote(votes, fit, contrasts)
    if worths is None:
        return {name: Estimate(float(value)) for name, value in zip(methods, values, strict=True)}

    # The tie pulls scores towards 0, which would cut the far end off an interval. So the intervals
    # have it only for pairs with the same winner in every vote, whose likelihood has no maximum.
    _, outcome_of_vote, same = np.unique(signs, axis=0, return_inverse=True, return_counts=True)
    is_unanimous = same[outcome_of_vote] == counts[pair_of_vote]
    plain_fit = _regress(design, np.where(is_unanimous, fit.model.endog, 1.0))
    attenuation = _attenuation(votes, signs, values)
    estimates = {}
    for name, value, contrast, worth in zip(methods, values, contrasts, worths, strict=True):
        low = min(value, -_highest_plausible(plain_fit, -contrast, worth))
        high = max(value, _highest_plausible(plain_fit, contrast, worth))
        low, high = min(low, low * attenuation), max(high, high * attenuation)
        estimates[name] = Estimate(float(value), float(low), float(high))
    return estimates


def preference(votes: pd.DataFrame, method: str) -> Estimate:
    """The share of its comparisons that a method won, from 0 to 1; see `scores` for `votes`.

    The interval is Clopper and Pearson's, for the number of independent votes that the study is
    worth (Korn and Graubard, Survey Methodology 24, 1998).
    """
    own = votes[(votes.winner == method) | (votes.loser == method)]
    won = (own.winner == method).to_numpy()
    rate = float(won.mean())
    fit = _regress(2.0 * won[:, None] - 1, _with_tie(np.full(len(own), len(own))))
    worths = _worth_of_a_vote(own, fit, np.eye(1))
    if worths is None:
        return Estimate(rate)
    wins = rate * len(own) * worths[0]
    losses = (1 - rate) * len(own) * worths[0]
    low = float(stats.beta.ppf(_TAIL, wins, losses + 1)) if wins else 0.0
    high = float(stats.beta.isf(_TAIL, wins + 1, losses)) if losses else 1.0
    return Estimate(rate, low, high)


def _with_tie(votes_on_pair: np.ndarray) -> np.ndarray:
    """The share of each vote that goes to its winner, if every pair of methods gets one extra tie.

    The tie gives a finite score to a method that never wins. `votes_on_pair` is, for each vote, the
    number of votes on the same two methods.
    """
    return (votes_on_pair + 0.5) / (votes_on_pair + 1)


def _regress(design: np.ndarray, won: np.ndarray) -> GLMResults:
    """Fit the log-odds that each vote's winner wins.

    Args:
        design: (votes, parameters); a row times the parameters is that vote's log-odds.
        won: (votes,), the share of each vote that goes to its winner; see `_with_tie`.
    """
    with warnings.catch_warnings(action="ignore"):  # of a perfect fit, if all viewers agree
        return GLM(won, design, Binomial()).fit()


def _worth_of_a_vote(
    votes: pd.DataFrame, fit: GLMResults, contrasts: np.ndarray
) -> np.ndarray | None:
    """How many independent votes one vote is worth, between 0 and 1, for each row of `contrasts`.

    It falls if viewers or clips disagree with each other, and if there are few of them, since their
    disagreement is then poorly known. It is None with only one viewer or one clip.
    """
    viewers = pd.factorize(votes["viewer"])[0]
    clips = pd.factorize(votes["clip"])[0]
    # Both are numbered from 0, so the highest number is their degrees of freedom.
    viewer_freedom, clip_freedom = viewers.max(), clips.max()
    if not viewer_freedom or not clip_freedom or not fit.df_resid:
        return None

    def variance(covariance: np.ndarray) -> np.ndarray:
        return np.diag(contrasts @ covariance @ contrasts.T)

    by_both, by_viewer, by_clip = map(variance, cov_cluster_2groups(fit, viewers, clips))
    independent = variance(fit.cov_params())
    # With few clusters, the two-way variance can be below that of independent votes.
    clustered = np.max([by_both, by_viewer, by_clip, independent], axis=0)

    # Satterthwaite's degrees of freedom, but at least those of the smaller group.
    spread = by_viewer**2 / viewer_freedom + by_clip**2 / clip_freedom
    freedom = (by_viewer + by_clip) ** 2 / np.maximum(spread, 1e-30)
    freedom = np.maximum(freedom, min(viewer_freedom, clip_freedom))
    widening = stats.t.isf(_TAIL, freedom) / stats.norm.isf(_TAIL)
    return np.asarray(independent / clustered / widening**2)


def _attenuation(votes: pd.DataFrame, signs: np.ndarray, values: np.ndarray) -> float:
    """The factor, at least 1, by which the methods' mean strengths exceed their pooled scores.

    If a method's strength varies between viewers and clips, its pooled votes are closer to a draw
    than those of an average viewer on an average clip (Zeger, Liang and Albert, Biometrics 44,
    1988). The variation is estimated by the method of moments, from how alike the residuals of one
    viewer, or of one clip, are.

    Args:
        signs: (votes, methods), +1 for a vote's winner and -1 for its loser.
        values: (methods,), the pooled scores in log-odds.
    """
    chance = special.expit(signs @ values)  # that the vote's winner wins
    residuals = (1 - chance)[:, None] * signs
    information = np.einsum("v,vi,vj->vij", chance * (1 - chance), signs, signs)
    information = information.reshape(len(votes), -1)

    def products(terms: np.ndarray, *columns: str) -> float:
        """The sum of `terms[i] @ terms[j]` over all votes i and j that agree in the columns."""
        groups = [votes[column].to_numpy() for column in columns]
        return float(np.square(pd.DataFrame(terms).groupby(groups).sum().to_numpy()).sum())

    variance_of_strength = 0.0
    for column in "viewer", "clip":
        # Two votes of one viewer on one clip share both sources of variation, so they are left out.
        observed = products(residuals, column) - products(residuals, "viewer", "clip")
        per_variance = products(information, column) - products(information, "viewer", "clip")
        if observed > 0 and per_variance > 0:
            variance_of_strength += observed / per_variance
    variance_of_lead = 2 * variance_of_strength  # a vote compares two methods
    return float(np.sqrt(1 + _LOGIT_TO_PROBIT**2 * variance_of_lead))


def _highest_plausible(fit: GLMResults, contrast: np.ndarray, worth: float) -> float:
    """The highest `contrast @ parameters` that a likelihood-ratio test does not reject at `LEVEL`.

    Each vote counts `worth` times in the likelihood.
    """
    design, won = fit.model.exog, fit.model.endog

    def log_likelihood(parameters: np.ndarray) -> float:
        log_odds = design @ parameters
        return float(won @ log_odds - np.logaddexp(0, log_odds).sum())

    def gradient(parameters: np.ndarray) -> np.ndarray:
        return np.asarray(design.T @ (won - special.expit(design @ parameters)))

    lowest_likelihood = log_likelihood(fit.params) - stats.norm.isf(_TAIL) ** 2 / (2 * worth)
    # At the fit itself the gradient is 0 and shows no direction. Start one standard error away.
    direction = fit.cov_params() @ contrast
    start = fit.params + direction / np.sqrt(contrast @ direction)
    found = optimize.minimize(
        lambda parameters: -contrast @ parameters,
        start,
        jac=lambda parameters: -contrast,
        method="SLSQP",
        constraints={
            "type": "ineq",
            "fun": lambda parameters: log_likelihood(parameters) - lowest_likelihood,
            "jac": gradient,
        },
        options={"maxiter": 1000},
    )
    return float(contrast @ found.x)
