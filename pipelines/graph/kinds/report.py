"""`report`: compares all results."""

from __future__ import annotations

from pipelines.graph.kind import Input, Output, Param, StageKind
from pipelines.support import layout

REPORT = StageKind(
    name="report",
    position=1000,
    description="the comparison of all results as a web page, Markdown and CSV",
    module="report",
    params=(Param(None),),
    inputs=(
        Input(
            "recipes/degradations.yaml",
            comment="as params, the recipes would be copied into dvc.lock, which DVC always reads",
        ),
        Input("recipes/methods.yaml"),
        Input("cells.json"),
        Input(layout.RESULTS),
        Input(layout.CODE + "/recipes", comment="the steps declare their severity"),
    ),
    writes_prose=True,
    outputs=(
        Output(
            layout.REPORT,
            persists=True,
            comment="never taken from the run cache, because the stage also updates MLflow",
        ),
    ),
    is_result=True,
)

METRICS_AND_PLOTS = """\
metrics: # for `dvc metrics show` and `dvc metrics diff`, one row per method
  - report/dvc/metrics

plots: # for `dvc plots show` and `dvc plots diff`; the templates are in .dvc/plots
  - psnr_by_pair:
      title: PSNR on each test pair, by method
      template: pairs
      x: pair
      x_label: test pair
      y:
        report/dvc/scores.json: psnr
      y_label: PSNR (dB)
  - ssim_by_pair:
      title: SSIM on each test pair, by method
      template: pairs
      x: pair
      x_label: test pair
      y:
        report/dvc/scores.json: ssim
      y_label: SSIM
  - psnr_by_gmacs:
      title: PSNR against cost, by method
      template: costs
      x: gmacs
      x_label: GMAC per frame
      y:
        report/dvc/scores.json: psnr
      y_label: PSNR (dB)
  - training_curves:
      title: PSNR during training, by method
      template: curves
      x: step
      x_label: step
      y:
        report/dvc/curves.json: psnr
      y_label: PSNR (dB)
"""
"""The part of dvc.yaml that shows the report's files to DVC."""
