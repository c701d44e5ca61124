"""Commands for a remote cluster: submit, jobs."""

from __future__ import annotations

import logging
import os
import sys
from dataclasses import replace
from functools import partial
from typing import Annotated

import typer

from pipelines.cli.repro import Jobs, Trial
from pipelines.cli.workspace import with_studies
from pipelines.support import layout
from pipelines.support.errors import VSRError

Address = Annotated[
    str | None,
    typer.Option(
        help="URL of the cluster's dashboard, e.g. http://127.0.0.1:8265; by default "
        "RAY_API_SERVER_ADDRESS."
    ),
]


def submit(
    targets: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NAME]...", help="Methods or stages, as for `vsr repro`."),
    ] = None,
    address: Address = None,
    jobs: Jobs = None,
    trial: Trial = False,
) -> None:
    """Run the pipeline on a remote Ray cluster, and fetch its report, scores and weights.

    The job has the current commit and your uncommitted edits. Run the same command again to follow
    a job that is already running. The frames stay in the DVC remote: download them with
    `vsr repro --pull`.
    """
    from pipelines import params
    from pipelines.evaluation import protocols
    from pipelines.runtime import submission as sent
    from pipelines.runtime import submit as submitting
    from pipelines.runtime.dvc import cells_file
    from pipelines.runtime.storage import remote

    logging.disable(logging.INFO)  # Ray logs its uploads
    root = params.workspace()
    loaded = with_studies(root, targets or ())
    protocols.check(loaded)
    cells_file.refresh(root, loaded, targets or ())
    submission = replace(sent.submission(root, targets or (), jobs), trial=trial)
    client = submitting.connect(address)
    name, new = submitting.attach_or_start(client, submission)
    print(
        f"{name}: {submission.description()}" + ("" if new else " (already submitted)"), flush=True
    )
    if new and (edited := [name for name in submission.files if name not in submission.untracked]):
        print(f"sent with your edits: {', '.join(edited)}", flush=True)
    if new and submission.untracked:
        print(f"sent, although untracked: {', '.join(submission.untracked)}", flush=True)
    if new and (secrets := sent.not_forwarded()):
        print(f"not sent, must be set on the cluster: {', '.join(secrets)}", flush=True)
    say = partial(print, flush=True)
    try:
        try:
            state, lock = submitting.follow(client, name, root, say)
        except submitting.LibrariesMissing as missing:
            say(f"{name}: {missing}, so Ray installs this machine's. That can take minutes.")
            name = submitting.restart_with_libraries(client, submission, missing.ray)
            state, lock = submitting.follow(client, name, root, say)
    except KeyboardInterrupt:
        if sys.stdin.isatty() and not typer.confirm(f"\nLeave {name} running?", default=True):
            submitting.stop(client, name)
            print(f"{name} was stopped; its finished results are kept.")
        else:
            print(
                f"{name} keeps running: run the same command again to follow it, or `vsr jobs` to "
                "see its state."
            )
        raise
    if lock is not None:
        print(f"{name}: wrote the dvc.lock of the job to {lock.relative_to(root)}.", flush=True)
    if lock == root / "dvc.lock" and state == "SUCCEEDED":
        if fetched := remote.pull_results(root):
            print("Fetched the scores and weights; `vsr repro --pull` also downloads the frames.")
        if layout.REPORT in fetched:
            print(
                f"Report:  {os.path.relpath(root / 'report' / 'index.html')} (open it in a browser)"
            )
    if state != "SUCCEEDED":
        raise VSRError(
            f"{name} {'failed' if state == 'FAILED' else 'was stopped'}: fix the errors in its "
            "log, then run the same command again to resume."
        )


def jobs(address: Address = None) -> None:
    """List the jobs on a remote cluster and their state."""
    from pipelines.runtime import submit as submitting

    logging.disable(logging.INFO)
    listed = submitting.list_jobs(submitting.connect(address))
    for job in listed:
        print(
            f"{job.id}  {job.state:9}  {job.began}  {job.targets}"
            + (f"  {job.message}" if job.state == "FAILED" else "")
        )
    if not listed:
        print("There are no jobs.")
