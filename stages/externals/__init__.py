"""The stages of external methods."""
