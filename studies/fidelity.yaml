# Fidelity under bicubic reduction, and under blur and decimation

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

degradations: [bi_x4, bd_x4]

starts:
  spynet_parallax: {network: spynet, corpus: parallax, training: {iterations: 400, batch: 4, crop: 54, clip_length: 2, rate: 0.0002,
                    final_rate: 1.0e-06, optimiser: {kind: adam, betas: [0.9, 0.99], decay: 0}, precision: float32, ema: null, clip_gradients: 1.0,
                    validate_every: 100, seed: 0}}

experiments:
  edvr_m_bi: {method: edvr_m, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  edvr_l_bi: {method: edvr_l, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_spynet_bi: {method: basicvsr, profile: small_spynet, corpus: parallax, degradation: bi_x4, prior: none, start: spynet_parallax}
  iconvsr_bi: {method: iconvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: edvr_m_bi}
  basicvsr_plusplus_bi: {method: basicvsr_plusplus, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4, bd_x4]

cells: named

suites:
  fidelity:
    title: Fidelity under bicubic reduction, and under blur and decimation
    methods: [bicubic, edvr_m_bi, edvr_l_bi, basicvsr_bi, basicvsr_spynet_bi, iconvsr_bi, basicvsr_plusplus_bi]
    corpora: [parallax]
    degradations: [bi_x4, bd_x4]
    metrics: [psnr, ssim]
