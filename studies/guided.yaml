# Guided by masks, beside the same networks without them and trained on as long

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

degradations: [bi_x4]

priors:
  segments: {backend: felzenszwalb, scale: 60, sigma: 0.6, min_size: 24, max_masks: 64}

masks:
  segments_parallax_bi_x4: {prior: segments, frames: lr/parallax/bi_x4}

experiments:
  edvr_m_bi: {method: edvr_m, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  edvr_m_tuned_bi: {method: edvr_m, profile: small_tuned, corpus: parallax, degradation: bi_x4, prior: none, start: edvr_m_bi}
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_tuned_bi: {method: basicvsr, profile: small_tuned, corpus: parallax, degradation: bi_x4, prior: none, start: basicvsr_bi}
  seem_edvr_bi: {method: seem_edvr, profile: small, corpus: parallax, degradation: bi_x4, prior: segments, start: edvr_m_bi}
  seem_edvr_only_bi: {method: seem_edvr, profile: small_seem_only, corpus: parallax, degradation: bi_x4, prior: segments, start: edvr_m_bi}
  seem_basicvsr_bi: {method: seem_basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: segments, start: basicvsr_bi}
  seem_basicvsr_only_bi: {method: seem_basicvsr, profile: small_seem_only, corpus: parallax, degradation: bi_x4, prior: segments, start: basicvsr_bi}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4]

cells: named

suites:
  guided:
    title: Guided by masks, beside the same networks without them and trained on as long
    methods: [bicubic, basicvsr_bi, basicvsr_tuned_bi, seem_basicvsr_bi, seem_basicvsr_only_bi, edvr_m_bi, edvr_m_tuned_bi, seem_edvr_bi, seem_edvr_only_bi]
    corpora: [parallax]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
