"""Slow, obvious second implementations."""
