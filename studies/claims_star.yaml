# STAR's claim, on a small denoiser and autoencoder without the pretrained video model; for two cores
#
# The network is `star_mini`. It does not beat bicubic, so the frequency loss has little to improve.
#
# The frequency loss is computed on decoded frames, as in the paper. Its weight is 100 instead of 0.01, because 100 scored best on
# validation clips. All seeds share one autoencoder, whose 1,500 training steps are included in the steps that docs/systems.md gives.

corpora:
  collage_few: {kind: collage, source: data/code/parallax.json, seed: 11, height: 192, width: 192, frames: 6, soft: 0.1, restless: 0.15,
                clips: {train: 400, validation: 16}}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [realworld_x4]

starts:
  star_autoencoder: {network: autoencoder, options: {channels: [8, 16, 32, 32], layers: 1, latents: 16, groups: 4, attention: false, base: bicubic},
                     corpus: collage_few, training: {iterations: 1500, batch: 4, crop: 64, clip_length: 1, rate: 3.0e-3, final_rate: 1.0e-5, warmup: 50,
                     optimiser: {kind: muon, betas: [0.95, 0.99], decay: 0.05}, precision: float32, ema: null, clip_gradients: 1.0,
                     validate_every: 500, seed: 0}}

experiments:
  star_full_1: {method: star_mini, profile: claims, corpus: collage_few, degradation: realworld_x4, prior: none, start: star_autoencoder, seed: 1}
  star_full_2: {method: star_mini, profile: claims, corpus: collage_few, degradation: realworld_x4, prior: none, start: star_autoencoder, seed: 2}
  star_full_3: {method: star_mini, profile: claims, corpus: collage_few, degradation: realworld_x4, prior: none, start: star_autoencoder, seed: 3}
  star_no_frequency_1: {method: star_mini, profile: claims_without_frequency, corpus: collage_few, degradation: realworld_x4, prior: none, start: star_autoencoder, seed: 1}
  star_no_frequency_2: {method: star_mini, profile: claims_without_frequency, corpus: collage_few, degradation: realworld_x4, prior: none, start: star_autoencoder, seed: 2}
  star_no_frequency_3: {method: star_mini, profile: claims_without_frequency, corpus: collage_few, degradation: realworld_x4, prior: none, start: star_autoencoder, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
  degradations: [realworld_x4]

cells: named

suites:
  claims_star:
    title: A small STAR with and without its frequency loss, first seeds
    methods: [bicubic, star_no_frequency_1, star_full_1]
    corpora: [vid4]
    degradations: [realworld_x4]
    metrics: [psnr, ssim]

claims:                           # judged on the clips of all tested corpora
  star_frequency: {title: STAR's frequency loss helps, with: [star_full_1, star_full_2, star_full_3],
                   without: [star_no_frequency_1, star_no_frequency_2, star_no_frequency_3],
                   degradation: realworld_x4, metric: psnr, margin: 0.05, published: {with: 23.85, without: 23.69, source: Table 4},
                   note: The network lacks STAR's pretrained video model}
