"""From clip stores to the batches of a training step."""
