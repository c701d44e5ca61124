"""The code that each stage and network depends on, and its fingerprints."""
