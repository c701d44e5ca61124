"""Keeps a released import path of `Allocations` working."""

from pipelines.restoring.meta_counters import Allocations as Allocations
