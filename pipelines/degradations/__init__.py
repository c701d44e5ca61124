"""Recipes that turn HR clips into LR clips."""
