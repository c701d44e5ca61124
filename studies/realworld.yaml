# Real-world degradation of second order, without and with adversarial losses

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

degradations: [realworld_x4, bi_x4]

experiments:
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  realbasicvsr_plain: {method: realbasicvsr, profile: small_without_gan, corpus: parallax, degradation: in_step, prior: none, start: scratch}
  realbasicvsr_gan: {method: realbasicvsr, profile: small, corpus: parallax, degradation: in_step, prior: none, start: realbasicvsr_plain}
  realesrgan_plain: {method: realesrgan, profile: small_without_gan, corpus: parallax, degradation: in_step, prior: none, start: scratch}
  realesrgan_gan: {method: realesrgan, profile: small, corpus: parallax, degradation: in_step, prior: none, start: realesrgan_plain}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [realworld_x4]

cells: named

suites:
  realworld:
    title: Real-world degradation of second order, without and with adversarial losses
    methods: [bicubic, basicvsr_bi, realbasicvsr_plain, realbasicvsr_gan, realesrgan_plain, realesrgan_gan]
    corpora: [parallax]
    degradations: [realworld_x4]
    metrics: [psnr, ssim]
