"""Measures a network's latency, throughput, memory and delay."""

from pipelines.restoring.measure.calls import Calls, call_times, frame_times, prepare
from pipelines.restoring.measure.memory import TRIAL, memory_per_pixel
from pipelines.restoring.measure.timed_clips import Footage, footage, of_corpus
from pipelines.restoring.measure.timing import (
    ATTEMPTS,
    FRAMES,
    PASSES,
    SAMPLES,
    SECONDS,
    WARM_UP,
    delay_frames,
    hardware,
    measure,
    throughput,
    with_priors,
)

__all__ = [
    "ATTEMPTS",
    "Calls",
    "FRAMES",
    "Footage",
    "PASSES",
    "SAMPLES",
    "SECONDS",
    "TRIAL",
    "WARM_UP",
    "call_times",
    "delay_frames",
    "footage",
    "frame_times",
    "hardware",
    "measure",
    "memory_per_pixel",
    "of_corpus",
    "prepare",
    "throughput",
    "with_priors",
]
