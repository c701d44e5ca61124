"""Keeps the former import path of `Allocations` working."""

from pipelines.restoring.meta_counters import Allocations as Allocations
