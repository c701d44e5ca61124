# SDATC's claims, on a small denoiser and autoencoder without Stable Diffusion's weights; for two cores
#
# The network is `sdatc_mini`, here without controllable feature warping (CFW).
#
# SDATC is trained in two stages: first the denoiser, and then the modules of the decoder.
#
# - The compression-aware prompts are tested in the first stage, which barely beats bicubic. The CRF varies from clip to clip
#   (`crf_mixed_x4`), so that the prompts have different strengths of compression to distinguish.
# - The temporal attention module (STAM) is tested in the second stage, where both trainings start from the same denoiser. With or without
#   STAM, this stage has a higher warping error than bicubic.

corpora:
  collage_few: {kind: collage, source: data/code/parallax.json, seed: 11, height: 192, width: 192, frames: 6, soft: 0.1, restless: 0.15,
                clips: {train: 400, validation: 16}}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [crf_mixed_x4]

priors:
  motion: {backend: dis, preset: medium, enlarge: 4}

flows:
  motion_collage_few_crf_mixed_x4: {prior: motion, frames: lr/collage_few/crf_mixed_x4}
  motion_vid4_crf_mixed_x4: {prior: motion, frames: lr/vid4/crf_mixed_x4}

starts:
  sdatc_autoencoder: {network: autoencoder, options: {channels: [8, 16, 32], layers: 1, latents: 8, groups: 4, attention: false, base: bicubic},
                      corpus: collage_few, training: {iterations: 1500, batch: 4, crop: 64, clip_length: 1, rate: 3.0e-3, final_rate: 1.0e-5, warmup: 50,
                      optimiser: {kind: muon, betas: [0.95, 0.99], decay: 0.05}, precision: float32, ema: null, clip_gradients: 1.0,
                      validate_every: 500, seed: 0}}

experiments:
  sdatc_prompted_1: {method: sdatc_mini, profile: claims_denoiser, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_autoencoder, seed: 1}
  sdatc_prompted_2: {method: sdatc_mini, profile: claims_denoiser, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_autoencoder, seed: 2}
  sdatc_prompted_3: {method: sdatc_mini, profile: claims_denoiser, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_autoencoder, seed: 3}
  sdatc_unprompted_1: {method: sdatc_mini, profile: claims_without_prompts, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_autoencoder, seed: 1}
  sdatc_unprompted_2: {method: sdatc_mini, profile: claims_without_prompts, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_autoencoder, seed: 2}
  sdatc_unprompted_3: {method: sdatc_mini, profile: claims_without_prompts, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_autoencoder, seed: 3}
  sdatc_full_1: {method: sdatc_mini, profile: claims, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_prompted_1, seed: 1}
  sdatc_full_2: {method: sdatc_mini, profile: claims, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_prompted_2, seed: 2}
  sdatc_full_3: {method: sdatc_mini, profile: claims, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_prompted_3, seed: 3}
  sdatc_no_stam_1: {method: sdatc_mini, profile: claims_without_stam, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_prompted_1, seed: 1}
  sdatc_no_stam_2: {method: sdatc_mini, profile: claims_without_stam, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_prompted_2, seed: 2}
  sdatc_no_stam_3: {method: sdatc_mini, profile: claims_without_stam, corpus: collage_few, degradation: crf_mixed_x4, prior: motion, start: sdatc_prompted_3, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim, warping_error_dis]}
  degradations: [crf_mixed_x4]

cells: named

suites:
  claims_sdatc:
    title: A small SDATC with and without its prompts and STAM, first seeds
    methods: [bicubic, sdatc_unprompted_1, sdatc_prompted_1, sdatc_no_stam_1, sdatc_full_1]
    corpora: [vid4]
    degradations: [crf_mixed_x4]
    metrics: [psnr, ssim, warping_error_dis]

claims:                           # each is judged on the clips of all tested corpora
  sdatc_mixed_prompts: {title: SDATC's prompts help under mixed CRF, with: [sdatc_prompted_1, sdatc_prompted_2, sdatc_prompted_3],
                        without: [sdatc_unprompted_1, sdatc_unprompted_2, sdatc_unprompted_3], degradation: crf_mixed_x4, metric: psnr, margin: 0.05,
                        published: {with: 26.58, without: 26.26, source: Table V},
                        note: The network lacks SDATC's pretrained Stable Diffusion. The published effect is at CRF 25 without DCM; ours is with DCM}
  sdatc_stam_flicker: {title: SDATC's STAM lowers the warping error, with: [sdatc_full_1, sdatc_full_2, sdatc_full_3],
                       without: [sdatc_no_stam_1, sdatc_no_stam_2, sdatc_no_stam_3], degradation: crf_mixed_x4, metric: warping_error_dis,
                       note: The network lacks SDATC's pretrained Stable Diffusion}
