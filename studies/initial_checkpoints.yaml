# Trains the shipped weights `*_compared`, which small comparisons start from; for two cores
#
# Every method tries the same learning rates, and is trained at a quarter of the one that has the best PSNR on the validation clips.
# Its profile `compared_v2` in recipes/methods.yaml has that quarter, since a comparison fine-tunes at a third of it.

corpora:
  collage_compared: {kind: collage, source: data/code/parallax.json, seed: 21, height: 160, width: 160, frames: 5, crisp: 0.8, soft: 0.1, restless: 0.3,
                     clips: {train: 600, validation: 24, test: 6}}

priors:                           # they need no download
  sam: felzenszwalb
  raft: dis

comparisons:
  initial:
    methods: [dcgu, seem, dap, rdg, ada_vsr, sdatc, star, basicvsr, edvr]
    corpus: collage_compared
    degradations: [mostly_bi_x4]
    start: scratch
    training:
      iterations: 3000
      batch: 1
      initial: primed
      periods: [{iterations: 3000, weight: 0.25}]    # a long training does best at a lower rate than the short ones of the search
      meta: null                  # as in Ada-VSR's paper, meta-learning comes after this: it is the fine-tuning
    validations: 2
    tune: {rate: [1.0e-3, 2.5e-3, 6.0e-3, 1.5e-2], iterations: 120}
