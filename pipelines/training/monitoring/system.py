"""Measures the load of this machine, under the names of MLflow's system metrics."""

from __future__ import annotations

import psutil

from pipelines.training.monitoring import Metrics


def load() -> Metrics:
    """Return the memory in use, and the mean CPU utilisation since this thread's previous call."""
    memory = psutil.virtual_memory()
    return {
        "system/cpu_utilization_percentage": psutil.cpu_percent(),
        "system/system_memory_usage_megabytes": memory.used / 1e6,
        "system/system_memory_usage_percentage": memory.percent,
        "system/process_memory_megabytes": psutil.Process().memory_info().rss / 1e6,
    }
