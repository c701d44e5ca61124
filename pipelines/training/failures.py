"""Says whether a finished training has failed, and names the likely cause.

A training has failed if it validates worse than bicubic or than its initial weights, by more than a
margin. A perceptual loss gives up PSNR on purpose, so the margins depend on the recipe. It has also
failed if its moving average lags behind the last weights, or if its learning rate never moved.
Without validation clips it is judged on test clips, and the warning then gives no figure.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NotRequired, TypedDict

from pipelines import params
from pipelines.params import BaseTraining, Training
from pipelines.params.optimisation import OwnLoss
from pipelines.training.monitoring import COLLAPSE, Metrics
from pipelines.training.optimisation.selection import Outcome

_LAG = 0.3
"""The dB by which the last weights must beat their moving average for it to count as lagging."""
_MOSTLY_INITIAL = 0.5
"""The share of the initial weights in a moving average above which it lags, whatever it scores."""
_RELATIVE_MARGIN = 0.02
"""The share of its value by which a metric other than PSNR must be worse to count as worse."""

_OF_PERCEPTION = (params.Perceptual, params.Adversarial, params.Texture)


class Evidence(TypedDict):
    """What the loop has observed at the end of a training, beside its `Outcome`."""

    last: Metrics
    """The last validation; empty if nothing was validated."""
    unaveraged: Metrics
    """The same for the weights without their moving average; empty if that cannot lag."""
    unmoved: list[str]
    """The learners whose learning rate never changed, although their schedule should change it."""
    kept: NotRequired[Metrics]
    """What is measured only of the weights that are saved: their gain from neighbouring frames."""


@dataclass(frozen=True)
class Margins:
    """The dB of PSNR by which a sound training may end below bicubic, and below its start."""

    bicubic: float
    start: float

    @property
    def collapse(self) -> float:
        """The dB by which its PSNR may fall below its highest value."""
        return max(COLLAPSE, self.start)


_PIXELS = Margins(0.1, 0.1)
_UNKNOWN_AIM = Margins(1.0, 3.0)
_PERCEPTION = Margins(3.0, 6.0)


def margins(recipe: BaseTraining) -> Margins:
    """Return a recipe's margins, which are wide if it aims at something other than PSNR."""
    if not isinstance(recipe, Training):
        return _PIXELS
    losses = [loss for loss in recipe.losses if loss.weight]
    is_perceptual = any(isinstance(loss, _OF_PERCEPTION) for loss in losses)
    # The losses of diffusion are all the network's own.
    only_its_own = all(isinstance(loss, params.NetworkLoss) for loss in losses)
    if is_perceptual or only_its_own or recipe.sharpened:
        return _PERCEPTION
    has_own = any(isinstance(loss, OwnLoss | params.NetworkLoss) for loss in losses)
    compares_result = any(getattr(loss, "of", None) in (None, "restored") for loss in losses)
    if has_own or not compares_result or recipe.meta or recipe.validated_metric:
        return _UNKNOWN_AIM
    return _PIXELS


def aims_at_psnr(recipe: Training) -> bool:
    """Whether a recipe's PSNR should rise: it is neither perceptual nor selects by another metric."""
    return margins(recipe) != _PERCEPTION and not recipe.validated_metric


def average_may_lag(recipe: BaseTraining, steps: int) -> bool:
    """Whether a moving average spans more than a tenth of a training of that many steps."""
    if recipe.ema is None or recipe.warms_up_average:
        return False
    return steps * (1 - recipe.ema) < 10


def find(
    recipe: BaseTraining, outcome: Outcome | None, evidence: Evidence, *, with_scores: bool = True
) -> list[str]:
    """Return a sentence, without its full stop, for each way in which a training has failed.

    Without `with_scores`, the sentences do not say by how many dB. That is for a training that was
    watched on test clips: these are not in its key, so its record must not depend on their scores.
    """
    causes = [_unmoved_rate(recipe, learner) for learner in evidence["unmoved"]]
    if outcome is None:
        return causes
    causes += _lagging_average(recipe, outcome, evidence, with_scores)
    shortfalls = _shortfalls(recipe, outcome, evidence["last"], with_scores)
    if not shortfalls:
        return causes
    ended = f"the training ended {' and '.join(shortfalls)}"
    if causes:
        return [f"{ended}, probably because {causes[0]}", *causes[1:]]
    return [f"{ended}, probably because {_likely_cause(recipe, outcome)}"]


def _unmoved_rate(recipe: BaseTraining, learner: str) -> str:
    learning: params.Learning = recipe
    whose = "the"
    if learner == "discriminator" and isinstance(recipe, Training) and recipe.adversarial:
        learning, whose = recipe.adversarial.discriminator, "the discriminator's"
    if learning.schedule is None:
        return f"{whose} learning rate never moved, as `final_rate` is above `rate`: lower it"
    return (
        f"{whose} learning rate never moved under its `schedule`: a scheduler counts steps, not "
        f"epochs, so fit its `options` to {recipe.iterations} steps"
    )


def _lagging_average(
    recipe: BaseTraining, outcome: Outcome, evidence: Evidence, with_scores: bool
) -> list[str]:
    if recipe.ema is None or "psnr" not in evidence["unaveraged"]:
        return []
    steps = outcome["steps"]
    initial_share = recipe.ema**steps
    lag = evidence["unaveraged"]["psnr"] - outcome["last_psnr"]
    # Under a perceptual loss, the PSNR of single steps varies too much to show a lag.
    is_behind = lag > _LAG and margins(recipe) != _PERCEPTION
    if not is_behind and initial_share <= _MOSTLY_INITIAL:
        return []
    facts = [f"scores {_below(lag, with_scores)} the last weights"] if is_behind else []
    if initial_share >= 0.01:
        facts.append(f"is {initial_share:.0%} initial weights")
    fitting = f"lower `ema` to {1 - 20 / steps:.4g}, or set it" if steps >= 40 else "set `ema`"
    return [
        f"the moving average lags (after {steps} steps it {' and '.join(facts)}): {fitting} to null"
    ]


def _shortfalls(
    recipe: BaseTraining, outcome: Outcome, last: Metrics, with_scores: bool
) -> list[str]:
    """Return phrases such as "1.20 dB below bicubic" for the baselines that the result misses."""
    allowed = margins(recipe)
    found = []
    if "gain" in last:
        below = last["psnr"] - last["gain"] - outcome["psnr"]
        if below > allowed.bicubic:
            found.append(f"{_below(below, with_scores)} bicubic")
    # If `keep: best` went back to the initial weights, the trained ones are judged.
    is_trained = outcome["step"] > 0
    if metric := outcome.get("metric"):
        name = metric["name"]
        trained = metric["kept"] if is_trained else last[name]
        for baseline, reference, value in (
            ("bicubic", last[f"{name}_bicubic"], metric["kept"]),
            ("its start", metric["initial"], trained),
        ):
            loss = reference - value if metric["higher_is_better"] else value - reference
            if loss > _RELATIVE_MARGIN * abs(reference):
                found.append(
                    f"worse than {baseline} in {name} ({value:.4g} against {reference:.4g})"
                )
    below = outcome["initial_psnr"] - (outcome["psnr"] if is_trained else outcome["last_psnr"])
    if below > allowed.start:
        found.append(f"{_below(below, with_scores)} its start")
    return found


def _below(decibels: float, with_scores: bool) -> str:
    return f"{decibels:.2f} dB below" if with_scores else "below"


def _likely_cause(recipe: BaseTraining, outcome: Outcome) -> str:
    """Guess from the course of the validation why a training is bad, and say what to try."""
    progress = outcome["last_psnr"] - outcome["initial_psnr"]
    if abs(progress) < 0.01:
        return "its weights hardly changed: raise `rate`, and check that `groups` freezes not all"
    if progress > 0 and outcome["highest_psnr"] - outcome["last_psnr"] < _PIXELS.start:
        return "it was too short, as it was still improving: raise `iterations`"
    if isinstance(recipe, Training) and recipe.adversarial:
        return "the adversarial loss is too strong: lower its `weight`, or `rate`"
    return (
        "the learning rate is too high: lower `rate`, or else check the `losses` and that the "
        "training clips resemble the validated ones"
    )
