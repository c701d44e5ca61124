"""Recipes that turn HR clips into LR clips."""

import pipelines.params  # noqa: F401  # first, because it imports the steps for their released names
