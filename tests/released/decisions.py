"""Records the keys and plans of workspaces, so that a later commit can be held against them.

A wrong key reuses a stale result in silence. `61e6132/decisions.json.xz` therefore has what that
release decided for the demo, for every shipped study, and for each workspace of `workspaces/` after
`vsr migrate`. Digests of code change with every edit, so the record has what they decide instead:

| field of a workspace | content |
|---|---|
| `stages` | each stage's command and outputs, and its key: kind, effective settings, the roles of its inputs, and the first stage with the same key |
| `outdated` | why the last run of a stage is outdated, for those that are |
| `plan` | the lines about trainings that `vsr repro --dry` prints |

    python -m tests.released.decisions compare [WORKSPACE]...    # prints what differs today
    python -m tests.released.decisions write FILE                # in a checkout of a release
"""

import argparse
import json
import lzma
import tarfile
import tempfile
from contextlib import chdir, closing
from pathlib import Path

from pipelines import params
from pipelines.runtime import tracking
from pipelines.runtime.dvc import cells_file
from pipelines.runtime.dvc.stage_graph import StageGraph
from pipelines.runtime.reuse import training_plan, workspace
from pipelines.support import checkout
from pipelines.tools import migration
from pipelines.workspace import creation, studies

HERE = Path(__file__).parent
RECORD = HERE / "61e6132" / "decisions.json.xz"


def names():
    """The workspaces: `demo`, `study/<name>` and `release/<commit>`."""
    archives = sorted((HERE / "workspaces").glob("*.tar.xz"))
    return [
        "demo",
        *(f"study/{name}" for name in studies.shipped()),
        *(f"release/{archive.name.partition('.')[0]}" for archive in archives),
    ]


def make(name, root):
    """Make the workspace of one of the `names` in the empty folder `root`."""
    kind, _, which = name.partition("/")
    if kind == "release":
        with tarfile.open(HERE / "workspaces" / f"{which}.tar.xz") as archive:
            archive.extractall(root, filter="data")
        creation.ensure_repository(root)
        tracking.preflight()  # makes MLflow's database, which the archives lack
        migration.migrate(root, lambda line: None)
    elif kind == "study":
        files = studies.recipes(checkout.SHIPPED, [which]) | studies.code([which])
        creation.create(root, creation.params_of([which]).text, files)
    else:
        creation.create(root, (checkout.SHIPPED / "params.yaml").read_text())
    cells_file.refresh(root, params.load(root / "params.yaml"))


def decisions(root):
    """The keys and the plan of the workspace `root`, as JSON values."""
    with closing(StageGraph(root)) as graph:
        names = sorted(graph.needs.keys() - {"code", "check", "report"})
    today = workspace.today(root, workspace.FinishedWork(root))
    stages, outdated, first_with_key = {}, {}, {}
    for name in names:
        run = today.run(name)
        if run is None:
            continue
        key = today.key(name)
        stages[name] = {
            "command": run.command.partition(" -m ")[2],
            "outputs": sorted(run.outs),
            "kind": key.kind,
            "settings": key.settings,
            "inputs": sorted(key.inputs),
            "same key as": first_with_key.setdefault(key.digest, name),
        }
        if reason := today.reason(name):
            outdated[name] = reason
    plan = training_plan.make(root, params.load(root / "params.yaml"), names).lines
    return json.loads(json.dumps({"stages": stages, "outdated": outdated, "plan": plan}))


def decide(name):
    """Make the workspace `name` in a temporary folder, and return its `decisions`."""
    with tempfile.TemporaryDirectory() as folder, chdir(folder):
        root = Path(folder).resolve()
        make(name, root)
        return decisions(root)


def recorded():
    return json.loads(lzma.decompress(RECORD.read_bytes()))


def differences(old, new, path=""):
    """Yield a line for each value that differs between two trees of JSON values."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in sorted(old.keys() | new.keys()):
            yield from differences(old.get(key), new.get(key), f"{path} > {key}")
    elif old != new:
        yield f"{path}: was {old!r}, and is {new!r}"


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("write").add_argument("file", type=Path)
    commands.add_parser("compare").add_argument("workspaces", nargs="*")
    arguments = parser.parse_args()
    if arguments.command == "write":
        record = {name: decide(name) for name in names()}
        arguments.file.write_bytes(lzma.compress(json.dumps(record, sort_keys=True).encode()))
        return 0
    record, lines = recorded(), []
    for name in arguments.workspaces or sorted(record.keys() & names()):
        lines += differences(record[name], decide(name), name)
    print(*lines, f"{len(lines)} differences", sep="\n")
    return bool(lines)


if __name__ == "__main__":
    raise SystemExit(main())
