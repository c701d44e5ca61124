"""Colour constants for code that does without PyTorch, and so cannot import `models`."""

LUMA = 0.299, 0.587, 0.114
"""Weights of red, green and blue in full-range luma (ITU-R BT.601)."""
