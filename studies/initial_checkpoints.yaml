# Trains the shipped weights `*_compared`, which small comparisons start from; for two cores
#
# Three short comparisons try the same learning rates for every method. Each profile `compared` of recipes/methods.yaml has the one
# with the best PSNR on the validation clips, and the comparison `initial` trains with that.

corpora:
  collage_compared: {kind: collage, source: data/code/parallax.json, seed: 21, height: 160, width: 160, frames: 5, soft: 0.1, restless: 0.15,
                     clips: {train: 360, validation: 12, test: 6}}

priors:                           # they need no download
  sam: felzenszwalb
  raft: dis

starts:                           # one for all four comparisons
  small_autoencoder: {network: autoencoder, options: {channels: [8, 8, 16], layers: 1, latents: 8, groups: 4, attention: false, base: bicubic},
                      corpus: collage_compared, training: {iterations: 1500, batch: 4, crop: 64, clip_length: 1, rate: 5.0e-3, final_rate: 1.0e-5,
                      warmup: 50, optimiser: {kind: muon, betas: [0.95, 0.99], decay: 0.05}, precision: float32, ema: null, clip_gradients: 1.0,
                      validate_every: 500, seed: 0}}

comparisons:
  initial: &initial
    methods: [dcgu, seem, dap, rdg, ada_vsr, sdatc, star, basicvsr, edvr]
    corpus: collage_compared
    degradations: [bi_x4, bd_x4, aniso_x4, crf25_x4]
    start: scratch
    training: {iterations: 3000, batch: 1, validate_every: 1000}
  low: {<<: *initial, title: The low learning rate, training: {iterations: 150, batch: 1, validate_every: 150, keep: last, rate: 1.0e-3}}
  middle: {<<: *initial, title: The middle learning rate, training: {iterations: 150, batch: 1, validate_every: 150, keep: last, rate: 2.0e-3}}
  high: {<<: *initial, title: The high learning rate, training: {iterations: 150, batch: 1, validate_every: 150, keep: last, rate: 4.0e-3}}
