"""The losses of a training.

Read `objective.py` first: it turns a recipe's `losses` into weighted terms. The built-in loss
functions are in `losses.py`, and `own_loss.py` runs a user's. `adversarial.py` adds a
discriminator, which is trained along with the network.
"""
