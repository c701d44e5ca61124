"""Writes what a release stored, with the release's own code. `test_released.py` holds later commits to it.

In a clone of the release that may be changed, since its params.yaml is replaced:

    PYTHONPATH=. python PATH/TO/tests/released/write.py PATH/TO/tests/released/COMMIT

| file | content |
|---|---|
| `recorded.json` | the names that a user's params refer to, the fields of JSON and CSV, the digests of the stores, the scores |
| `networks.tar.xz` | every small network, and samples of the frames that it gave |
| `stores.tar.xz`, `results.tar.xz`, `workspace.tar.xz` | a tiny workspace after `vsr repro` |
| `training.tar.xz` | a training state, and the weights that its training ended with |
"""

from __future__ import annotations

import csv
import getpass
import hashlib
import importlib
import json
import re
import socket
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

import torch
import yaml

import models
from pipelines import params
from pipelines.clips.store import Store

STORES = ("hr/parallax", "lr/parallax/bi_x4")
EDVR = {
    "channels": 4,
    "frames": 3,
    "extraction_blocks": 1,
    "reconstruction_blocks": 1,
    "groups": 1,
    "upsample_channels": 4,
}
STEPS = {"iterations": 4, "crop": 8, "clip_length": 3, "validate_every": 2}
VARIANTS: dict[str, list[dict[str, Any]]] = {
    "seem_basicvsr": [{"channels": 32, "branches": "forward", "propagate_enhanced": True}],
    "seem_edvr": [{"tsa": False}],
    "basicvsr_dcgu": [
        {"gate": False, "context": "bicubic"},
        {"patch": 3, "neighbours": 9, "gps": False},
        {"patch": 1, "neighbours": 9, "tbfm": False},
        {"lps": False, "gate": False, "gps": False},
        {"lps": False, "gate": False, "gps": False, "tbfm": False},
    ],
}
"""Options besides those of the small profiles, for the networks of the first release that the second did not open."""


def frames(network: models.Network) -> torch.Tensor:
    """About 1000 values of the frames that a network makes of a fixed clip, with its priors. Any scale is tested above 4."""
    generator = torch.Generator().manual_seed(0)
    # DCGU makes discrete choices, which the rounding of float32 can tip. With patches of 1 it gets enough of them to hash.
    dtype = torch.float64 if network.name.endswith("dcgu") else torch.float32
    size = (
        (34, 35)
        if network.options.get("patch") == 1
        else (16, 16)
        if not network.any_scale
        else (13, 18)
    )
    clip = torch.rand(1, network.window or 5, 3, *size, generator=generator).to(dtype)
    keywords: dict[str, Any] = {"size": (71, 80)} if network.any_scale else {}
    for name in network.priors:
        channels = (
            64
            if name == "masks"
            else importlib.import_module("pipelines.priors.kinds").get(name).channels
        )
        keywords[name] = torch.rand(*clip.shape[:2], channels, *size, generator=generator).round()
    with torch.no_grad():
        values = network.to(dtype).eval()(clip, **keywords).flatten()
    return values[torch.randperm(len(values), generator=generator)[:1000]].float()


def digests(store: Store) -> dict[str, str]:
    """The SHA-256 of the decoded arrays and the attributes of every clip."""
    found = {}
    for name, clip in store.clips.items():
        of = clip.attributes
        digest = hashlib.sha256(
            json.dumps([of.split, of.fps, of.height, of.width, of.source, of.parameters]).encode()
        )
        for column in store.columns(name):
            for array in store.frames(name, column):
                digest.update(f"{column} {array.dtype} {array.shape}".encode() + array.tobytes())
        found[name] = digest.hexdigest()
    return found


def fields(vsr: Callable[..., str], scratch: Path, *, videos: bool) -> dict[str, list[str]]:
    """The fields of every JSON and CSV output, in the workspace that is the working directory.

    Args:
        vsr: runs a command and returns its output.
        scratch: a folder for footage.
        videos: also of `diagnose` and `restore --report`, which the first release did not have. `pick` needs larger frames.
    """

    def keys(tree: Any, above: str = "") -> set[str]:
        if isinstance(tree, list):
            return set().union(*(keys(item, above) for item in tree))
        return (
            set().union(*({above + key} | keys(tree[key], f"{above}{key}.") for key in tree))
            if isinstance(tree, dict)
            else set()
        )

    vsr("export", "data/hr/parallax", scratch / "hr")
    clip = sorted((scratch / "hr").iterdir())[0]
    vsr("degrade", clip, scratch / "lr", "--recipe", "bi_x4")
    vsr("restore", scratch / "lr", scratch / "sr", "--method", "bicubic")
    vsr("report")
    texts = {
        "card": vsr("card", "bicubic", "--json"),
        "score": vsr("score", scratch / "sr", clip, "--json"),
        "score --list-metrics": vsr("score", "--list-metrics", "--json"),
        "compare": vsr("compare", "bicubic", "plain", "--json"),
        "degrade": (scratch / "lr.json").read_text(),
    }
    if videos:
        vsr("degrade", clip, scratch / "clip.mp4", "--recipe", "same")
        vsr(
            "restore",
            scratch / "clip.mp4",
            scratch / "sr.mp4",
            "--method",
            "bicubic",
            "--report",
            scratch / "restore.json",
        )
        texts["diagnose"] = vsr("diagnose", scratch / "clip.mp4", "--json")
        texts["restore --report"] = (scratch / "restore.json").read_text()
    tables = {"compare --csv": vsr("compare", "bicubic", "plain", "--csv")}
    tables |= {str(path): path.read_text() for path in sorted(Path("report").glob("*.csv"))}
    found = {name: sorted(keys(json.loads(text))) for name, text in texts.items()}
    return found | {name: next(csv.reader(text.splitlines())) for name, text in tables.items()}


def _networks(methods: dict[str, Any], first: bool, folder: Path) -> None:
    """Save networks whose parameters repeat 251 numbers, so that even SPyNet compresses to nearly nothing."""
    numbers = torch.randn(251, generator=torch.Generator().manual_seed(0))
    given = {}
    for name, profiles in methods.items():
        if "small" not in profiles and name != "bicubic":
            continue
        small = profiles.get("small", profiles.get("published")).options
        for number, variant in enumerate([{}, *(VARIANTS.get(name, []) if first else [])]):
            network = models.create(name, **{**small, **variant})
            for index, (key, parameter) in enumerate(network.named_parameters()):
                values = numbers[
                    (torch.arange(parameter.numel()) + 17 * index) % len(numbers)
                ].view_as(parameter)
                # Large enough that inner layers show in the frames. Large offsets would make the frames chaotic.
                values = values / 16 if "offset" in key else values
                spread = (
                    1.25 * 2.0 ** -(parameter[0].numel().bit_length() // 2)
                    if parameter.dim() > 1
                    else 1 / 8
                )
                parameter.data = spread * values + float(
                    (parameter == 1).all()
                )  # the gains of norms stay near 1
            models.save(network, folder / f"{name}-{number}.safetensors")
            given[f"{name}-{number}"] = frames(network)
    torch.save(given, folder / "frames.pt")


def _tiny_params(first: bool) -> None:
    """Replace params.yaml by one with bicubic and two tiny trainings, `plain` and `guided`."""
    tree = yaml.safe_load(Path("params.yaml").read_text())
    methods = tree["methods"] if first else yaml.safe_load(Path("recipes/methods.yaml").read_text())
    tiny = {"tiny": {"options": EDVR, "training": methods["edvr_m"]["small"]["training"] | STEPS}}
    methods = {"bicubic": methods["bicubic"], "edvr_m": tiny, "seem_edvr": tiny}
    recipes = {"bi_x4": [{"op": "bicubic", "scale": 4}], "same": [{"op": "bicubic", "scale": 1}]}
    pair, lr = (
        {"profile": "tiny", "corpus": "parallax", "degradation": "bi_x4"},
        "lr/parallax/bi_x4",
    )
    plain, guided = (
        {"method": "edvr_m", **pair, "start": "scratch"},
        {"method": "seem_edvr", **pair, "start": "plain"},
    )
    segments = {
        "backend": "felzenszwalb",
        "scale": 60,
        "sigma": 0.6,
        "min_size": 8,
        "max_masks": 64,
    }
    motion = {"backend": "dis", "preset": "medium", "enlarge": 4}
    tree["corpora"] = {"parallax": tree["corpora"]["parallax"]}
    tree["corpora"]["parallax"] |= {
        "height": 48,
        "width": 48,
        "frames": 3,
        "clips": {"train": 1, "validation": 1, "test": 2},
    }
    suite = {
        "title": "All",
        "methods": ["bicubic", "plain", "guided"],
        "corpora": ["parallax"],
        "degradations": ["bi_x4"],
    }
    suite |= {} if first else {"metrics": ["psnr", "ssim"]}
    tree |= {"degradations": ["bi_x4"], "starts": {}, "joins": {}, "suites": {"all": suite}}
    tree["baselines"] = {"bicubic": tree["baselines"]["bicubic"]}
    tree["tests"]["degradations"] = ["bi_x4"]
    if first:
        tree |= {
            "recipes": recipes,
            "methods": methods,
            "any_scale": {},
            "experiments": {"plain": plain},
        }
        tree |= {
            "masks": {"segments": {"frames": lr, "model": segments}},
            "flows": {"motion": {"frames": lr, "model": motion}},
        }
        tree["guided"] = {"guided": {**guided, "masks": "segments"}}
        tree["tests"]["any_scale"] = ["bi_x4"]
    else:
        tree["priors"] = {"segments": segments, "motion": motion}
        tree["masks"] = {"segments_of_lr": {"prior": "segments", "frames": lr}}
        tree["flows"] = {"motion_of_lr": {"prior": "motion", "frames": lr}}
        tree["experiments"] = {
            "plain": {**plain, "prior": "none"},
            "guided": {**guided, "prior": "segments"},
        }
        Path("recipes/methods.yaml").write_text(yaml.safe_dump(methods))
        Path("recipes/degradations.yaml").write_text(yaml.safe_dump(recipes))
    Path("params.yaml").write_text(yaml.safe_dump(tree, sort_keys=False))


def _interrupted_training(first: bool) -> None:
    """Write `last.pt`, the state of `plain` after half of its steps, and `ended.pt`, its weights after all."""
    loop = importlib.import_module("pipelines.training.loop")
    tasks = importlib.import_module(f"pipelines.training.{'restoration' if first else 'tasks'}")
    state = loop if first else importlib.import_module("pipelines.training.state")
    training = params.load().methods["edvr_m"]["tiny"].training
    task = tasks.restoration_task(
        "edvr_m", EDVR, training, *(Path("data", store) for store in STORES)
    )
    ended = loop.fit(
        task,
        training,
        on_checkpoint=lambda step, now: step == 2 and state.save(now, Path("last.pt")),
    )
    torch.save(ended["network"] if first else ended["learners"]["restorer"]["network"], "ended.pt")


def _anonymise(path: Path) -> None:
    """Take this machine's paths, user and host out of MLflow's database."""
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        for (table,) in database.execute(
            "SELECT name FROM sqlite_master WHERE type = 'table'"
        ).fetchall():
            for (column,) in database.execute(
                "SELECT name FROM pragma_table_info(?)", (table,)
            ).fetchall():
                update, cell = f'UPDATE "{table}" SET "{column}" =', f'"{column}"'
                database.execute(
                    f"{update} replace({cell}, ?1, '/workspace') WHERE instr({cell}, ?1)",
                    (str(Path.cwd()),),
                )
                database.execute(
                    f"{update} 'someone' WHERE {cell} IN (?, ?)",
                    (getpass.getuser(), socket.gethostname()),
                )
        database.execute("VACUUM")


def _pack(archive: Path, root: Path, paths: Iterable[Path]) -> None:
    with tarfile.open(archive, "w:xz") as tar:
        for path in sorted(paths):
            tar.add(
                root / path,
                str(path),
                filter=lambda one: one.replace(
                    mtime=0, uid=0, gid=0, uname="", gname="", deep=False
                ),
            )


def _vsr(*words: object) -> str:
    command = [sys.executable, "-m", "pipelines.cli", *map(str, words)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def main(out: Path) -> None:
    """Write the files to `out`."""
    first, shipped = not Path("recipes").is_dir(), params.load()
    out.mkdir(parents=True, exist_ok=True)
    recorded = {
        "networks": models.names(),
        "recipes": list(shipped.recipes),
        "profiles": {name: list(profiles) for name, profiles in shipped.methods.items()},
    }
    with tempfile.TemporaryDirectory() as folder:
        _networks(shipped.methods, first, Path(folder))
        _pack(
            out / "networks.tar.xz",
            Path(folder),
            (Path(path.name) for path in Path(folder).iterdir()),
        )
        _tiny_params(first)
        _vsr("repro")
        recorded["fields"] = fields(_vsr, Path(folder), videos=not first)
    stores = [
        path.parent
        for path in sorted(Path("data").rglob("manifest.parquet"))
        if path.parts[1] != "truth"
    ]
    recorded["stores"] = {str(store): digests(Store(store)) for store in stores}
    recorded["compared"] = json.loads(_vsr("compare", "bicubic", "plain", "guided", "--json"))
    _interrupted_training(first)
    _anonymise(Path("mlflow.db"))
    results = [
        path
        for path in Path("results").rglob("*")
        if path.is_file() and ("samples" not in path.parts or "plain" in path.parts)
    ]
    others = map(
        Path, ["params.yaml", "mlflow.db", "data/trained", *([] if first else ["recipes"])]
    )
    _pack(out / "stores.tar.xz", Path(), stores)
    _pack(out / "results.tar.xz", Path(), results)
    _pack(out / "training.tar.xz", Path(), [Path("last.pt"), Path("ended.pt")])
    _pack(out / "workspace.tar.xz", Path(), others)
    # One line for each entry, to keep the file short and searchable.
    lines = re.sub(r"\n {3,}|\n  (?=[\]}])", "", json.dumps(recorded, indent=1))
    (out / "recorded.json").write_text(lines + "\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
