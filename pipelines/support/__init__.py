"""Utilities for all other packages: errors, settings, files, downloads, threads and progress."""
