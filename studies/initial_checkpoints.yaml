# Trains the shipped weights `*_compared`, which small comparisons start from; for two cores
#
# Every method tries the same learning rates, and is trained with the one that has the best PSNR on the validation clips.
# Its profile `compared` in recipes/methods.yaml has that one too, since a comparison fine-tunes at a third of it.

corpora:
  collage_compared: {kind: collage, source: data/code/parallax.json, seed: 21, height: 160, width: 160, frames: 5, soft: 0.1, restless: 0.15,
                     clips: {train: 360, validation: 12, test: 6}}

priors:                           # they need no download
  sam: felzenszwalb
  raft: dis

comparisons:
  initial:
    methods: [dcgu, seem, dap, rdg, ada_vsr, sdatc, star, basicvsr, edvr]
    corpus: collage_compared
    degradations: [bi_x4, bd_x4, aniso_x4, crf25_x4]
    start: scratch
    training: {iterations: 3000, batch: 1, validate_every: 1000}
    tune: {rate: [1.0e-3, 2.0e-3, 4.0e-3], iterations: 150}
