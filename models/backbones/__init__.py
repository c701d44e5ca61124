"""Architectures and base classes that several methods build on. No module here registers a network."""
