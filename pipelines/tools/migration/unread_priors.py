"""Removes the priors that a network never read, which releases up to 0.9 accepted.

Such a prior had no effect on the weights, so the training stays current without it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from pipelines.graph.run import folder_of
from pipelines.graph.stage_name import StageName
from pipelines.params import Params
from pipelines.params.priors import NO_PRIOR
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.runtime.scheduler import traits
from pipelines.support import layout
from pipelines.tools.migration.params1 import PARAMS
from pipelines.workspace import yaml_editor


def remove(root: Path, texts: Mapping[Path, str]) -> tuple[str, list[str]]:
    """Set `prior: none` for each method whose network takes no prior.

    Args:
        root: the workspace.
        texts: the texts of params.yaml and the recipe files, keyed by path.

    Returns:
        The new text of params.yaml, and a line for the user about each corrected method.
    """
    loaded = yaml_editor.check(root, texts)
    values = yaml_editor.values_of(texts[PARAMS])
    lines = []
    for name, method in loaded.networks_tested.items():
        if method.prior_names and _takes_no_prior(root, loaded, name):
            section = "experiments" if name in loaded.experiments else "baselines"
            values[section][name]["prior"] = NO_PRIOR
            lines.append(
                f"{PARAMS}: {section}.{name} gets `prior: none`, because its network does not read "
                f"{' or '.join(method.prior_names)}"
            )
    return yaml_editor.with_values(texts[PARAMS], values) if lines else texts[PARAMS], lines


def convert(entries: Entries, root: Path, loaded: Params) -> None:
    """Rewrite the trainings in dvc.lock that `remove` has corrected, as if they had had no prior.

    The entries are changed in place. Tests are left to run again, because their results name the
    prior.
    """
    for stage, entry in entries.items():
        name = StageName(stage).key
        if StageName(stage).kind != "train" or name not in loaded.experiments:
            continue
        recorded = entry.get("params", {}).get(str(PARAMS), {}).get(f"experiments.{name}", {})
        had_prior = recorded.get("prior", NO_PRIOR) != NO_PRIOR
        experiment = loaded.experiments[name]
        if not had_prior or experiment.prior_names or not _takes_no_prior(root, loaded, name):
            continue
        # With another method or profile the stage stays outdated, because its other params differ.
        recorded["prior"] = NO_PRIOR
        entry["cmd"] = re.sub(r" --priors \S+", "", entry["cmd"])
        entry["deps"] = [each for each in entry["deps"] if folder_of(each["path"]) != layout.PRIORS]


def _takes_no_prior(root: Path, loaded: Params, method: str) -> bool:
    """Ask the method's network, or its record if it cannot be created on this machine."""
    folder = root / layout.TRAINED / method
    found = traits.of_new_network(loaded, method) or traits.of_saved_network(folder)
    return found is not None and not found.priors
