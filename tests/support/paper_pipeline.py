"""A pipeline that runs on paper, for testing keys without DVC, Ray or a disk.

It has the stages `ingest`, `degrade`, `train`, `restore` and `score` with the params and dependencies
of dvc.yaml. A stage "computes" digests of what it reads, and records its run like DVC.
"""

import io
import json
from copy import deepcopy
from dataclasses import replace

import pyarrow as pa
import pyarrow.parquet as pq

from pipelines import params
from pipelines.clips.store import MANIFEST
from pipelines.graph.contents import Contents, StoredClip
from pipelines.graph.key import Keys
from pipelines.graph.run import Run
from pipelines.graph.settings import INHERITED_TRAINING
from pipelines.runtime.reuse.index import Index
from pipelines.runtime.reuse.today import Today
from pipelines.support.disk import digests

TRAINING = {
    **{"iterations": 2, "batch": 2, "crop": 8, "clip_length": 1, "validate_every": 2, "seed": 0},
    **{"rate": 1e-3, "final_rate": 1e-6, "ema": None, "clip_gradients": 1},
    **{"precision": "float32", "initial": "default", "mirror": False, "recompute": False},
    "losses": [{"kind": "charbonnier", "weight": 1, "reduction": "mean"}],
    "optimiser": {"kind": "adam", "betas": [0.9, 0.99], "decay": 0},
}
KINDS = ("ingest", "degrade", "train", "restore", "score")


class PaperPipeline:
    """A workspace with one experiment. Tests edit its public attributes."""

    def __init__(self):
        self.corpus, self.name, self.profile_name = "own", "net", "quick"
        self.clips = {"a": ("train", "cat"), "b": ("train", "cup"), "c": ("test", "owl")}
        self.steps = [{"op": "bicubic", "scale": 4}]
        self.profile = {"training": deepcopy(TRAINING)}
        self.fps = 25
        self.inherited = {}
        self.experiment = {}
        self.test = {"split": "test", "protocols": ["y"], "metrics": ["psnr"]}
        self.test["passes"] = {"window": 7, "overlap": 0}
        self.code = dict.fromkeys([*KINDS, "network", "step"], "first")
        self.metric_code = {}
        self.locked, self.finished, self.cache, self._notes = {}, [], {}, {}

    def stage(self, kind):
        keys = {"ingest": self.corpus, "degrade": f"{self.corpus}-bi_x4", "train": self.name}
        return f"{kind}@{keys.get(kind, f'{self.name}-{self.corpus}-bi_x4')}"

    def today(self):
        def with_output(wanted):
            return [run for run in self.finished if wanted in (*run.outs, *run.outs.values())]

        self._contents = Contents(self.cache.get, with_output)
        keys = Keys(self._contents, lambda method, reference: {"channels": 16})
        index = Index(keys, lambda kind: [run for run in self.finished if run.kind == kind])
        return Today(self, index)

    def run(self, *kinds):
        """Run these stages, or all, and return the pipeline."""
        for kind in kinds or KINDS:
            today = self.today()
            run, key = today.run(self.stage(kind)), today.key(self.stage(kind))
            for path in run.deps:  # as the stages `code` and `source` do
                if content := self._contents.read(run.deps[path]):
                    self.cache[run.deps[path]] = content
            run = replace(run, outs={path: self._compute(kind, key) for path in run.outs})
            if kind == "ingest":
                self._notes[key.digest] = self.list_sources("")
            self.locked[self.stage(kind)] = run
            self.finished.insert(0, run)
        return self

    def _compute(self, kind, key):
        """Store an output that depends only on what the real stage's would, and return its hash."""
        if kind == "train":
            training = params.Training.model_validate(self._training()).model_dump()
            training["seed"] = self.experiment.get("seed", training["seed"])
            read = [self._rows[name] for name, clip in self.clips.items() if clip[0] != "test"]
            weights = repr([training | {"validate_every": 0}, read, self.code["network"]])
            return self._store(
                {"model.safetensors": weights, "model.json": json.dumps({"name": self.name})}
            )
        if kind == "score":
            return self._store({"metrics.json": key.digest})
        rows = {name: frames for name, (_, frames) in self.clips.items()}
        if kind != "ingest":
            rows = self._rows = {name: f"{rows[name]} {self.steps[0]['scale']:g}" for name in rows}
        if kind == "restore":
            tested = [name for name in rows if self.clips[name][0] == "test"]
            rows = {name: rows[name] + key.inputs["data/trained"] for name in tested}
        table = [
            {"clip": name, "split": self.clips[name][0], "sha256": frames, "parameters": "{}"}
            | {"file": "clips-00000.arrow", "first": first, "fps": self.fps}
            for first, (name, frames) in enumerate(sorted(rows.items()))
        ]
        manifest = io.BytesIO()
        pq.write_table(pa.Table.from_pylist(table), manifest)
        return self._store({MANIFEST: manifest.getvalue()})

    def _store(self, files):
        listing = []
        for name, content in files.items():
            content = content.encode() if isinstance(content, str) else content
            self.cache[digests.md5(content)] = content
            listing.append({"relpath": name, "md5": digests.md5(content)})
        md5 = f"{digests.md5(json.dumps(listing).encode())}.dir"
        self.cache[md5] = json.dumps(listing).encode()
        return md5

    def _training(self):
        return self.inherited | self.profile["training"]

    # The rest is `today.Files`.

    def definition(self, stage):
        kind = stage.partition("@")[0]
        if stage != self.stage(kind):
            return None
        corpus, name, test = self.corpus, self.name, f"tests.corpora.{self.corpus}"
        hr, lr, trained = f"data/hr/{corpus}", f"data/lr/{corpus}/bi_x4", f"data/trained/{name}"
        cell, steps = f"{name}/{corpus}/bi_x4", "data/code/recipes/bi_x4.json"
        restored = f"data/restored/{cell}"
        entry = {"method": "tiny", "profile": self.profile_name, "corpus": corpus}
        profile = f"tiny.{self.profile_name}"
        values, deps, out = {
            "ingest": (
                {"params.yaml": {f"corpora.{corpus}": {"kind": "vid4", "source": "clips"}}},
                [f"data/sources/{corpus}.json"],
                hr,
            ),
            "degrade": ({"recipes/degradations.yaml": {"bi_x4": self.steps}}, [hr, steps], lr),
            "train": (
                {
                    "params.yaml": {f"experiments.{name}": entry | self.experiment},
                    "recipes/methods.yaml": {profile: self.profile},
                },
                [
                    hr,
                    lr,
                    "data/code/networks/tiny.json",
                    f"data/code/profiles/{profile}.json",
                ],
                trained,
            ),
            "restore": (
                {"params.yaml": {f"{test}.{key}": self.test[key] for key in ("split", "passes")}},
                [hr, lr, trained],
                restored,
            ),
            "score": (
                {"params.yaml": {test: self.test}},
                [hr, lr, restored, steps],
                f"results/{cell}",
            ),
        }[kind]
        deps = dict.fromkeys([*deps, f"data/code/stages/{kind}.json"], "")
        return Run(stage, deepcopy(values), deps, {out: ""})

    def maker(self, path):
        stages = map(self.stage, KINDS)
        return next((stage for stage in stages if path in self.definition(stage).outs), None)

    def hash_of(self, path):
        _, folder, *_, name = path.removesuffix(".json").split("/")
        if folder == "sources":
            content = self.clips
        elif "/stages/" in path:
            content = {f"stages/{name}.py": self.code[name]}
            if name == "score":
                content |= {f"metrics.{each}": code for each, code in self.metric_code.items()}
        elif "/networks/" in path:
            content = {"networks/tiny.py": self.code["network"]}
        elif "/recipes/" in path:
            content = {"networks/step.py": self.code["step"]}
        elif self.inherited:
            training = params.Training.model_validate(self._training())
            text = training.model_dump_json(exclude={"validate_every"}, exclude_defaults=True)
            content = {INHERITED_TRAINING: text}
        else:
            content = {}
        return self._contents.add(json.dumps(content).encode())

    def source_of(self, stage):
        return "clips"

    def list_sources(self, stage):
        return {"data/hr": {name: StoredClip(*self.clips[name]) for name in sorted(self.clips)}}

    def notes(self, key):
        return self._notes.get(key.digest, {})
