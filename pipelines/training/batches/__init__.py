"""Builds the batches of a training step from clip stores."""
