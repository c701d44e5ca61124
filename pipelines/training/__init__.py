"""Trains networks in plain PyTorch. The runtime adds Ray, the checkpoints' place and MLflow.

Read `loop.py` first. Its `fit` trains a `Task`, which supplies networks, samples and losses.

- The tasks: `restoration.py` for networks that restore clips, with `meta.py` for meta-learning;
  `flow.py` and `autoencoder.py` for their parts. `experiment.py` and `tasks.py` build a task from
  the params.
- A network in training is a `Learner` (`learners.py`). Its parameters are sorted by `groups.py`, and
  updated by `optimisation/` at the rates of `schedules.py`. `ranks.py` keeps workers in step.
- `objective.py` turns a recipe's losses into terms: ours from `losses.py`, or a user's through
  `own_loss.py`. `adversarial.py` adds a discriminator.
- `batches/` makes the samples, and `validation/` scores the network during the training.
- The first weights come from `initial.py`, `warm_start.py` and `given_weights.py`. `state.py` writes
  checkpoints, and `saved_network.py` the finished network.
- Before a training, `preflight/` and `trials.py` look for faults, and `memory.py` and `pace.py`
  estimate its memory and time.
"""
