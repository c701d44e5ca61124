# The training of lite_fast_v2, from lite_fast; an hour on one core

corpora:
  edited_long: {kind: collage, source: data/code/parallax.json, seed: 8, height: 192, width: 192, frames: 10, soft: 0.3, restless: 0.3, edited: 0.3,
                clips: {train: 2500, validation: 24, test: 12}}

degradations: [codecs_x2]

experiments:
  lite_fast_v2_1: {method: lite_fast_v2, profile: shipped, corpus: edited_long, degradation: codecs_x2, prior: none, start: lite_fast}

baselines:
  lite_fast: {method: lite_fast, profile: shipped, prior: none, weights: lite_fast}

tests:
  corpora:
    edited_long: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr, ssim]}
  degradations: [codecs_x2]

cells: named

suites:
  lite_fast_v2:
    title: lite_fast_v2 beside the weights that it starts from
    methods: [lite_fast, lite_fast_v2_1]
    corpora: [edited_long]
    degradations: [codecs_x2]
    metrics: [psnr, ssim]
