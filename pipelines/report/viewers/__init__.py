"""Viewer studies: the page of blind comparisons, the files of votes, and their statistics."""
