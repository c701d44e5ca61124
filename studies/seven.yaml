# The shipped weights of the seven systems on Vid4, each at its own job; for a laptop
#
# Run it by `vsr repro --suite`: `dvc repro` would test every method under every degradation.

corpora:
  vid4: {kind: vid4, source: datasets/Vid4}
  vid4_perceptual: {kind: vid4, source: datasets/Vid4}
  unseen_sets: {kind: parallax, source: data/code/parallax.json, seed: 7, height: 216, width: 384, frames: 20, clips: {test: 6}, rendered: {scale: 4}}

degradations: [bi_x4, bi_x1_5, bi_x2, bi_x3, bi_x4_t2, aniso_x4_t2, crf25_x4, realworld_x4]

priors:
  sam_lite: {backend: sam2, weights: sam2.1_hiera_tiny, side: 512, points_per_side: 6, masks_per_point: 3, pred_iou_threshold: 0.5,
             stability_threshold: 0.8, nms_threshold: 0.7, max_masks: 64, batch: 4}
  motion: {backend: dis, preset: medium, enlarge: 4}

masks:
  sam_lite_vid4_bi_x4: {prior: sam_lite, frames: lr/vid4/bi_x4}

flows:
  motion_vid4_bi_x4_t2: {prior: motion, frames: lr/vid4/bi_x4_t2}
  motion_vid4_aniso_x4_t2: {prior: motion, frames: lr/vid4/aniso_x4_t2}

experiments:                      # none of them trains
  ada_lite: {method: ada_lite, profile: adapting, corpus: vid4, degradation: in_step, prior: none, start: ada_lite_fixed}
  cascade_lite: {method: cascade, profile: lite, corpus: vid4, degradation: bi_x4_t2, prior: motion, start: lite_clean}
  cascade_blind: {method: cascade, profile: lite_video, corpus: vid4, degradation: bi_x4_t2, prior: motion, start: lite_video}
  lite_resized: {method: resized, profile: lite, corpus: vid4, degradation: bi_x4, prior: none, start: lite_clean}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  lite_clean: {method: lite, profile: shipped, prior: none, weights: lite_clean}
  lite_video: {method: lite_video, profile: shipped, prior: none, weights: lite_video}
  dcgu_lite: {method: dcgu_lite, profile: shipped, prior: none, weights: dcgu_lite}
  dap_lite: {method: dap_lite, profile: shipped, prior: none, weights: dap_lite}
  ada_lite_fixed: {method: ada_lite, profile: fixed, prior: none, weights: ada_lite}
  seem_lite: {method: seem_lite, profile: shipped, prior: sam_lite, weights: seem_lite}
  rdg_lite: {method: rdg_lite, profile: shipped, prior: rendered, weights: rdg_lite}
  sdatc_lite: {method: sdatc_lite, profile: shipped, prior: none, weights: sdatc_lite}
  star_lite: {method: star_lite, profile: shipped, prior: none, weights: star_lite}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
    vid4_perceptual: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim, lpips_squeeze]}
    unseen_sets: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr, ssim]}
  degradations: [bi_x4, bi_x1_5, bi_x2, bi_x3, bi_x4_t2, aniso_x4_t2, crf25_x4, realworld_x4, rendered]

cells: named

suites:
  seven_x4:
    title: DCGU, DAP and SEEM under BI ×4
    methods: [bicubic, lite_clean, dcgu_lite, dap_lite, seem_lite]
    corpora: [vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  seven_scales:
    title: DCGU at other scales, beside Lite with a resize
    methods: [bicubic, lite_resized, dcgu_lite]
    corpora: [vid4]
    degradations: [bi_x1_5, bi_x2, bi_x3]
    metrics: [psnr, ssim]
  seven_frame_rate:
    title: Ada-VSR with and without adaptation, beside two cascades
    methods: [cascade_lite, cascade_blind, ada_lite_fixed, ada_lite]
    corpora: [vid4]
    degradations: [bi_x4_t2, aniso_x4_t2]
    metrics: [psnr, ssim]
  seven_compressed:
    title: SDATC under H.264
    methods: [bicubic, lite_video, sdatc_lite]
    corpora: [vid4_perceptual]
    degradations: [crf25_x4]
    metrics: [psnr, ssim, lpips_squeeze]
  seven_realworld:
    title: STAR under real-world degradation
    methods: [bicubic, lite_video, star_lite]
    corpora: [vid4_perceptual]
    degradations: [realworld_x4]
    metrics: [psnr, ssim, lpips_squeeze]
  seven_rendered:
    title: RDG on rendered scenes that it was not trained on
    methods: [bicubic, dap_lite, rdg_lite]
    corpora: [unseen_sets]
    degradations: [rendered]
    metrics: [psnr, ssim]
