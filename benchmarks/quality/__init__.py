"""Measurements of accuracy, which `make bench` does not run."""
