"""Tiny networks and training tasks."""
