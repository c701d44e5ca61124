"""The part of the stage `score` that is slow to import."""
