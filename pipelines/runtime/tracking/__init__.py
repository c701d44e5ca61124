"""Experiment tracking with MLflow: one run per training, evaluation, measurement or report.

A run is found by its run key, so repeated or resumed work continues the same run and logs nothing
twice. Without `MLFLOW_TRACKING_URI`, runs are stored in `mlflow.db` beside params.yaml and their
artifacts in `mlruns`. No result depends on MLflow: the pipeline only writes to it.

Read `runs.py` first. The other files, by what they do:

- the store: `connection`, `database_file`, `lookup`, `encoding`, `ahead`
- one kind of run each: `stage_runs`, `priors`, `claims`, `viewers`, `report_run`
- models: `models`, `model_files`, `model_download`, `registry`
- keeping projects and git branches apart: `projects`, `membership`, `aliases`
- a training's curves and search: `curves`, `curve_layout`, `searches`
- what the stage `report` brings up to date: `mirror`, `rankings`, `rank_page`, `evaluation_page`,
  `origins`, `crops`
- MLflow's web interface: `views`, `links`, `web`
"""

from pipelines.runtime.tracking.connection import check_server_version, preflight, uri
from pipelines.runtime.tracking.models import register_model, set_alias
from pipelines.runtime.tracking.names import device_tags, run_name
from pipelines.runtime.tracking.runs import RUN_KEY, Run, find_runs, supersede
from pipelines.runtime.tracking.views import save_view, view_addresses
