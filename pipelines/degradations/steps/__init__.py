"""The steps of recipes: one subclass of `BaseStep` per file, which is named like its `op`.

Every command imports these files to check params.yaml. They therefore import torch and NumPy only
inside functions: torch alone takes seconds.
"""
