"""Recipes that turn HR clips into LR clips."""

# Imported first, because it imports the steps for their released names.
import pipelines.params  # noqa: F401
