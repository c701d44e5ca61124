# Compressed by H.264, restored with and without latent diffusion

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

degradations: [crf15_x4, crf25_x4, crf35_x4, bi_x4]

priors:
  compressed_motion: {backend: dis, preset: medium, enlarge: 4}

flows:
  motion_parallax_crf15_x4: {prior: compressed_motion, frames: lr/parallax/crf15_x4}
  motion_parallax_crf25_x4: {prior: compressed_motion, frames: lr/parallax/crf25_x4}
  motion_parallax_crf35_x4: {prior: compressed_motion, frames: lr/parallax/crf35_x4}

starts:
  latents_parallax: {network: autoencoder, options: {channels: [16, 32, 64], layers: 1, latents: 8, groups: 8, attention: false, base: bicubic},
                     corpus: parallax, training: {iterations: 400, batch: 4, crop: 64, clip_length: 1, rate: 0.001, final_rate: 1.0e-05,
                     optimiser: {kind: adamw, betas: [0.9, 0.99], decay: 0.01}, precision: float32, ema: 0.99, clip_gradients: 1.0,
                     validate_every: 100, seed: 0}}

experiments:
  basicvsr_bi: {method: basicvsr, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  basicvsr_crf25: {method: basicvsr, profile: small_tuned, corpus: parallax, degradation: crf25_x4, prior: none, start: basicvsr_bi}
  basicvsr_plusplus_bi: {method: basicvsr_plusplus, profile: small, corpus: parallax, degradation: bi_x4, prior: none, start: scratch}
  realbasicvsr_plain: {method: realbasicvsr, profile: small_without_gan, corpus: parallax, degradation: in_step, prior: none, start: scratch}
  realbasicvsr_gan: {method: realbasicvsr, profile: small, corpus: parallax, degradation: in_step, prior: none, start: realbasicvsr_plain}
  sdatc_mini_denoiser: {method: sdatc_mini, profile: small_denoiser, corpus: parallax, degradation: crf25_x4, prior: compressed_motion, start: latents_parallax}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [crf15_x4, crf25_x4, crf35_x4]

cells: named

suites:
  compressed:
    title: Compressed by H.264, restored with and without latent diffusion
    methods: [bicubic, basicvsr_bi, basicvsr_crf25, basicvsr_plusplus_bi, realbasicvsr_gan, sdatc_mini_denoiser]
    corpora: [parallax]
    degradations: [crf15_x4, crf25_x4, crf35_x4]
    metrics: [psnr, ssim]
