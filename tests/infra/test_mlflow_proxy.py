"""MLflow behind nginx with its default limits, and with a bucket that only the server reaches."""

import os
import shutil
import subprocess

import numpy as np
import pytest
import requests
from mlflow import MlflowClient

import vsr
from pipelines.evaluation.results import load
from pipelines.runtime import tracking
from pipelines.runtime.tracking import tracked
from pipelines.support.disk.digests import sha256
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from tests.support import fabricated
from tests.support.servers import free_port, mlflow_server, stop, wait_for_mlflow

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]

NGINX = """
daemon off; master_process off; pid nginx.pid; error_log log;
events {}
http {
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    server {
        listen 127.0.0.1:%d;
        location / { proxy_pass %s; }
        location /locked/ { return 401; }
    }
}
"""


@pytest.fixture
def served(s3, tmp_path, monkeypatch):
    """The addresses of nginx and of the server behind it, and the server's process."""
    nginx = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
    if not nginx:
        pytest.skip("needs nginx: apt-get install nginx")
    for name in ("params.yaml", "dvc.yaml", "log"):
        (tmp_path / name).touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    port = free_port()
    with mlflow_server(tmp_path, free_port(), "s3://bucket/artifacts") as (direct, server):
        (tmp_path / "nginx.conf").write_text(NGINX % (port, direct))
        command = [nginx, "-p", tmp_path, "-e", "log", "-c", "nginx.conf"]
        proxy = subprocess.Popen(command, start_new_session=True)
        try:
            wait_for_mlflow(proxy, f"http://127.0.0.1:{port}", tmp_path / "log")
            yield f"http://127.0.0.1:{port}", direct, server
        finally:
            stop(proxy)


def test_behind_nginx(served, s3, tmp_path, monkeypatch, capsys):
    proxy, direct, server = served
    monkeypatch.setenv("MLFLOW_TRACKING_URI", proxy)
    client, params, name = MlflowClient(direct, direct), fabricated.params(), "basicvsr_bi"
    about = {"name": name, "method": "lite", "run_key": f"key of {name}", "params": {}}
    record = saved_network.write(tmp_path / "data/trained" / name, vsr.create("lite"), about)
    weights = f"data/trained/{name}/model.safetensors"
    assert (tmp_path / weights).stat().st_size > 2**20

    # What is too large is left out with a warning, however often it is tried.
    run = tracked.training(record, {}, params)
    for _ in range(2):
        tracking.register_model(run, name, weights, record["sha256"], registered="vsr")
    run.images(0, {"noise": np.random.default_rng(0).integers(0, 256, (800, 800, 3), np.uint8)})
    (tmp_path / "report").mkdir()
    shutil.copyfile(weights, "report/index.html")
    cells = [cell for cell in load(fabricated.results(tmp_path / "results")) if cell.method == name]
    tracked.report(tmp_path / "report", cells, params)
    said = capsys.readouterr().err
    for what in (f"the model {name}", "the image noise", "index.html"):
        assert f"warning: {what} was not uploaded. MLflow at {proxy} answers with HTTP 413" in said
    experiments = [client.get_run(run.id).info.experiment_id]
    assert not client.search_logged_models(experiments) and not client.search_model_versions()

    # Without the limit, the next report registers the training. It downloads through the server.
    monkeypatch.setenv("MLFLOW_TRACKING_URI", direct)
    tracked.report(tmp_path / "report", cells, params)
    (model,) = client.search_logged_models(experiments)
    assert model.source_run_id == run.id and model.params == client.get_run(run.id).data.params
    monkeypatch.setenv("MLFLOW_TRACKING_URI", proxy)
    send = requests.Session.send

    def without_the_bucket(session, request, **options):
        assert not request.url.startswith(s3.meta.endpoint_url)
        return send(session, request, **options)

    monkeypatch.setattr(requests.Session, "send", without_the_bucket)
    assert sha256(vsr.load("models:/vsr@best-first_look").checkpoint) == record["sha256"]

    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"{proxy}/locked")
    with pytest.raises(VSRError, match=r"HTTP 401 \(Unauthorized\): set MLFLOW_TRACKING_USERNAME"):
        tracking.preflight()
    stop(server)
    with pytest.raises(VSRError, match=r"HTTP 502 \(Bad Gateway\): start the MLflow server"):
        run.metrics(1, {"psnr": 30.0})
