"""Stage `check`: reports every problem that would stop a later stage, before any training.

An example is weights that cannot be downloaded.
"""

from __future__ import annotations

from pipelines.clips.datasets import locations
from pipelines.evaluation import protocols
from pipelines.graph.kinds.preflight import CHECK
from pipelines.params import Params, controls
from pipelines.params.cells import listed_prior_stages
from pipelines.runtime.dvc import cells_file
from pipelines.runtime.scheduler import data_checks, readiness, traits, unscored
from pipelines.runtime.storage import space
from stages.common import ROOT, Job, main


def run(job: Job) -> None:
    """Check params.yaml, link the data sets that it names and download the weights it needs.

    For each claim, it prints the settings in which the experiments differ from their controls, so
    that an unintended difference shows before training. The stage writes no output file.
    """
    loaded = job.loaded
    protocols.check(loaded)
    for key, claim in loaded.claims.items():
        lines = controls.differences(loaded, claim) or ["nothing"]
        print(f"claim {key}: its sides differ in", *lines, sep="\n  ", flush=True)
    controls.check_options(loaded)
    locations.link_all(ROOT, loaded)
    selection = cells_file.selected(ROOT, loaded)
    selected = selection.stages()
    # A cell is (method, corpus, degradation).
    for axis, listed in (1, loaded.tests.corpora), (2, loaded.tests.degradations):
        for name in sorted({*listed} - {cell[axis] for cell in selection.cells}):
            print(f"no method is tested on {name}: name it in a suite, or set `cells: all`.")
    space.announce_in_stage(ROOT, loaded)
    data_checks.check(ROOT, loaded, selected)
    priors = sorted(listed_prior_stages(loaded).keys() - selected)
    for stage in priors:
        print(f"no training or test reads {stage}: to compute it, name it as a target.", flush=True)
    readiness.check(loaded, [each for each in readiness.all_stages(loaded) if each not in priors])
    _check_variants(loaded)
    cells = unscored.shown_cells(loaded)
    methods = loaded.networks_tested.keys() & {method for method, _, _ in cells}
    without_score = unscored.reasons(ROOT, loaded, cells, traits.of_new_networks(loaded, methods))
    for line in unscored.lines(without_score):
        print(line, flush=True)
    if loaded.claims or without_score:
        # `vsr repro` shows a stage's last line apart, as its result. Without this line, that could
        # be the last item of a list.
        print("found no error in params.yaml, the networks or their weights")


def _check_variants(loaded: Params) -> None:
    if any(row.options for each in loaded.comparisons.values() for row in each.methods):
        from pipelines.training.preflight import variants  # it imports torch

        variants.check(loaded)


if __name__ == "__main__":
    main(CHECK, run)
