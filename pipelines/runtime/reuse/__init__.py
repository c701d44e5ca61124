"""Decides which finished work is reused, and which results are outdated, by one key.

A *unit of work* is a clip of a store, a training, one metric on one clip, or a timing. Its *key* is
all that its result depends on. Work is *done* if a finished run has its key, and a result is
*current* if its key equals today's. Read `pipelines/graph/key.py` first.

Two kinds of small files stand between DVC and what it cannot track. A *fingerprint* lists the
source files behind a stage, network or recipe, each with a digest. A *guide* names the prior and
the prompt that a method gets on a test pair; for another tool, it holds the checksum of the tool's
files.

| file | what it does |
|---|---|
| `option_defaults.py`, `tensors.py` | give keys a network's default options, and a digest of its weights |
| `index.py` | finds the newest finished run with a key |
| `clip_sources.py` | identifies the files that a clip was ingested from |
| `today.py` | works out today's key of any stage, without running a stage |
| `workspace.py` | connects these to a workspace's files and to DVC's cache |
| `held_out.py`, `renames.py`, `last_split.py` | record and recover the clips that `hold_out` chose, which are an input of `ingest` |
| `earlier.py`, `timings.py`, `surveys.py` | for the stages: the work that they need not do again |
| `usable_checkpoints.py`, `resumption.py` | the checkpoints from which a training can go on, and how it takes one over |
| `other_branches.py` | for `vsr clean`: whether another git branch could use a checkpoint |
| `training_plan.py` | for `vsr repro`: the trainings that will run |
| `unsound.py` | for `vsr repro`: the excerpts that `vsr migrate` has found unsound, and why |
| `freshness.py` | for the report and MLflow: the results that are outdated |

The files down to `today.py` use neither DVC nor Ray. Whether stored bytes are intact is another
question, which `runtime/storage/integrity.py` answers.
"""
