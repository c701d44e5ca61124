# The weights that come with the package, lite_clean and lite_blind, trained from scratch; three hours on one core
#
# Each part is a stage of its own, and resumes after an interruption. lite_clean_1 is shipped as lite_clean, and lite_blind_2 as lite_blind.

corpora:
  collage: {kind: collage, source: data/code/parallax.json, seed: 0, height: 192, width: 192, frames: 20, clips: {train: 1000, validation: 16, test: 16}}
  everyday: {kind: collage, source: data/code/parallax.json, seed: 2, height: 192, width: 192, frames: 20, soft: 0.45, restless: 0.45,
             clips: {train: 1100, validation: 24}}

degradations: [bi_x4, mixed_x4, everyday_x4]

experiments:
  lite_clean_1: {method: lite, profile: clean_1, corpus: collage, degradation: bi_x4, prior: none, start: scratch}
  lite_blind_1: {method: lite, profile: blind_1, corpus: collage, degradation: mixed_x4, prior: none, start: lite_clean_1}
  lite_blind_2: {method: lite, profile: blind_2, corpus: everyday, degradation: everyday_x4, prior: none, start: lite_blind_1}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    collage: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr, ssim]}
  degradations: [bi_x4, mixed_x4]

cells: named

suites:
  lite:
    title: The parts of the training of the shipped weights
    methods: [bicubic, lite_clean_1, lite_blind_1, lite_blind_2]
    corpora: [collage]
    degradations: [bi_x4, mixed_x4]
    metrics: [psnr, ssim]
