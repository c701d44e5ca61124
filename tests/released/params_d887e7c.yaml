# All settings that results depend on. After an edit, `dvc repro` runs only the stages that it affects.
# Environment variables say where the work runs (RAY_ADDRESS, VSR_WORKERS, VSR_WEIGHTS, MLFLOW_TRACKING_URI).

corpora:                          # HR clips
  parallax:                       # the embedded corpus with exact flow; its source is the code that renders it
    kind: parallax
    source: pipelines/clips/parallax
    seed: 0
    height: 216
    width: 384
    frames: 20
    clips: {train: 12, validation: 2, test: 4}
    rendered: {scale: 4}          # LR frames as from a real-time renderer, with their G-buffers; null for none
  # Your own footage needs one entry, here for a folder of video files:
  # holidays: {kind: videos, source: ../holidays, split: test}

degradations: [bi_x4, bd_x4, crf15_x4, crf25_x4, crf35_x4, realworld_x4, bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x8, bi_x12, bi_x4_t2, aniso_x4_t2] # applied to every corpus

priors:                           # models that compute masks or flow
  segments: {backend: felzenszwalb, scale: 60, sigma: 0.6, min_size: 24, max_masks: 64}
  # needs SAM's weights: {backend: sam, weights: sam_vit_b, points_per_side: 8, masks_per_point: 3, pred_iou_threshold: 0.88, stability_threshold: 0.95,
  #                      nms_threshold: 0.7, max_masks: 64, batch: 64}
  motion: {backend: dis, preset: medium, enlarge: 4}
  compressed_motion: {backend: dis, preset: medium, enlarge: 4}  # apart from `motion`, as a method depends on all frames of its prior
  # needs RAFT's weights: {backend: raft, weights: raft_small, updates: 12, enlarge: 4, batch: 8}

masks:                            # a prior and the frames to compute it for: hr/<corpus> or lr/<corpus>/<degradation>
  segments_parallax_bi_x4: {prior: segments, frames: lr/parallax/bi_x4}

flows:
  motion_parallax_bi_x4: {prior: motion, frames: lr/parallax/bi_x4}
  motion_parallax_bi_x4_t2: {prior: motion, frames: lr/parallax/bi_x4_t2}
  motion_parallax_aniso_x4_t2: {prior: motion, frames: lr/parallax/aniso_x4_t2}
  motion_parallax_crf15_x4: {prior: compressed_motion, frames: lr/parallax/crf15_x4}
  motion_parallax_crf25_x4: {prior: compressed_motion, frames: lr/parallax/crf25_x4}
  motion_parallax_crf35_x4: {prior: compressed_motion, frames: lr/parallax/crf35_x4}

# An experiment names the network that it starts from: an entry of starts, joins, baselines or experiments, or `scratch`.
# All of them are written to data/trained/<name>, so their names must be unique.

starts:                           # networks to start from: flow networks, trained on exact flow or published, and autoencoders for latent diffusion
  spynet_parallax:
    network: spynet
    corpus: parallax
    training: {iterations: 400, batch: 4, crop: 54, clip_length: 2, rate: 2.0e-4, final_rate: 1.0e-6, optimiser: {kind: adam, betas: [0.9, 0.99], decay: 0},
               precision: float32, ema: null, clip_gradients: 1.0, validate_every: 100, seed: 0}
  latents_parallax:
    network: autoencoder
    options: {channels: [16, 32, 64], layers: 1, latents: 8, groups: 8, attention: false, base: bicubic}
    corpus: parallax
    training: {iterations: 400, batch: 4, crop: 64, clip_length: 1, rate: 1.0e-3, final_rate: 1.0e-5, optimiser: {kind: adamw, betas: [0.9, 0.99], decay: 0.01},
               precision: float32, ema: 0.99, clip_gradients: 1.0, validate_every: 100, seed: 0}

joins: {}                         # pairs of networks to start from together, such as spynet_and_edvr: {first: spynet_parallax, second: edvr_m_bi}

experiments:                      # methods trained on a corpus: on its LR clips under a degradation, or on HR clips degraded `in_step`
  edvr_m_bi: {method: edvr_m, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  edvr_m_tuned_bi: {method: edvr_m, profile: small_tuned, corpus: parallax, degradation: bi_x4, prior: none, start: edvr_m_bi}
  edvr_l_bi: {method: edvr_l, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_spynet_bi: {method: basicvsr, profile: small_spynet, corpus: parallax, degradation: bi_x4, prior: none, start: spynet_parallax}
  basicvsr_tuned_bi: {method: basicvsr, profile: small_tuned, corpus: parallax, degradation: bi_x4, prior: none, start: basicvsr_bi}
  basicvsr_crf25: {method: basicvsr, profile: small_tuned, corpus: parallax, degradation: crf25_x4, prior: none, start: basicvsr_bi}
  iconvsr_bi: {method: iconvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: edvr_m_bi}
  basicvsr_plusplus_bi: {method: basicvsr_plusplus, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  seem_edvr_bi: {method: seem_edvr, profile: small, corpus: parallax, degradation: bi_x4, prior: segments, start: edvr_m_bi}
  seem_edvr_only_bi: {method: seem_edvr, profile: small_seem_only, corpus: parallax, degradation: bi_x4, prior: segments, start: edvr_m_bi}
  seem_basicvsr_bi: {method: seem_basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: segments, start: basicvsr_bi}
  seem_basicvsr_only_bi: {method: seem_basicvsr, profile: small_seem_only, corpus: parallax, degradation: bi_x4, prior: segments, start: basicvsr_bi}
  basicvsr_metasr: {method: basicvsr_metasr, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_liif: {method: basicvsr_liif, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_lte: {method: basicvsr_lte, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_dcgu: {method: basicvsr_dcgu, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_plusplus_metasr: {method: basicvsr_plusplus_metasr, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}
  basicvsr_plusplus_liif: {method: basicvsr_plusplus_liif, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}
  basicvsr_plusplus_lte: {method: basicvsr_plusplus_lte, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}
  basicvsr_plusplus_dcgu: {method: basicvsr_plusplus_dcgu, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}
  safmn_bi: {method: safmn, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  dap_bi: {method: dap_64, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_rendered: {method: basicvsr, profile: small, corpus: parallax, degradation: rendered, prior: none, start: scratch}
  safmn_rendered: {method: safmn, profile: small, corpus: parallax, degradation: rendered, prior: none, start: scratch}
  smfanet_rendered: {method: smfanet, profile: small, corpus: parallax, degradation: rendered, prior: none, start: scratch}
  rdg_rendered: {method: rdg, profile: small, corpus: parallax, degradation: rendered, prior: rendered, start: scratch}
  rdg_s_rendered: {method: rdg_s, profile: small, corpus: parallax, degradation: rendered, prior: rendered, start: scratch}
  realbasicvsr_plain: {method: realbasicvsr, profile: small_without_gan, corpus: parallax, degradation: in_step, prior: none, start: scratch}
  realbasicvsr_gan: {method: realbasicvsr, profile: small, corpus: parallax, degradation: in_step, prior: none, start: realbasicvsr_plain}
  realesrgan_plain: {method: realesrgan, profile: small_without_gan, corpus: parallax, degradation: in_step, prior: none, start: scratch}
  realesrgan_gan: {method: realesrgan, profile: small, corpus: parallax, degradation: in_step, prior: none, start: realesrgan_plain}
  ada_ssr_bi: {method: ada_ssr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  ada_vsr_first: {method: ada_vsr, profile: small_tsr, corpus: parallax, degradation: in_step, prior: none, start: ada_ssr_bi}
  ada_vsr_first_internal: {method: ada_vsr, profile: small_internal, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_first}
  ada_vsr_supervised: {method: ada_vsr, profile: small_supervised, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_first}
  ada_vsr_meta: {method: ada_vsr, profile: small_meta, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_first}
  ada_vsr_meta_internal: {method: ada_vsr, profile: small_internal, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_meta}
  zooming_slowmo_aniso: {method: zooming_slowmo, profile: small, corpus: parallax, degradation: aniso_x4_t2, prior: none, start: scratch}
  temporal_profile_aniso: {method: temporal_profile, profile: small, corpus: parallax, degradation: aniso_x4_t2, prior: none, start: scratch}
  sdatc_mini_denoiser: {method: sdatc_mini, profile: small_denoiser, corpus: parallax, degradation: crf25_x4, prior: compressed_motion, start: latents_parallax}
  cascade_basicvsr: {method: cascade, profile: small_basicvsr, corpus: parallax, degradation: aniso_x4_t2, prior: motion, start: basicvsr_bi}

baselines:                        # methods that are not trained here
  bicubic: {method: bicubic, profile: published, prior: none}
  cascade_linear: {method: cascade, profile: linear, prior: none}
  cascade_flow: {method: cascade, profile: published, prior: motion}

tests:                            # all experiments and baselines are tested on all of these pairs that they can restore
  corpora:
    # PSNR and SSIM are fast; docs/metrics.md lists the others, such as vmaf, consistency and lpips_alex
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4, bd_x4, crf15_x4, crf25_x4, crf35_x4, realworld_x4, bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x8, bi_x12, bi_x4_t2, aniso_x4_t2, rendered]

suites:                           # the tables of the report
  fidelity:
    title: Fidelity under bicubic reduction, and under blur and decimation
    methods: [bicubic, edvr_m_bi, edvr_l_bi, basicvsr_bi, basicvsr_spynet_bi, iconvsr_bi, basicvsr_plusplus_bi]
    corpora: [parallax]
    degradations: [bi_x4, bd_x4]
    metrics: [psnr, ssim]
  guided:
    title: Guided by masks, beside the same networks without them and trained on as long
    methods: [bicubic, basicvsr_bi, basicvsr_tuned_bi, seem_basicvsr_bi, seem_basicvsr_only_bi, edvr_m_bi, edvr_m_tuned_bi, seem_edvr_bi, seem_edvr_only_bi]
    corpora: [parallax]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  arbitrary_scale:
    title: One network for all scales, trained on 1 to 4
    methods: [bicubic, basicvsr_bi, basicvsr_metasr, basicvsr_liif, basicvsr_lte, basicvsr_dcgu, basicvsr_plusplus_bi, basicvsr_plusplus_metasr,
              basicvsr_plusplus_liif, basicvsr_plusplus_lte, basicvsr_plusplus_dcgu]
    corpora: [parallax]
    degradations: [bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x4, bi_x8, bi_x12]
    metrics: [psnr, ssim]
  robustness:
    title: Trained on one degradation, tested on others
    methods: [bicubic, basicvsr_bi, basicvsr_crf25]
    corpora: [parallax]
    degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4]
    metrics: [psnr, ssim]
  online:
    title: Frame after frame, without those that follow, beside a network that sees the whole clip
    methods: [bicubic, safmn_bi, dap_bi, basicvsr_bi]
    corpora: [parallax]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  rendering:
    title: Rendered at low resolution, guided by the renderer's buffers or not
    methods: [bicubic, safmn_rendered, smfanet_rendered, basicvsr_rendered, rdg_s_rendered, rdg_rendered]
    corpora: [parallax]
    degradations: [rendered]
    metrics: [psnr, ssim]
  realworld:
    title: Real-world degradation of second order, without and with adversarial losses
    methods: [bicubic, basicvsr_bi, realbasicvsr_plain, realbasicvsr_gan, realesrgan_plain, realesrgan_gan]
    corpora: [parallax]
    degradations: [realworld_x4]
    metrics: [psnr, ssim]
  compressed:
    title: Compressed by H.264, restored with and without latent diffusion
    methods: [bicubic, basicvsr_bi, basicvsr_crf25, basicvsr_plusplus_bi, realbasicvsr_gan, sdatc_mini_denoiser]
    corpora: [parallax]
    degradations: [crf15_x4, crf25_x4, crf35_x4]
    metrics: [psnr, ssim]
  space_time:
    title: Twice the frames and four times the size, blind or not, beside cascades of interpolation and enlargement
    methods: [cascade_linear, cascade_flow, cascade_basicvsr, zooming_slowmo_aniso, temporal_profile_aniso, ada_vsr_first, ada_vsr_first_internal,
              ada_vsr_supervised, ada_vsr_meta, ada_vsr_meta_internal]
    corpora: [parallax]
    degradations: [bi_x4_t2, aniso_x4_t2]
    metrics: [psnr, ssim]
