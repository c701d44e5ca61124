"""MLflow answers at a glance: ranked rows with gains, one colour per method, and the same crop."""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
import subprocess
import time
import webbrowser
from collections import defaultdict
from pathlib import Path

import numpy as np
import pytest
from mlflow import MlflowClient
from PIL import Image, ImageColor

import vsr as library
from docs.mlflow import screenshots
from pipelines.evaluation import results
from pipelines.params import ROOT, Params, load
from pipelines.report.analysis import colours, progress, titles
from pipelines.runtime import experiments, tracking
from pipelines.runtime.tracking import crops, curves, rank_page, tracked, web
from pipelines.training import saved_network
from tests.support import choices, comparisons, fabricated
from tests.support.front_door import VSR
from tests.support.servers import free_port
from tests.support.stage_stubs import stage

METHODS = {
    "bicubic": "bicubic",
    "lite_clean": "lite",
    "dcgu_collage": "basicvsr_plusplus_dcgu",
    "basicvsr_bi": "basicvsr",
    "basicvsr_muon": "basicvsr",
}
MINIATURES = {"dcgu_collage", "basicvsr_bi", "basicvsr_muon"}
TRAINED = ("basicvsr_bi", "basicvsr_muon")
DEGRADATIONS = ("bi_x4", "bd_x4", "realworld_x4", "crf25_x4")
SUITE = {"methods": list(METHODS), "corpora": ["parallax"], "degradations": ["crf25_x4", "bi_x4"]}


def study(**suites) -> Params:
    """The study `systems`, with other suites."""
    tree = choices.shipped(ROOT, choices.SYSTEMS)
    tree["suites"] = {key: {"title": key, **SUITE, **suite} for key, suite in suites.items()}
    return Params.model_validate(tree)


def report(folder: Path, cells, params: Params) -> None:
    """Log these results as the stages `score` and `report` do."""
    for cell in cells:
        done = stage(f"score@{cell.method}-{cell.degradation}", folder / "work")
        tracked.scores(done, cell, cell.folder, params)
    (folder / "report").mkdir(exist_ok=True)
    tracked.report(folder / "report", cells, params)


SEARCH = {
    "steps": 30,
    "points": [
        {"values": {"rate": 0.001}, "psnr": 26.104},
        {"values": {"rate": 0.003}, "psnr": None},
    ],
    "chosen": {"rate": 0.001},
    "at_edge": ["rate"],
}


def train(name: str, params: Params, **recorded) -> tracking.Run:
    """Save a network in the workspace, and log its run and its model as the stage `train` does."""
    record = {"name": name, "method": "basicvsr", "run_key": f"key of {name}", "params": {}}
    folder = Path("data/trained", name)
    saved = saved_network.write(folder, library.create("bicubic"), record | recorded)
    run = tracked.training(saved, {}, params)
    weights = (folder / saved_network.WEIGHTS).as_posix()
    tracking.register_model(run, name, weights, saved["sha256"], registered=tracked.MODEL)
    return run


def artifact(client, run_id: str, name: str) -> str:
    folder = client.get_run(run_id).info.artifact_uri.removeprefix("file://")
    return Path(folder, name).read_text()


def ranking(client) -> str:
    (run,) = tracking.find_runs(rank_page.RANKINGS)
    return artifact(client, run.id, rank_page.FILE)


def scores(cells, degradation: str, metric: str = "psnr") -> dict[str, float]:
    return {c.method: c.lead.metrics[metric] for c in cells if c.degradation == degradation}


def expected_rows(cells, degradations) -> list[tuple[str, str, str]]:
    """The name, rank and gain of each row of a view."""
    rows = []
    for degradation in degradations:
        psnr = scores(cells, degradation)
        for rank, method in enumerate(in_order(psnr), 1):
            gain = f"{psnr[method] - psnr['bicubic']:+.2f} dB"
            gain = "the reference" if method == "bicubic" else gain
            place = f"{rank} of {len(TRAINED)}" if method in TRAINED else "reference"
            rows.append((f"{method} {degradation}", place, gain))
    return rows


def in_order(values: dict[str, float], higher_is_better: bool = True) -> list[str]:
    """The trained methods and then the references, each best first."""
    best_first = sorted(values, key=values.get, reverse=higher_is_better)
    return sorted(best_first, key=lambda method: method not in TRAINED)


@pytest.fixture
def client(empty, tmp_path, monkeypatch):
    shutil.copyfile(empty, tmp_path / "mlflow.db")
    for name in ("params.yaml", "dvc.yaml"):
        (tmp_path / name).touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("VSR_BRANCH", "main")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{tmp_path / 'mlflow.db'}")
    return MlflowClient(tracking.uri())


def in_view(client, name: str):
    """The data of the runs that have a row in a view, by their methods and in its order."""
    experiment = client.get_experiment_by_name(tracked.EVALUATIONS).experiment_id
    row = f"tags.`vsr.row.{name}`"
    runs = client.search_runs([experiment], f"{row} LIKE '%'", order_by=[row])
    return {run.data.tags["vsr.name"]: run.data for run in runs}


@pytest.mark.slow
def test_a_run_and_the_page_of_ranks_say_why_a_row_has_no_rank(client, tmp_path):
    params = study(looks={"metrics": ["psnr"]})
    folder = fabricated.results(tmp_path / "results", METHODS, ["crf25_x4"])
    fabricated.change(folder, "basicvsr_bi", "crf25_x4", caveats=[results.SEED_DIVERGED])
    report(tmp_path, results.load(folder), params)
    tags = in_view(client, "looks")["basicvsr_bi"].tags
    assert tags["Caveat"] == results.SEED_DIVERGED and "PSNR rank" not in tags
    assert "basicvsr_bi is not ranked: another of its seeds diverged." in ranking(client)
    for run in tracking.find_runs(tracked.EVALUATIONS):
        assert f"/runs/{run.id}?" in ranking(client)


@pytest.mark.slow
def test_an_evaluation_has_its_training_weights_search_and_neighbours(client, tmp_path):
    params = study(looks={"metrics": ["psnr"]})
    training = train("basicvsr_bi", params, search=SEARCH, neighbours_gain=0.284)
    methods = {"bicubic": "bicubic", "basicvsr_bi": "basicvsr"}
    cells = results.load(fabricated.results(tmp_path / "results", methods, ["bi_x4"]))
    cells = progress.marked(cells, params)
    report(tmp_path, cells, params)
    (run,) = tracking.find_runs(tracked.EVALUATIONS, "tags.`vsr.name` = 'basicvsr_bi'")
    data, trained = client.get_run(run.id).data, client.get_run(training.id).data
    assert data.metrics["neighbours_gain"] == 0.284 and data.tags["From neighbours"] == "+0.28 dB"
    assert re.search(r"From neighbours.*\| \+0\.28 dB \|", ranking(client), re.DOTALL)
    for tags in data.tags, trained.tags:
        assert (tags["Search chose"], tags["Search at edge"]) == ("rate 0.001", "rate")
        assert tags["Search points"].startswith("rate 0.001: 26.10 dB; rate 0.003: diverged")
    assert progress.AT_EDGE in data.tags["Marks"] and ranking(client).count(progress.AT_EDGE) == 1
    notes = artifact(client, run.id, "notes.md")
    assert fabricated.NOTE in notes and "| 26.10 dB | chosen, at the edge of rate |" in notes
    description, model_id = data.tags["mlflow.note.content"], trained.tags["vsr.model.id"]
    assert f"/runs/{training.id}?" in description and f"/models/{model_id}?" in description
    assert '"name": "vsr"' in client.get_logged_model(model_id).tags["mlflow.modelVersions"]

    # A clone without the record changes nothing, and neither is a user's text lost.
    edited = f"{description}\n\nLook at the left edge of {run.id}."
    run.tag({"mlflow.note.content": edited})
    shutil.rmtree(tmp_path / "data")
    address = rank_page.address()
    tracked.report(tmp_path / "report", cells, params)
    expected = data.tags | {"mlflow.note.content": edited}
    del expected["Marks"]  # a clone has them from the report's files, which are not written here
    assert client.get_run(run.id).data.tags == expected
    assert artifact(client, run.id, "notes.md") == notes and rank_page.address() == address


def test_the_points_of_a_search_are_in_no_view(client, tmp_path):
    tuned = {"methods": ["sdatc"], "degradations": ["bi_x4"], "tune": {"rate": [1e-3, 3e-3]}}
    choices.put(tmp_path, comparisons.study(**tuned))
    params = load(tmp_path / "params.yaml")
    place = params.compared["papers_sdatc"]
    assert len(place.preparing) == 4
    for name in (*place.preparing, *place.stages):
        tracked.training(
            {"name": name, "method": "sdatc", "run_key": name, "params": {}}, {}, params
        )
    shown = tracking.find_runs(tracked.METHODS, "tags.`vsr.trained` = 'true'").values()
    assert {tags["vsr.name"] for tags in shown} == set(place.stages)
    assert len({tags["mlflow.runColor"] for tags in shown}) == 1


def test_a_later_stage_is_drawn_after_the_earlier_ones(client, tmp_path):
    points = {0: {"validation/gain": 0.5}, 10: {"validation/gain": 0.75, "loss": 2.0}}
    record = {"name": "later", "method": "basicvsr", "params": {"training.samples_after": 40}}
    # A run that was begun without the shift cannot move its points, and goes on as it began.
    begun = tracked.training(record | {"run_key": "begun", "params": {}}, {}, study())
    begun.curves({0: points[0]})
    for run_key, first in ("new", 40), ("begun", 0):
        for _ in range(2):
            run = tracked.training(record | {"run_key": run_key}, {}, study())
            run.curves(points)
        for name in "validation/gain", "Curves/validation gain":
            logged = [(each.step, each.value) for each in client.get_metric_history(run.id, name)]
            assert logged == [(first, 0.5), (first + 10, 0.75)]
        assert curves.keep(tmp_path, run_key, run) == points


@pytest.mark.slow
def test_ranks_follow_the_suites_metric_and_later_results(client, tmp_path, monkeypatch):
    params = study(looks={"metrics": ["lpips_alex", "psnr"]})
    folder = fabricated.results(tmp_path / "results", METHODS, ["crf25_x4"], extra=["lpips_alex"])
    cells = results.load(folder)
    psnr, lpips = scores(cells, "crf25_x4"), scores(cells, "crf25_x4", "lpips_alex")
    by_psnr = in_order(psnr)

    # The best method and bicubic come later, so that ranks change and gains appear.
    early = [cell for cell in cells if cell.method not in (by_psnr[0], "bicubic")]
    report(tmp_path, early, params)
    before = in_view(client, "all-results")
    assert list(before) == [method for method in by_psnr[1:] if method != "bicubic"]
    assert not any("gain/psnr" in run.metrics for run in before.values())
    with monkeypatch.context() as queued:
        queued.setattr(experiments, "is_copy", lambda root: True)
        report(tmp_path, cells, params)
    assert list(in_view(client, "all-results")) == list(before)

    report(tmp_path, cells, params)
    assert list(in_view(client, "all-results")) == by_psnr
    assert "PSNR over bicubic" in ranking(client) and "LPIPS-Alex over bicubic" in ranking(client)
    shown = in_view(client, "looks")
    assert list(shown) == in_order(lpips, higher_is_better=False) != by_psnr
    for method, run in shown.items():
        assert run.metrics["gain/psnr"] == pytest.approx(psnr[method] - psnr["bicubic"])
        assert run.metrics["gain/lpips_alex"] == pytest.approx(lpips[method] - lpips["bicubic"])
        rank = by_psnr.index(method) + 1 if method in TRAINED else None
        assert run.metrics.get("rank/psnr") == rank
        assert (run.tags["Miniature"] == "yes") == (method in MINIATURES)
    muon = shown["basicvsr_muon"].tags
    assert (muon["Initial checkpoint"], muon["Steps"]) == ("scratch", "500")
    assert muon["Budget"].startswith("other steps")
    assert shown["lite_clean"].tags["Budget"] == "not trained here"

    tracked.report(tmp_path / "report", early, params)
    for cell in early:
        run = in_view(client, "looks")[cell.method]
        assert np.isnan(run.metrics["gain/psnr"]) and "PSNR over bicubic" not in run.tags

    # One crop per network after four reports, which the charts show without loss.
    cell = early[0]
    (run,) = tracking.find_runs(tracked.EVALUATIONS, f"tags.`vsr.name` = '{cell.method}'")
    paths = [file.path for file in client.list_artifacts(run.id, "images")]
    (thumbnail,) = (path for path in paths if "~crop+" in path and path.endswith(".webp"))
    logged = Image.open(client.download_artifacts(run.id, thumbnail, str(tmp_path)))
    assert np.array_equal(logged, crops.sheet(crops.panes(next(iter(cell.samples().values())))))


@pytest.mark.slow
def test_the_seeds_of_a_method_are_one_row(client, tmp_path):
    tree = choices.shipped(ROOT, choices.SYSTEMS)
    tree["experiments"]["again"] = tree["experiments"]["basicvsr_muon"] | {"seed": 1}
    methods = {"bicubic": "bicubic", "basicvsr_muon": "basicvsr", "again": "basicvsr"}
    tree["suites"] = {"mine": SUITE | {"title": "", "methods": [*methods], "metrics": ["psnr"]}}
    cells = results.load(fabricated.results(tmp_path / "results", methods, ["bi_x4"]))
    report(tmp_path, cells, Params.model_validate(tree))
    psnr = scores(cells, "bi_x4")
    gains = np.array([psnr["basicvsr_muon"], psnr["again"]]) - psnr["bicubic"]
    shown = in_view(client, "mine")
    assert list(shown) == ["basicvsr_muon", "bicubic"] and "again" in in_view(client, "all-results")
    tags = shown["basicvsr_muon"].tags
    assert tags["PSNR over bicubic"] == f"{gains.mean():+.2f} ± {gains.std(ddof=1):.2f} dB"
    assert (tags["PSNR rank"], tags["Seeds"]) == ("1 of 1", "mean of 2")
    (row,) = (line for line in ranking(client).splitlines() if line.startswith("| 1\\."))
    assert len(set(re.findall(r"/runs/(\w+)", row))) == 2 and tags["PSNR over bicubic"] in row


@pytest.mark.parametrize("has_truth", [True, False])
def test_a_crop_shows_the_same_pixels_of_each_frame(tmp_path, has_truth):
    draw = np.random.default_rng(0)
    detail = np.s_[64:128, 96:160]  # the rest of each frame is black
    frames = {}
    for name in ("bicubic", "restored", "truth"):
        frames[name] = np.zeros((160, 200, 3), np.uint8)
        frames[name][detail] = draw.integers(0, 256, (64, 64, 3))
    frames["lr"] = frames["truth"][::4, ::4]
    if not has_truth:
        del frames["truth"]
    for name, frame in frames.items():
        Image.fromarray(frame).save(tmp_path / f"{name}.png")
    frames["lr"] = frames["lr"].repeat(4, 0).repeat(4, 1)

    sheet = crops.sheet(crops.panes(tmp_path))
    corners = {"lr": (20, 0), "bicubic": (20, 196), "restored": (232, 0), "truth": (232, 196)}
    for name, frame in frames.items():
        top, left = corners[name]
        enlarged = frame[detail].repeat(3, 0).repeat(3, 1)
        assert np.array_equal(sheet[top : top + 192, left : left + 192], enlarged), name


def test_no_browser_opens_without_a_desktop(monkeypatch):
    monkeypatch.setattr(web.sys, "platform", "linux")
    monkeypatch.delenv("DISPLAY", raising=False)
    monkeypatch.delenv("WAYLAND_DISPLAY", raising=False)
    assert not web.has_desktop()
    monkeypatch.setenv("WAYLAND_DISPLAY", "wayland-0")
    assert web.has_desktop()


_HAS_WIDTHS = "document.querySelector('[col-id=runDateAndNestInfo]').offsetWidth < 50"

# What a user can read of each row without scrolling: the text of a cell ends where the table or
# the cell does.
_VISIBLE_ROWS = """() => {
  const table = document.querySelector('.ag-body-viewport').getBoundingClientRect();
  const rows = [];
  for (const cell of document.querySelectorAll('.ag-row .ag-cell')) {
    const box = cell.getBoundingClientRect();
    if (box.bottom > table.bottom) continue;
    const row = rows[cell.closest('.ag-row').getAttribute('row-index')] ??= {};
    const link = cell.querySelector('a');
    if (link) {
      row.name = link.textContent;
      const painted = [...cell.querySelectorAll('*')].map(e => getComputedStyle(e).backgroundColor);
      row.colour = painted.find(colour => colour.startsWith('rgb('));
    }
    const words = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT).nextNode();
    if (!words) continue;
    const range = document.createRange();
    range.selectNodeContents(words);
    let end = words.length;
    while (end && range.getBoundingClientRect().right > Math.min(box.right, table.right)) {
      range.setEnd(words, --end);
    }
    row[cell.getAttribute('col-id')] = words.data.slice(0, end);
  }
  return rows;
}"""


LAPTOP = {"width": 1280, "height": 900}


def run_names(page) -> list[str]:
    page.locator(".ag-row a").first.wait_for()
    return [row["name"] for row in page.evaluate(_VISIBLE_ROWS)]


def podium(page) -> list[list[str]]:
    """The gains of the two trained methods in each row of the ranking's first table."""
    rows = page.get_by_test_id("virtualized-table").first.locator("[role=row]:has(a)")
    rows.first.wait_for()
    return [re.findall(r"[+-]\d+\.\d\d dB", text) for text in rows.all_inner_texts()]


def follow_the_ranking(page, address: str, cells, degradations) -> None:
    """Click from the ranking to the best result, to its training and its weights, and back."""
    expected = [[gain for _, _, gain in expected_rows(cells, [each])[:2]] for each in degradations]
    best = in_order(scores(cells, degradations[0]))[0]
    screenshots.visit(page, address, "text=The best methods")
    screenshots.close_assistant(page)
    assert podium(page) == expected
    page.reload()
    assert podium(page) == expected

    page.get_by_test_id("virtualized-table").first.get_by_role("link").first.click()
    page.get_by_role("heading", name=f"{best} {degradations[0]}").wait_for()
    crop = page.locator("img[src*='crop_small.png']")
    page.wait_for_function("image => image.naturalWidth", arg=crop.element_handle())
    box = crop.bounding_box()
    assert box["y"] + box["height"] < LAPTOP["height"]
    with page.expect_popup() as opened:
        page.get_by_role("link", name="Training", exact=True).click()
    with opened.value as training:
        training.get_by_role("heading", name=best, exact=True).wait_for()
        training.get_by_role("link", name=tracked.METHODS).first.wait_for()
    with page.expect_popup() as opened:
        page.get_by_role("link", name="Weights").click()
    with opened.value as model:
        model.get_by_role("heading", name=best).wait_for()
        assert not model.get_by_text("Not registered").count()
        model.get_by_text("Artifacts", exact=True).click()
        model.get_by_text(saved_network.WEIGHTS).first.wait_for()
    assert not page.get_by_text(re.compile("^(Show more|No models found)$")).count()

    page.go_back()
    assert podium(page) == expected


def as_css(colour: str) -> str:
    return f"rgb{ImageColor.getrgb(colour)}"


def styles(page, selector: str, name: str) -> list[str]:
    return page.locator(selector).evaluate_all(f"all => all.map(each => each.style.{name})")


@pytest.mark.slow
@pytest.mark.long
def test_every_printed_address_opens_a_comparison(client, tmp_path, browser, vsr, monkeypatch):
    params = study(mine={"metrics": ["psnr"]}, unrun={"metrics": ["psnr"], "methods": ["rdg_lite"]})
    colour_of = {name: as_css(colour) for name, colour in colours.of_methods(params).items()}
    assert len({colour_of[method] for method in METHODS}) == len(METHODS)
    for name in METHODS:  # baselines get a run too, if they are registered
        run = train(name, params)
        for step in (0, 10) if name in TRAINED else ():
            run.metrics(step, {"validation/gain": step * len(name) / 100, "loss/l1": 1.0})
    cells = results.load(fabricated.results(tmp_path / "results", METHODS, DEGRADATIONS))
    report(tmp_path, cells, params)

    # The desktop's browser is a script that notes its argument.
    opener, opened = tmp_path / "browser", tmp_path / "opened"
    opener.write_text(f'#!/bin/sh\nprintf %s "$1" > {opened}.new && mv {opened}.new {opened}\n')
    opener.chmod(0o755)
    monkeypatch.setenv("DISPLAY", ":99")
    monkeypatch.setenv("BROWSER", str(opener))
    port, log = free_port(), tmp_path / "ui.log"
    with log.open("w") as output:
        command = [VSR, "ui", "--port", str(port)]
        ui = subprocess.Popen(command, stdout=output, stderr=output, start_new_session=True)
    try:
        while not opened.exists():
            assert ui.poll() is None, log.read_text()
            time.sleep(0.1)
        lines = [line.split() for line in log.read_text().splitlines() if "http://" in line]
        printed = {name.rstrip(":"): address for name, address in lines}
        assert list(printed) == ["Open", "all-results", "mine", "training-curves"]
        assert opened.read_text() == printed["Open"]

        listed = [name for name in params.tests.degradations if name in DEGRADATIONS]
        with screenshots.new_profile(browser) as page:
            page.set_viewport_size(LAPTOP)
            follow_the_ranking(page, printed["Open"], cells, listed)
        tables = {
            "all-results": expected_rows(cells, listed),
            "mine": expected_rows(cells, SUITE["degradations"]),
        }
        for view, expected in tables.items():
            with screenshots.new_profile(browser) as page:
                page.set_viewport_size(LAPTOP)
                screenshots.visit(page, printed[view], ".ag-row [col-id='tags.`Method`']")
                page.get_by_text("MLflow Assistant").first.wait_for()  # it narrows the table
                page.wait_for_function(_HAS_WIDTHS)
                page.screenshot(path=tmp_path / f"{view}.png")
                rows = page.evaluate(_VISIBLE_ROWS)
                # MLflow then drops the view's columns, but keeps its rows and their order.
                page.reload()
                names = [row["name"] for row in rows]
                assert run_names(page)[: len(names)] == names
            found = [
                (r["name"], r["tags.`PSNR rank`"], r["tags.`PSNR over bicubic`"]) for r in rows
            ]
            assert found == expected[: max(12, len(found))], view
            words = defaultdict(set)
            for row in rows:
                method, degradation = row["name"].split()
                assert row["colour"] == colour_of[method]
                title = titles.of_method(params, method) or method
                assert row["tags.`Method`"].startswith(title[:14]), row
                words[degradation].add(row["tags.`Degradation`"])
            assert words["crf25_x4"] == {"x264 at CRF 25, ×4"}

        with screenshots.new_profile(browser) as page:
            page.set_viewport_size(LAPTOP)
            screenshots.visit(page, printed["training-curves"], ".scatterlayer .js-line")
            assert sorted(row["name"] for row in page.evaluate(_VISIBLE_ROWS)) == sorted(TRAINED)
            strokes = styles(page, ".scatterlayer .js-line", "stroke")
            assert set(strokes) == {colour_of[name] for name in TRAINED}
            page.reload()
            page.locator(".scatterlayer .js-line").first.wait_for(state="attached")
            first_chart = page.get_by_test_id("experiment-view-compare-runs-card").first
            assert "validation gain" in first_chart.inner_text()

            screenshots.visit(page, printed["mine"] + screenshots.CHARTS, ".barlayer .point")
            page.wait_for_timeout(1000)
            page.screenshot(path=tmp_path / "charts.png")
            first_chart = ".barlayer >> nth=0"
            from_the_bottom = [name.split() for name, _, _ in reversed(tables["mine"])]
            fills = styles(page, f"{first_chart} >> .point path", "fill")
            assert fills == [colour_of[method] for method, _ in from_the_bottom]
            values = page.locator(f"{first_chart} >> .bartext").all_text_contents()
            for text, (method, degradation) in zip(values, from_the_bottom, strict=True):
                psnr = scores(cells, degradation)
                assert float(text) == pytest.approx(psnr[method] - psnr["bicubic"], abs=0.006)

        # As a client of a server, `vsr ui` starts nothing and prints the same, without the login.
        monkeypatch.setenv("MLFLOW_TRACKING_URI", f"http://me:secret@127.0.0.1:{port}")
        monkeypatch.setattr(webbrowser, "open", lambda address: pytest.fail("a browser opened"))
        done = vsr("ui", "--no-browser")
        assert done.code == 0
        assert [word for word in done.out.split() if "http" in word] == list(printed.values())

        os.killpg(ui.pid, signal.SIGINT)  # Ctrl-C
        assert ui.wait(60) == 0 and not re.search("Traceback|ERROR", log.read_text())
        socket.create_server(("127.0.0.1", port)).close()
    finally:
        ui.terminate()
        ui.wait()
