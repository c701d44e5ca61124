# Twice the frames and four times the size, blind or not, beside cascades of interpolation and enlargement

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

degradations: [bi_x4_t2, aniso_x4_t2, bi_x4]

priors:
  motion: {backend: dis, preset: medium, enlarge: 4}

flows:
  motion_parallax_bi_x4: {prior: motion, frames: lr/parallax/bi_x4}
  motion_parallax_bi_x4_t2: {prior: motion, frames: lr/parallax/bi_x4_t2}
  motion_parallax_aniso_x4_t2: {prior: motion, frames: lr/parallax/aniso_x4_t2}

experiments:
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  ada_ssr_bi: {method: ada_ssr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  ada_vsr_first: {method: ada_vsr, profile: small_tsr, corpus: parallax, degradation: in_step, prior: none, start: ada_ssr_bi}
  ada_vsr_first_internal: {method: ada_vsr, profile: small_internal, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_first}
  ada_vsr_supervised: {method: ada_vsr, profile: small_supervised, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_first}
  ada_vsr_meta: {method: ada_vsr, profile: small_meta, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_first}
  ada_vsr_meta_internal: {method: ada_vsr, profile: small_internal, corpus: parallax, degradation: in_step, prior: none, start: ada_vsr_meta}
  zooming_slowmo_aniso: {method: zooming_slowmo, profile: small, corpus: parallax, degradation: aniso_x4_t2, prior: none, start: scratch}
  temporal_profile_aniso: {method: temporal_profile, profile: small, corpus: parallax, degradation: aniso_x4_t2, prior: none, start: scratch}
  cascade_basicvsr: {method: cascade, profile: small_basicvsr, corpus: parallax, degradation: aniso_x4_t2, prior: motion, start: basicvsr_bi}

baselines:
  cascade_linear: {method: cascade, profile: linear, prior: none}
  cascade_flow: {method: cascade, profile: published, prior: motion}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4_t2, aniso_x4_t2]

cells: named

suites:
  space_time:
    title: Twice the frames and four times the size, blind or not, beside cascades of interpolation and enlargement
    methods: [cascade_linear, cascade_flow, cascade_basicvsr, zooming_slowmo_aniso, temporal_profile_aniso, ada_vsr_first, ada_vsr_first_internal,
              ada_vsr_supervised, ada_vsr_meta, ada_vsr_meta_internal]
    corpora: [parallax]
    degradations: [bi_x4_t2, aniso_x4_t2]
    metrics: [psnr, ssim]
