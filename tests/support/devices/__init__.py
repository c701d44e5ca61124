"""Pretend devices with the rules of a GPU."""
