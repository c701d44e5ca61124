"""What `models.checkpoints.load` needs to find a network in a file.

A file of this project names its network in `metadata.py`. In any other, `unwrapping.py` finds the
parameters and `recognition.py` their network. `mismatch.py` and `differences.py` write the errors.
"""
