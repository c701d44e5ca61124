# The training of lite_video_v2, from lite_video; over three hours on one core

corpora:
  edited_long: {kind: collage, source: data/code/parallax.json, seed: 8, height: 192, width: 192, frames: 10, soft: 0.3, restless: 0.3, edited: 0.3,
                clips: {train: 2500, validation: 24, test: 12}}

degradations: [bi_x4]

experiments:
  lite_video_v2_1: {method: lite_video_v2, profile: shipped, corpus: edited_long, degradation: in_step, prior: none, start: lite_video}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  lite_video: {method: lite_video, profile: shipped, prior: none, weights: lite_video}

tests:
  corpora:
    edited_long: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr, ssim]}
  degradations: [bi_x4]

cells: named

suites:
  lite_video_v2:
    title: lite_video_v2 beside the weights that it starts from
    methods: [bicubic, lite_video, lite_video_v2_1]
    corpora: [edited_long]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
