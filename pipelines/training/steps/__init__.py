"""One step of a training, during which the host never waits for a GPU.

Read `updates.py` first: it takes a step's micro-batches through all learners. `passes.py` computes
the gradients of one micro-batch, as a CUDA graph where it can, and `tuning.py` chooses the memory
layout and compilation for that. The metrics stay on the device until `log.py` fetches those of
many steps at once. If a loss was not finite, `not_finite.py` then finds the cause.
"""
