# All seven systems with their shipped weights, SAM's masks, RAFT's flow and three short trainings
#
# The installed `vsr` reads this file outside a workspace, so `vsr restore --prior` can name its priors there.
version: 3

corpora:                          # HR clips
  parallax:                       # the embedded corpus with exact flow; its source is the fingerprint of the code that renders it
    kind: parallax
    source: data/code/parallax.json
    seed: 0
    height: 216
    width: 384
    frames: 20
    clips: {train: 12, validation: 2, test: 4}
    rendered: {scale: 4}          # LR frames as from a real-time renderer, with their G-buffers; null for none

degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4, bi_x4_t2, aniso_x4_t2] # applied where a training or test reads them

priors:                           # models that compute masks or flow; a preset such as `sam2_tiny` can stand for the values
  # Set for a CPU and frames of 96x54 pixels; the study `seem` has the published size, grid and thresholds.
  sam_tiny: {backend: sam2, weights: sam2.1_hiera_tiny, side: 512, points_per_side: 6, masks_per_point: 3, pred_iou_threshold: 0.7,
             stability_threshold: 0.9, nms_threshold: 0.7, max_masks: 64, batch: 4}
  raft: {backend: raft, weights: raft_small, updates: 12, enlarge: 4, batch: 4}
  raft_small: raft_small          # for the cascade, as the study `papers` gives the name `raft` to a substitute
  # Their classical substitutes need no download.
  segments: {backend: felzenszwalb, scale: 60, sigma: 0.6, min_size: 24, max_masks: 64}
  motion: {backend: dis, preset: medium, enlarge: 4}

masks:                            # optional: further frames to compute a prior for, or names for the stages that methods need
  sam_parallax_bi_x4: {prior: sam_tiny, frames: lr/parallax/bi_x4}
  segments_parallax_bi_x4: {prior: segments, frames: lr/parallax/bi_x4}

flows:
  raft_parallax_bi_x4_t2: {prior: raft_small, frames: lr/parallax/bi_x4_t2}
  motion_parallax_bi_x4_t2: {prior: motion, frames: lr/parallax/bi_x4_t2}
  motion_parallax_aniso_x4_t2: {prior: motion, frames: lr/parallax/aniso_x4_t2}

# An experiment names the network that it starts from: an entry of starts, joins, baselines or experiments, or `scratch`.
# All of them are written to data/trained/<name>, so their names must be unique.

starts: {}                        # networks to start from: flow networks, trained on exact flow or published, and autoencoders for latent diffusion

joins: {}                         # pairs of networks to start from together, each {first: NAME, second: NAME}

experiments:                      # methods trained on a corpus: on its LR clips under a degradation, or on HR clips degraded `in_step`
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_muon: {method: basicvsr, profile: small_muon, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  lite_tuned_bd: {method: lite, profile: small_tuned, corpus: parallax, degradation: bd_x4, prior: none, start: lite_clean}
  # Profiles without a training: Ada-VSR adapts to each clip, and a cascade interpolates along RAFT's flow before Lite.
  ada_lite: {method: ada_lite, profile: adapting, corpus: parallax, degradation: in_step, prior: none, start: ada_lite_fixed}
  ada_vsr_collage: {method: ada_vsr, profile: claims_internal, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_fixed}
  cascade_raft: {method: cascade, profile: lite, corpus: parallax, degradation: bi_x4_t2, prior: raft_small, start: lite_clean}

baselines:                        # methods that are not trained here
  bicubic: {method: bicubic, profile: published, prior: none}
  lite_clean: {method: lite, profile: shipped, prior: none, weights: lite_clean}
  lite_video: {method: lite_video, profile: shipped, prior: none, weights: lite_video}
  lite_video_v2: {method: lite_video_v2, profile: shipped, prior: none, weights: lite_video_v2}
  dcgu_collage: {method: basicvsr_plusplus_dcgu, profile: claims_v2, prior: none, weights: basicvsr_plusplus_dcgu_collage_v2}
  dap_collage: {method: dap_64, profile: claims, prior: none, weights: dap_64_collage}
  ada_lite_fixed: {method: ada_lite, profile: fixed, prior: none, weights: ada_lite}
  ada_vsr_fixed: {method: ada_vsr, profile: claims_meta, prior: none, weights: ada_vsr_collage}
  seem_lite_sam: {method: seem_lite, profile: shipped, prior: sam_tiny, weights: seem_lite}
  rdg_lite: {method: rdg_lite, profile: shipped, prior: rendered, weights: rdg_lite}
  sdatc_lite: {method: sdatc_lite, profile: shipped, prior: none, weights: sdatc_lite}
  star_lite: {method: star_lite, profile: shipped, prior: none, weights: star_lite}
  seem_lite_segments: {method: seem_lite, profile: shipped, prior: segments, weights: seem_lite}
  cascade_flow: {method: cascade, profile: published, prior: motion}

tests:                            # the pairs to test on; a method that no suite or claim names is tested on all of them
  corpora:
    # PSNR and SSIM are fast; docs/metrics.md lists the others, such as vmaf, consistency and lpips_alex
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4, bi_x4_t2, aniso_x4_t2, rendered]

cells: named                      # test the other methods only where a suite or claim names them; or `all`

suites:                           # the tables of the report
  downscaled:
    title: Bicubic downscaling, restored with and without masks, later frames and a head for any scale
    methods: [bicubic, lite_clean, dcgu_collage, dap_collage, seem_lite_sam, seem_lite_segments, basicvsr_bi, basicvsr_muon]
    corpora: [parallax]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  blurred:
    title: Blur and decimation, restored before and after a short fine-tuning
    methods: [bicubic, lite_clean, lite_tuned_bd]
    corpora: [parallax]
    degradations: [bd_x4]
    metrics: [psnr, ssim]
  degraded:
    title: H.264 and real-world degradation, restored with and without latent diffusion
    methods: [bicubic, lite_video, lite_video_v2, sdatc_lite, star_lite]
    corpora: [parallax]
    degradations: [crf25_x4, realworld_x4]
    metrics: [psnr, ssim]
  frame_rate:
    title: Twice the frames and four times the size, under known and unknown blur
    methods: [cascade_flow, cascade_raft, ada_lite_fixed, ada_lite, ada_vsr_fixed, ada_vsr_collage]
    corpora: [parallax]
    degradations: [bi_x4_t2, aniso_x4_t2]
    metrics: [psnr, ssim]
  buffers:
    title: Rendered at low resolution, guided by the renderer's buffers
    methods: [bicubic, dap_collage, rdg_lite]
    corpora: [parallax]
    degradations: [rendered]
    metrics: [psnr, ssim]

claims: {}                        # experiments with and without a part, for the report to judge
