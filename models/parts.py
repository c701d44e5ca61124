"""The former package of `common`, `backbones` and `diffusion`. Nothing in this project imports it; programs of users may."""

import importlib

__path__: list[str] = []

importlib.import_module("pipelines")  # whose `moved.py` finds the modules
