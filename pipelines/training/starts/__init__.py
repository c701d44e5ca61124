"""Gives a network the weights with which its training begins.

Read `initial.py` first. It draws random weights that suit short trainings, for a recipe with
`initial: near_base` and for flow networks.

- `warm_start.py` copies parameters from an initial checkpoint in `data/trained` into a network.
- `given_weights.py` loads a published or a user's checkpoint file.
- `flow.py` and `autoencoder.py` pretrain one part of a network. Each is a task for `loop.fit`.
"""
