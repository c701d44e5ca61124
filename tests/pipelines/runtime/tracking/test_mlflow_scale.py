"""With hundreds of runs, the number of database queries stays the same, they use indices, and
MLflow's pages open.
"""

from __future__ import annotations

import json
import re
import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from mlflow import MlflowClient
from sqlalchemy import event
from sqlalchemy.engine import Engine

from docs.mlflow import screenshots
from pipelines.evaluation.results import load, read
from pipelines.params import Params
from pipelines.runtime import tracking
from pipelines.runtime.tracking import tracked, web
from tests.support import fabricated
from tests.support.servers import free_port
from tests.support.stage_stubs import stage

pytestmark = pytest.mark.slow

PAIRS = 4
SIZES = [8, pytest.param(200, marks=[pytest.mark.long, pytest.mark.timeout(600)])]


@pytest.fixture(scope="module", params=SIZES)
def filled(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[int]:
    """A store with that many evaluations of one suite and a report; returns their number."""
    count: int = request.param
    folder = tmp_path_factory.mktemp(f"runs{count}")
    degradations = [f"crf{index}_x4" for index in range(PAIRS)]
    names = {f"method_{index:03}": "basicvsr" for index in range(count // PAIRS)}
    cells = load(fabricated.results(folder / "results", names, degradations))
    tree = fabricated.params().model_dump()
    tree["recipes"] |= {name: [{"op": "bicubic", "scale": 4}] for name in degradations}
    tree["degradations"] = tree["tests"]["degradations"] = degradations
    tree["baselines"] |= dict.fromkeys(names, tree["baselines"]["bicubic"])
    tree["suites"]["first_look"] |= {"methods": list(names), "degradations": degradations}
    params = Params.model_validate(tree)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{folder / 'mlflow.db'}")
        tracking.preflight()
        for cell in cells:
            done = stage(f"score@{cell.method}-{cell.degradation}", folder / "work")
            tracked.scores(done, read(cell.folder), cell.folder, params)
        (folder / "report").mkdir()
        tracked.report(folder / "report", cells, params)
        yield count


@contextmanager
def statements() -> Iterator[list[tuple[str, tuple[object, ...]]]]:
    """Record the SQL statements of the block."""
    seen: list[tuple[str, tuple[object, ...]]] = []

    def note(
        _connection: object, _cursor: object, sql: str, values: tuple[object, ...], *_: object
    ) -> None:
        if not sql.startswith("PRAGMA"):
            seen.append((sql, values))

    event.listen(Engine, "before_cursor_execute", note)
    try:
        yield seen
    finally:
        event.remove(Engine, "before_cursor_execute", note)


def query(name: str, count: int, ask: Callable[[], int]) -> list[tuple[str, tuple[object, ...]]]:
    ask()  # initialisation happens once per process
    with statements() as seen:
        start = time.perf_counter()
        found = ask()
    print(
        f"{name}: {time.perf_counter() - start:.3f} s, {len(seen)} statements, {found} of {count} runs"
    )
    return seen


def test_queries_are_few_and_use_indices(filled: int) -> None:
    where = tracking.uri()

    def by_key() -> int:
        key = "key of score@method_001-crf2_x4"
        tracking.Run.find_or_create(
            name="method_001 crf2_x4",
            run_key=key,
            params={},
            tags={},
            inputs=[],
            experiment=tracked.EVALUATIONS,
        )
        return 1

    def of_suite() -> int:
        return len(tracking.find_runs(tracked.EVALUATIONS, tracked.of_suite("first_look")))

    def once_more() -> int:
        (run, *_) = tracking.find_runs(tracked.EVALUATIONS, "tags.`vsr.name` = 'method_001'")
        run.metrics(0, {"y/psnr": 1.0})
        return 1

    assert of_suite() == filled
    seen = {
        "find by run key": query("find by run key", filled, by_key),
        "runs of a suite": query("runs of a suite", filled, of_suite),
        "log again": query("log again", filled, once_more),
    }
    # The bounds are the same for 20 and 200 runs.
    assert (
        len(seen["find by run key"]) <= 30
        and len(seen["runs of a suite"]) <= 15
        and len(seen["log again"]) <= 30
    ), {name: len(asked) for name, asked in seen.items()}
    with sqlite3.connect(where.removeprefix("sqlite:///")) as database:
        for name, asked in seen.items():
            for sql, values in asked:
                if not sql.startswith("SELECT") or not re.search(
                    r"\b(tags|metrics|latest_metrics|params)\b", sql
                ):
                    continue
                plan = [
                    str(step[-1]) for step in database.execute(f"EXPLAIN QUERY PLAN {sql}", values)
                ]
                scans = [
                    step
                    for step in plan
                    if re.match(r"SCAN (tags|metrics|latest_metrics|params)\b", step)
                ]
                assert not scans, f"{name}: {sql}: {plan}"


@pytest.mark.long
def test_the_pages_open(filled: int, browser) -> None:
    experiment = MlflowClient(tracking.uri()).get_experiment_by_name(tracked.EVALUATIONS)
    ids = json.dumps([run.id for run in tracking.find_runs(tracked.EVALUATIONS)])
    broken: list[str] = []
    with web.serving(free_port()) as (server, _), screenshots.new_profile(browser) as page:
        page.on("pageerror", lambda error: broken.append(str(error)))
        page.on(
            "response",
            lambda response: broken.append(response.url) if response.status >= 500 else None,
        )
        table = web.addresses(server)["first_look"]
        compare = f'{server}/#/compare-runs?runs={ids}&experiments=["{experiment.experiment_id}"]'
        places = {
            "table": (table, ".ag-row"),
            "charts": (table + screenshots.CHARTS, ".barlayer .point"),
            "compare": (compare, ".js-plotly-plot"),
        }
        for name, (address, content) in places.items():
            start = time.perf_counter()
            screenshots.visit(page, address, content)
            print(f"{name} of {filled} runs: {time.perf_counter() - start:.1f} s")
    assert not broken
