# The shipped weights lite_video and dap_lite, trained from the first Lite, with a control
#
# Each part is a stage of its own, and resumes after an interruption.

corpora:
  edited: {kind: collage, source: data/code/parallax.json, seed: 3, height: 192, width: 192, frames: 12, soft: 0.35, restless: 0.35, edited: 0.35,
           clips: {train: 1000, validation: 16}}
  sharp: {kind: collage, source: data/code/parallax.json, seed: 4, height: 192, width: 192, frames: 12, soft: 0.1, restless: 0.15, edited: 0.2,
          clips: {train: 700, validation: 12, test: 16}}

degradations: [bi_x4, video_x4]

experiments:
  lite_video_1: {method: lite_video, profile: blind, corpus: edited, degradation: video_x4, prior: none, start: lite_blind}
  lite_backbone: {method: lite_video, profile: clean, corpus: sharp, degradation: bi_x4, prior: none, start: lite_clean}
  dap_lite_1: {method: dap_lite, profile: shipped, corpus: sharp, degradation: bi_x4, prior: none, start: lite_backbone}
  dap_lite_no_offsets: {method: dap_lite, profile: no_offsets, corpus: sharp, degradation: bi_x4, prior: none, start: lite_backbone}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  lite_clean: {method: lite, profile: shipped, prior: none, weights: lite_clean}
  lite_blind: {method: lite, profile: shipped, prior: none, weights: lite_blind}

tests:
  corpora:
    sharp: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr, ssim]}
  degradations: [bi_x4, video_x4]

suites:
  lite_video:
    title: Networks on Lite, beside their initial checkpoints
    methods: [bicubic, lite_clean, lite_blind, lite_video_1, lite_backbone, dap_lite_1, dap_lite_no_offsets]
    corpora: [sharp]
    degradations: [bi_x4, video_x4]
    metrics: [psnr, ssim]
