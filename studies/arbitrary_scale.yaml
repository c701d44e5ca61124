# One network for all scales, trained on 1 to 4

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

degradations: [bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x4, bi_x8, bi_x12]

experiments:
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_plusplus_bi: {method: basicvsr_plusplus, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_metasr: {method: basicvsr_metasr, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_liif: {method: basicvsr_liif, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_lte: {method: basicvsr_lte, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_dcgu: {method: basicvsr_dcgu, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_bi}
  basicvsr_plusplus_metasr: {method: basicvsr_plusplus_metasr, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}
  basicvsr_plusplus_liif: {method: basicvsr_plusplus_liif, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}
  basicvsr_plusplus_lte: {method: basicvsr_plusplus_lte, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}
  basicvsr_plusplus_dcgu: {method: basicvsr_plusplus_dcgu, profile: small, corpus: parallax, degradation: in_step, prior: none, start: basicvsr_plusplus_bi}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x4, bi_x8, bi_x12]

cells: named

suites:
  arbitrary_scale:
    title: One network for all scales, trained on 1 to 4
    methods: [bicubic, basicvsr_bi, basicvsr_metasr, basicvsr_liif, basicvsr_lte, basicvsr_dcgu, basicvsr_plusplus_bi, basicvsr_plusplus_metasr,
              basicvsr_plusplus_liif, basicvsr_plusplus_lte, basicvsr_plusplus_dcgu]
    corpora: [parallax]
    degradations: [bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x4, bi_x8, bi_x12]
    metrics: [psnr, ssim]
