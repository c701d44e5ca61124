"""Trains networks in plain PyTorch. The runtime adds Ray, the checkpoints' place and MLflow.

Read `loop.py` first. Its `fit` trains a `Task` (`task_protocol.py`), which supplies networks,
samples and losses.

- The tasks are `restoration.py` for networks that restore clips, and `meta.py` for meta-learning.
  `experiment.py` and `tasks.py` build them from the params, without the clips that `left_out.py` finds.
- A network in training is a `Learner` (`learners.py`). `recompute.py` saves memory in its
  backward pass. `ranks.py` keeps the copies of a network equal on several workers.
- `state.py` writes checkpoints, and `saved_network.py` the finished network.
- `failures.py` says whether a finished training has failed, and `neighbours.py` what it gains from
  neighbouring frames. `history.py` puts that and the course of the PSNR into the network's record.

The folders follow the course of a training:

1. `preflight/` looks for faults, and `costs/` estimates the memory and the time.
2. `starts/` gives the network its initial weights.
3. `batches/` draws the samples.
4. `objectives/` computes the losses, and `steps/` their gradients.
5. `optimisation/` updates the weights.
6. `validation/` scores the network from time to time, and `monitoring/` reports the progress.
"""
