# Trained on one degradation, tested on others

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4]

experiments:
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_crf25: {method: basicvsr, profile: small_tuned, corpus: parallax, degradation: crf25_x4, prior: none, start: basicvsr_bi}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4]

cells: named

suites:
  robustness:
    title: Trained on one degradation, tested on others
    methods: [bicubic, basicvsr_bi, basicvsr_crf25]
    corpora: [parallax]
    degradations: [bi_x4, bd_x4, crf25_x4, realworld_x4]
    metrics: [psnr, ssim]
