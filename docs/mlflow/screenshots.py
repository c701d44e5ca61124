"""Takes the manual's screenshots of MLflow and of the report in headless Chromium.

Run it in the workspace of `make demo`, whose runs they show. It uses the browser `chromium` if that
is installed, else Playwright's.
"""

from __future__ import annotations

import io
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from PIL import Image
from playwright.sync_api import Browser, Page, sync_playwright

from pipelines.runtime import tracking
from pipelines.runtime.tracking import rank_page, views, web
from pipelines.support.errors import VSRError

OUT = Path(__file__).parent
SUITE = "papers"
PORT = 5017
WIDTH, HEIGHT = 1440, 900
TIMEOUT = 120_000
"""Milliseconds; MLflow's pages are large, and the machine may be busy."""

CHARTS = "&compareRunsMode=CHART"
"""What the second button above a table adds to its address."""

_OFFLINE = [
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-quic",
    "--disable-sync",
]


@contextmanager
def new_profile(browser: Browser) -> Iterator[Page]:
    """Open a page in a profile that has never seen MLflow, and that loads only from this machine."""
    with browser.new_context(
        viewport={"width": WIDTH, "height": HEIGHT}, locale="en-GB"
    ) as context:
        context.set_default_timeout(TIMEOUT)
        context.route(
            lambda address: not address.startswith(("http://127.0.0.1:", "file:")),
            lambda route: route.abort(),
        )
        yield context.new_page()


def visit(page: Page, address: str, content: str) -> None:
    """Open an address, and wait for an element that matches the CSS selector `content`."""
    page.goto("about:blank")  # otherwise a change after `#` would not reload the page
    page.goto(address)
    page.locator(content).first.wait_for(state="attached")


def close_assistant(page: Page) -> None:
    """Close the panel that MLflow opens on a browser's first visit."""
    page.locator("[data-component-id='mlflow.assistant.chat_panel.close']").click()


def save(page: Page, path: Path) -> None:
    """Save a screenshot as WebP, without MLflow's notice about shared views."""
    page.get_by_role("alert").get_by_role("button").last.click()
    page.mouse.move(0, 0)
    capture(page, path)


def capture(page: Page, path: Path) -> None:
    """Save what the page shows as WebP."""
    page.wait_for_timeout(4000)  # until the charts are drawn and have stopped moving
    Image.open(io.BytesIO(page.screenshot())).convert("RGB").save(path, quality=88, method=6)
    print(f"{path} ({path.stat().st_size // 1000} kB)")


def main() -> None:
    """Take all screenshots."""
    tracking.preflight()
    with (
        web.serving(PORT) as (server, _),
        sync_playwright() as playwright,
        playwright.chromium.launch(
            executable_path=shutil.which("chromium"), args=_OFFLINE
        ) as browser,
        new_profile(browser) as page,
    ):
        addresses = web.addresses(server)
        if not {rank_page.NAME, views.TRAININGS, SUITE} <= addresses.keys():
            raise VSRError("MLflow lacks the runs of the demo: run `make demo` first.")
        visit(page, addresses[rank_page.NAME], "text=The best methods")
        close_assistant(page)
        page.reload()  # MLflow measures the rows of a table only once
        best = page.get_by_test_id("virtualized-table").get_by_role("link").first
        best.wait_for()
        path_on_this_machine = page.get_by_text("file://").first
        path_on_this_machine.evaluate("element => element.style.visibility = 'hidden'")
        capture(page, OUT.with_suffix(".webp"))
        best.click()
        page.get_by_role("link", name="Weights").wait_for()
        page.set_viewport_size({"width": WIDTH, "height": 440})
        capture(page, OUT / "evaluation.webp")
        page.set_viewport_size({"width": WIDTH, "height": HEIGHT})
        visit(page, addresses[views.TRAININGS], ".scatterlayer .trace")
        save(page, OUT / "curves.webp")
        visit(page, Path("report/index.html").resolve().as_uri(), "table")
        capture(page, OUT.with_name("report.webp"))
        page.set_viewport_size({"width": WIDTH, "height": 1280})
        visit(page, addresses[SUITE] + CHARTS, ".barlayer .point")
        save(page, OUT / "charts.webp")


if __name__ == "__main__":
    try:
        main()
    except VSRError as error:
        sys.exit(f"error: {error}")
