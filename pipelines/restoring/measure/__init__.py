"""Measures a network's latency, throughput, memory and delay."""

from pipelines.restoring.measure.memory import TRIAL, memory_per_pixel
from pipelines.restoring.measure.timed_clips import of_corpus
from pipelines.restoring.measure.timing import FRAMES, hardware, measure, with_priors

# With this list, a stage's fingerprint has only the modules behind the names that it uses.
__all__ = ["FRAMES", "TRIAL", "hardware", "measure", "memory_per_pixel", "of_corpus", "with_priors"]
