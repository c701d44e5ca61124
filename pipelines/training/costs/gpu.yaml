# The GPU by which a plan turns counted operations into hours; gpu.py has the formula.
name: H200

# NVIDIA's data sheet: bytes, bytes per second, and FLOP per second without sparsity.
memory: 141.0e+9
bandwidth: 4.8e+12
float32: 67.0e+12
tf32: 495.0e+12
half: 989.0e+12

# The measurements of "On a GPU" in benchmarks/README.md, each with the counts of the code that was measured.
# `python -m benchmarks.published_price --timings` prints such a line for each training, without the seconds. Time the
# same step: `python -m benchmarks.gpu published` leaves out perceptual losses and trains pretrained parts, as SDATC has.
timings:
  - {step_of: basicvsr.published, precision: torch_default, work: {convolutions: 1.905e+13, products: 0, traffic: 2.462e+11, kernels: 12223}, seconds: 0.333}
  - {step_of: basicvsr.published, precision: bfloat16, work: {convolutions: 1.905e+13, products: 0, traffic: 2.462e+11, kernels: 12223}, seconds: 0.198}
  - {step_of: basicvsr.compared, precision: float32, work: {convolutions: 3.499e+9, products: 0, traffic: 2.515e+8, kernels: 923}, seconds: 0.0135}
  - {step_of: ada_vsr.compared, precision: float32, work: {convolutions: 4.291e+9, products: 0, traffic: 2.683e+8, kernels: 1682}, seconds: 0.0127}
  - {step_of: sdatc_mini.compared, precision: float32, work: {convolutions: 6.783e+9, products: 9.289e+8, traffic: 3.016e+9, kernels: 1774}, seconds: 0.0241}
  - {about: restoring 100 frames of 320x180 with BasicVSR, precision: float16, work: {convolutions: 7.533e+13, products: 0, traffic: 1.163e+12, kernels: 36627}, seconds: 0.856}
  - {about: restoring 100 frames of 176x100 with BasicVSR, precision: float16, work: {convolutions: 2.375e+13, products: 0, traffic: 3.607e+11, kernels: 28552}, seconds: 0.477}

# By the name of their weights: the seconds of a frame, its pixels as the network saw it, and the bytes of the weights.
priors:
  sam_vit_h: {seconds: 0.124, pixels: 1048576, download: 2.6e+9}
  sam2.1_hiera_tiny: {seconds: 0.0105, pixels: 262144, download: 1.6e+8}
  raft_large: {seconds: 0.00196, pixels: 57600, updates: 20, download: 2.1e+7}
  raft_small: {seconds: 0.0012, pixels: 114688, updates: 12, download: 4.0e+6}
