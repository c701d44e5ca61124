"""The former module of `Allocations`."""

from pipelines.restoring.counting import Allocations as Allocations
