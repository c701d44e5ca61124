"""The former module of `Allocations`."""

from pipelines.restoring.meta_counters import Allocations as Allocations
