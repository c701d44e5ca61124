"""Takes the screenshots of docs/mlflow.md in headless Chromium.

Run it in the workspace of `make demo-all`, whose runs they show. It uses the browser `chromium` if it is
installed, else Playwright's.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from mlflow import MlflowClient
from PIL import Image
from playwright.sync_api import Page, Route, sync_playwright

from pipelines.runtime import tracking
from pipelines.runtime.tracking.tracked import EVALUATIONS, METHODS, MODEL, of_suite
from pipelines.support.errors import VSRError

OUT = Path(__file__).parent
SUITE = "robustness"
TRAINED = "basicvsr_bi"
SIZE = {"width": 1280, "height": 800}
TIMEOUT = 120_000
"""Milliseconds; MLflow's pages are large, and the machine may be busy."""

# The state after choosing "Model training" above the menu and closing MLflow's assistant.
_SETTLED = """
if (location.protocol === 'http:') {
  localStorage.setItem('mlflow.workflowType_v1', '"machine_learning"');
  localStorage.setItem('mlflow.assistant.fab.autoOpenedOnFirstLoad_v1', 'true');
  localStorage.setItem('mlflow.assistant.panelOpen_v1', 'false');
}
"""


@dataclass(frozen=True)
class Place:
    """A page of MLflow: its address after `#/`, and a text that appears when it is loaded."""

    address: str
    shows: str | re.Pattern[str]


def view(experiment: str, runs: int, suite: str = SUITE, *, charts: bool = False) -> Place:
    """The saved view of a suite, as a table or as charts."""
    mode = "&compareRunsMode=CHART" if charts else ""
    address = f"experiments/{experiment}/runs?viewStateShareKey={suite}{mode}"
    # The number of runs is shown below the table.
    return Place(
        address, "cost/parameters vs." if charts else re.compile(rf"^{runs} matching runs?$")
    )


def compare(experiment: str, runs: Sequence[str]) -> Place:
    """The page that the button `Compare` opens for these runs."""
    ids = json.dumps(list(runs), separators=(",", ":"))
    return Place(
        f'compare-runs?runs={ids}&experiments=["{experiment}"]',
        re.compile(rf"^Comparing {len(runs)} Runs"),
    )


@contextmanager
def server(store: str) -> Iterator[str]:
    """Run an MLflow server on a store; yields its address."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    command = [sys.executable, "-m", "mlflow", "server", "--backend-store-uri", store]
    command += ["--host", "127.0.0.1", "--port", str(port), "--workers", "1"]
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen(
            command,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            deadline = time.monotonic() + 180
            while True:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                if process.poll() is not None or time.monotonic() > deadline:
                    log.seek(0)
                    raise VSRError(
                        f"the MLflow server does not start: {log.read().decode(errors='replace')[-500:]}"
                    )
                time.sleep(0.2)
            yield f"http://127.0.0.1:{port}"
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


@contextmanager
def browser() -> Iterator[Page]:
    """Open a page in headless Chromium that can only load addresses of this machine."""

    def here(route: Route) -> None:
        if route.request.url.startswith(("http://127.0.0.1", "data:", "blob:")):
            route.continue_()
        else:
            route.abort()

    with sync_playwright() as playwright:
        chromium = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        context = chromium.new_context(viewport=SIZE, locale="en-GB")
        context.set_default_timeout(TIMEOUT)
        context.add_init_script(_SETTLED)
        context.route("**/*", here)
        try:
            yield context.new_page()
        finally:
            chromium.close()


def visit(page: Page, address: str, place: Place) -> None:
    """Open a page and wait until it is loaded."""
    page.goto("about:blank")  # otherwise a change after `#` would not reload the page
    page.goto(f"{address}/#/{place.address}")
    page.get_by_text(place.shows).first.wait_for()


def picture(page: Page, name: str) -> None:
    """Save a screenshot with 256 colours, which keeps the file small."""
    page.wait_for_timeout(4000)  # until the charts are drawn and have stopped moving
    path = OUT / f"{name}.png"
    page.screenshot(path=path)
    with Image.open(path) as taken:
        taken.convert("RGB").quantize(256, dither=Image.Dither.NONE).save(path, optimize=True)
    print(f"{path} ({path.stat().st_size // 1000} kB)")


def enlarge(page: Page, search: str, chart: int) -> None:
    """Search for charts and show one of them in full size."""
    page.get_by_placeholder("Search metric charts").fill(search)
    page.wait_for_timeout(2000)
    page.locator("[data-component-id=fullscreen_button_chartcard]").nth(chart).click()


def main() -> None:
    """Take all screenshots."""
    store = tracking.uri()
    runs = tracking.find_runs(EVALUATIONS, of_suite(SUITE))
    training = [run.id for run in tracking.find_runs(METHODS, f"tags.`vsr.name` = '{TRAINED}'")]
    if not runs or not training:
        raise VSRError(f"MLflow has no runs of the suite {SUITE}: run `make demo-all` first.")
    client = MlflowClient(store)
    evaluations, methods = (
        client.get_experiment_by_name(name).experiment_id for name in (EVALUATIONS, METHODS)
    )
    with server(store) as address, browser() as page:
        visit(page, address, view(evaluations, len(runs)))
        picture(page, "table")
        visit(page, address, view(evaluations, len(runs), charts=True))
        picture(page, "charts")
        enlarge(page, "restored", 0)
        picture(page, "methods")
        visit(page, address, compare(evaluations, [run.id for run in runs]))
        picture(page, "compare")
        curves = Place(f"experiments/{methods}/runs/{training[0]}/model-metrics", "psnr")
        visit(page, address, curves)
        picture(page, "curves")
        page.set_viewport_size({"width": 900, "height": 900})  # MLflow centres images in a square
        enlarge(page, "restored", 2)  # after bicubic and LR
        last = max(
            point.step for point in client.get_metric_history(training[0], "validation/psnr")
        )
        step = page.get_by_role("dialog").locator("input")
        step.fill(str(last))
        step.press("Tab")
        picture(page, "images")
        page.set_viewport_size(SIZE)
        visit(page, address, Place(f"models/{MODEL}", f"best-{SUITE}"))
        picture(page, "model")


if __name__ == "__main__":
    try:
        main()
    except VSRError as error:
        sys.exit(f"error: {error}")
