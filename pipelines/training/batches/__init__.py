"""Makes the samples of a training. Each depends only on the seed, the step and its index.

Read `samplers.py` first: a `Source` gives the batch of a step.

- `clip_sets.py` and `shots.py` choose the clips and the runs of frames to draw from.
- `windows.py` draws the place and the orientation of a crop, and `registration.py` finds the shift
  that a flip must keep.
- `crops.py` cuts the crops from the stores that `pair_checks.py` has checked. `flow_crops.py` does
  so for flow networks. `latents.py` adds the stored latents of diffusion.
- `mixed.py` draws from several sources, for several corpora or degradations.
- `dropped_frames.py` feeds every n-th frame of any source to a network that multiplies the frame
  rate. `inner_tasks.py` degrades its stored crops once more, for meta-learning.
- `batch.py` stacks samples into a `Batch`.
- `augmentation.py` applies a user's augmentations, with `warping.py` for priors. `processes.py`
  runs such code beside the training.
- `microbatches.py` divides a batch among workers and prepares it in advance. `prefetch.py` copies
  it to the GPU.
"""
