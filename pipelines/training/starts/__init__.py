"""Gives a network the weights with which its training begins.

Read `initial.py` first: it initialises a network that starts from scratch.

- `warm_start.py` copies the parameters of a network that was trained here, and `given_weights.py`
  those of a user's checkpoint.
- `flow.py` and `autoencoder.py` pretrain one part of a network. Each is a task for `loop.fit`.
"""
