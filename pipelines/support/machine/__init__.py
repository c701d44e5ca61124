"""The processor, the GPU and the operating system that a process runs on.

Read `numerics.py` first: it has the few settings that can change a result's numbers. The settings of
threads and memory in `cpu.py` only change the speed. `cuda.py` says whether PyTorch can use the GPU,
and `system.py` whether the pipeline runs on this operating system. `memory.py` recognises the
errors for a lack of memory. `stacks.py` says which line
of code a thread is running. `uploads.py` copies batches to a GPU while it computes, and
`graphs.py` replays a function as a CUDA graph.
"""
