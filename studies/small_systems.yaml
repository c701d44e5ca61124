# All seven systems, trained from scratch at small size, with SAM's masks and RAFT's flow

corpora:
  parallax:
    kind: parallax
    source: data/code/parallax.json
    seed: 0
    height: 216
    width: 384
    frames: 20
    clips: {train: 12, validation: 2, test: 4}
    rendered: {scale: 4}

degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4, bi_x4_t2, aniso_x4_t2]

priors:
  sam_tiny: {backend: sam2, weights: sam2.1_hiera_tiny, side: 512, points_per_side: 6, masks_per_point: 3, pred_iou_threshold: 0.7,
             stability_threshold: 0.9, nms_threshold: 0.7, max_masks: 64, batch: 4}
  raft: {backend: raft, weights: raft_small, updates: 12, enlarge: 4, batch: 4}
  segments: {backend: felzenszwalb, scale: 60, sigma: 0.6, min_size: 24, max_masks: 64}
  motion: {backend: dis, preset: medium, enlarge: 4}

masks:
  sam_parallax_bi_x4: {prior: sam_tiny, frames: lr/parallax/bi_x4}
  segments_parallax_bi_x4: {prior: segments, frames: lr/parallax/bi_x4}

flows:
  raft_parallax_crf25_x4: {prior: raft, frames: lr/parallax/crf25_x4}
  motion_parallax_bi_x4_t2: {prior: motion, frames: lr/parallax/bi_x4_t2}
  motion_parallax_aniso_x4_t2: {prior: motion, frames: lr/parallax/aniso_x4_t2}

starts:
  latents_parallax:
    network: autoencoder
    options: {channels: [16, 32, 64], layers: 1, latents: 8, groups: 8, attention: false, base: bicubic}
    corpus: parallax
    training: {iterations: 400, batch: 4, crop: 64, clip_length: 1, rate: 1.0e-3, final_rate: 1.0e-5, optimiser: {kind: adamw, betas: [0.9, 0.99], decay: 0.01},
               precision: float32, ema: 0.99, clip_gradients: 1.0, validate_every: 100, seed: 0}

experiments:
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_plusplus_bi: {method: basicvsr_plusplus, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  seem_basicvsr_sam: {method: seem_basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: sam_tiny, start: basicvsr_bi}
  seem_basicvsr_bi: {method: seem_basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: segments, start: basicvsr_bi}
  basicvsr_tuned_bi: {method: basicvsr, profile: small_tuned, corpus: parallax, degradation: bi_x4, prior: none, start: basicvsr_bi}
  basicvsr_dcgu: {method: basicvsr_dcgu, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  dap_bi: {method: dap_64, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  rdg_s_rendered: {method: rdg_s, profile: small, corpus: parallax, degradation: rendered, prior: rendered, start: scratch}
  sdatc_mini_raft: {method: sdatc_mini, profile: small_denoiser, corpus: parallax, degradation: crf25_x4, prior: raft, start: latents_parallax}
  star_mini_crf25: {method: star_mini, profile: small, corpus: parallax, degradation: crf25_x4, prior: none, start: latents_parallax}
  ada_ssr_bi: {method: ada_ssr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  ada_vsr_first: {method: ada_vsr, profile: small_tsr, corpus: parallax, degradation: in_step, prior: none, start: ada_ssr_bi}
  ada_vsr_meta: {method: ada_vsr, profile: small_meta, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_first}
  cascade_basicvsr: {method: cascade, profile: small_basicvsr, corpus: parallax, degradation: aniso_x4_t2, prior: motion, start: basicvsr_bi}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  lite_clean: {method: lite, profile: shipped, prior: none, weights: lite_clean}
  cascade_flow: {method: cascade, profile: published, prior: motion}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4, bi_x4_t2, aniso_x4_t2, rendered]

cells: named

suites:
  downscaled:
    title: Bicubic downscaling, restored with and without masks, later frames and a head for any scale
    methods: [bicubic, lite_clean, basicvsr_bi, basicvsr_plusplus_bi, basicvsr_tuned_bi, seem_basicvsr_bi, seem_basicvsr_sam, dap_bi, basicvsr_dcgu]
    corpora: [parallax]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  blurred:
    title: Blur and decimation, restored by networks that were trained on bicubic downscaling
    methods: [bicubic, basicvsr_bi, basicvsr_plusplus_bi]
    corpora: [parallax]
    degradations: [bd_x4]
    metrics: [psnr, ssim]
  degraded:
    title: H.264 and real-world degradation, restored with and without latent diffusion
    methods: [bicubic, basicvsr_bi, sdatc_mini_raft, star_mini_crf25]
    corpora: [parallax]
    degradations: [crf25_x4, realworld_x4]
    metrics: [psnr, ssim]
  frame_rate:
    title: Twice the frames and four times the size, under known and unknown blur
    methods: [cascade_flow, cascade_basicvsr, ada_vsr_first, ada_vsr_meta]
    corpora: [parallax]
    degradations: [bi_x4_t2, aniso_x4_t2]
    metrics: [psnr, ssim]
  buffers:
    title: Rendered at low resolution, guided by the renderer's buffers
    methods: [bicubic, rdg_s_rendered]
    corpora: [parallax]
    degradations: [rendered]
    metrics: [psnr, ssim]
