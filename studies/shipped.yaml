# The trainings of lite_video, lite_fast and the seven systems on Lite, with their controls
#
# Each part is a stage of its own, and resumes after an interruption. `dvc repro train@dcgu_lite_2` makes one network.

corpora:
  edited: {kind: collage, source: data/code/parallax.json, seed: 3, height: 192, width: 192, frames: 12, soft: 0.35, restless: 0.35, edited: 0.35,
           clips: {train: 1000, validation: 16}}
  sharp: {kind: collage, source: data/code/parallax.json, seed: 4, height: 192, width: 192, frames: 12, soft: 0.1, restless: 0.15, edited: 0.2,
          clips: {train: 700, validation: 12}}
  objects: {kind: collage, source: data/code/parallax.json, seed: 6, height: 320, width: 320, frames: 6, soft: 0.1, restless: 0.15,
            clips: {train: 40, validation: 3, test: 6}}
  sets: {kind: parallax, source: data/code/parallax.json, seed: 5, height: 192, width: 256, frames: 8, clips: {train: 90, validation: 6}, rendered: {scale: 4}}
  unseen_sets: {kind: parallax, source: data/code/parallax.json, seed: 7, height: 216, width: 384, frames: 20, clips: {test: 6}, rendered: {scale: 4}}

degradations: [bi_x4, video_x4, video_x2, crf25_x4, realworld_x4]

priors:
  sam_lite: {backend: sam2, weights: sam2.1_hiera_tiny, side: 512, points_per_side: 6, masks_per_point: 3, pred_iou_threshold: 0.5,
             stability_threshold: 0.8, nms_threshold: 0.7, max_masks: 64, batch: 4}

masks:
  sam_lite_objects_bi_x4: {prior: sam_lite, frames: lr/objects/bi_x4}

experiments:                      # the highest number of each network is the one that is shipped
  lite_video_1: {method: lite_video, profile: blind, corpus: edited, degradation: video_x4, prior: none, start: lite_blind}
  lite_fast_1: {method: lite_fast, profile: shipped, corpus: edited, degradation: video_x2, prior: none, start: scratch}
  lite_backbone: {method: lite_video, profile: clean, corpus: sharp, degradation: bi_x4, prior: none, start: lite_clean}
  dcgu_lite_1: {method: dcgu_lite, profile: backbone, corpus: sharp, degradation: in_step, prior: none, start: lite_backbone}
  dcgu_lite_2: {method: dcgu_lite, profile: shipped, corpus: sharp, degradation: in_step, prior: none, start: dcgu_lite_1}
  dcgu_lite_square: {method: dcgu_lite, profile: square, corpus: sharp, degradation: in_step, prior: none, start: dcgu_lite_1}
  dap_lite_1: {method: dap_lite, profile: shipped, corpus: sharp, degradation: bi_x4, prior: none, start: lite_backbone}
  dap_lite_no_offsets: {method: dap_lite, profile: no_offsets, corpus: sharp, degradation: bi_x4, prior: none, start: lite_backbone}
  ada_lite_1: {method: ada_lite, profile: supervised, corpus: sharp, degradation: in_step, prior: none, start: lite_backbone}
  ada_lite_2: {method: ada_lite, profile: shipped, corpus: sharp, degradation: in_step, prior: none, start: ada_lite_1}
  seem_lite_1: {method: seem_lite, profile: shipped, corpus: objects, degradation: bi_x4, prior: sam_lite, start: lite_backbone}
  seem_lite_zeroed: {method: seem_lite, profile: zeroed, corpus: objects, degradation: bi_x4, prior: sam_lite, start: lite_backbone}
  rdg_lite_1: {method: rdg_lite, profile: shipped, corpus: sets, degradation: rendered, prior: rendered, start: dap_lite_1}
  rdg_lite_short: {method: rdg_lite, profile: short, corpus: sets, degradation: rendered, prior: rendered, start: dap_lite_1}
  rdg_lite_zeroed: {method: rdg_lite, profile: zeroed, corpus: sets, degradation: rendered, prior: rendered, start: dap_lite_1}
  sdatc_lite_1: {method: sdatc_lite, profile: shipped, corpus: sharp, degradation: crf25_x4, prior: none, start: lite_video_1}
  sdatc_lite_no_dcm: {method: sdatc_lite, profile: no_dcm, corpus: sharp, degradation: crf25_x4, prior: none, start: lite_video_1}
  star_lite_1: {method: lite_video, profile: realworld, corpus: sharp, degradation: realworld_x4, prior: none, start: lite_video_1}
  star_lite_2: {method: star_lite, profile: shipped, corpus: sharp, degradation: realworld_x4, prior: none, start: star_lite_1}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  lite_clean: {method: lite, profile: shipped, prior: none, weights: lite_clean}
  lite_blind: {method: lite, profile: shipped, prior: none, weights: lite_blind}

tests:
  corpora:
    objects: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr, ssim]}
    unseen_sets: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr, ssim]}
  degradations: [bi_x4, crf25_x4, rendered]

cells: named

suites:
  controls:
    title: The systems on Lite, beside their controls
    methods: [bicubic, lite_backbone, dcgu_lite_2, dcgu_lite_square, dap_lite_1, dap_lite_no_offsets, seem_lite_1, seem_lite_zeroed, sdatc_lite_1,
              sdatc_lite_no_dcm]
    corpora: [objects]
    degradations: [bi_x4, crf25_x4]
    metrics: [psnr, ssim]
  control_of_buffers:
    title: RDG with and without its buffers
    methods: [bicubic, rdg_lite_1, rdg_lite_short, rdg_lite_zeroed]
    corpora: [unseen_sets]
    degradations: [rendered]
    metrics: [psnr, ssim]
