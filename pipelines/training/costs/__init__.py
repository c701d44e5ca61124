"""Estimates what a training will cost, before it begins.

`memory.py` estimates the GPU memory of a step, without a GPU. `pace.py` times a few real steps. The
two are independent of each other.
"""
