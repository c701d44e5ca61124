# Methods by name. Each profile has the network's options and its training recipe (pipelines/params/training.py, docs/methods.md).
# `<<` copies another recipe. Entries under `experiments` and `baselines` in params.yaml choose a profile.
#
# The profiles `published` differ from BasicSR's option files (commit 8d56e3a) in these details:
# - BasicVSR, IconVSR, BasicVSR++: no moving average. In BasicSR: a moving average of 0.999 is saved, but not tested.
# - These and EDVR: `frozen: 5000` or `50000` freezes for that many steps. In BasicSR: one step fewer.
# - EDVR: the first step after a restart has the period's full learning rate. In BasicSR: that step has the final rate.
# - EDVR: the loss is the sum over all 32 samples. In BasicSR: the mean of eight GPUs' sums, which is an eighth of it. Adam cancels the
#   factor, except against its `eps`.
# - EDVR: the seed is 0. In BasicSR: 10.
# - EDVR-M: the second stage starts from the first stage's moving average. In BasicSR: from its last weights.
# - EDVR-L: a moving average of 0.999, from which the second stage starts. In BasicSR: none. Its files have `ema_decay` under `network_g`,
#   where it makes BasicSR fail.
# - Real-ESRGAN: eight orientations. In BasicSR: horizontal flips.
# - Real-ESRGAN: each crop is degraded by itself. In BasicSR: 400×400 pixels are degraded and then cropped, and batches are mixed in a pool
#   of 180 pairs.
# - Real-ESRGAN: the discriminator sees the restored frames first, and uses PyTorch's `parametrizations.spectral_norm`. In BasicSR: it sees
#   the real frames first, and uses `torch.nn.utils.spectral_norm`.

bicubic:
  published:
    options: {scale: 4}

edvr_m:                         # CVPRW 2019. `published` starts from `without_tsa`, and trains only its fusion for the first 50k iterations
  without_tsa:
    as_published: true
    options: {tsa: false}
    training: &edvr_without_tsa
      initial: default
      iterations: 600000
      batch: 32
      crop: 64
      clip_length: 5
      rate: 4.0e-4
      final_rate: 1.0e-7
      periods: [&full {iterations: 150000, weight: 1}, *full, *full, *full]
      optimiser: &adam {kind: adam, betas: [0.9, 0.99], decay: 0}
      losses: [{kind: charbonnier, weight: 1, reduction: sum}]
      precision: torch_default
      mirror: false
      recompute: false
      clip_gradients: null
      validate_every: 5000
      seed: 0
      ema: 0.999
  published:
    as_published: true
    training: &edvr
      <<: *edvr_without_tsa
      periods: [{iterations: 50000, weight: 1}, {iterations: 100000, weight: 1}, *full, *full, *full]
      groups: [{prefix: fusion., rate: 1, frozen: 0}, {prefix: "", rate: 1, frozen: 50000}]
  vimeo_without_tsa:            # 7 frames
    as_published: true
    options: &seven_without_tsa {tsa: false, frames: 7}
    training: &edvr_vimeo_without_tsa {<<: *edvr_without_tsa, clip_length: 7}
  vimeo:                        # IconVSR's `vimeo` starts from its feature extractor
    as_published: true
    options: &seven {frames: 7}
    training: {<<: *edvr, clip_length: 7}
  tuned:                        # control for SEEM: trained for as many further steps without masks. The paper has it only on Vimeo-90K
    training: &edvr_tuned
      <<: *edvr_without_tsa
      iterations: 100000
      batch: 4
      rate: 2.0e-5
      periods: null
      losses: &charbonnier [{kind: charbonnier, weight: 1, reduction: mean}]
      ema: null
  small:                        # trains in minutes on one core; adds its residual to bicubic instead of bilinear upsampling
    options: &small_edvr {channels: 16, extraction_blocks: 1, reconstruction_blocks: 3, groups: 2, upsample_channels: 8, base: bicubic}
    training: &small_edvr_training
      initial: near_base
      iterations: 2000
      batch: 1
      crop: 32
      clip_length: 5
      rate: 5.0e-4
      final_rate: 1.0e-6
      optimiser: *adam
      losses: *charbonnier
      precision: float32
      mirror: false
      recompute: false
      clip_gradients: 1.0
      validate_every: 250
      seed: 0
      ema: 0.99
  small_tuned:
    options: *small_edvr
    training: &small_edvr_tuned {<<: *small_edvr_training, iterations: 500}
  # The profiles `compared_v2` are the small size of a comparison, whose budget replaces their steps and samples. The study
  # `initial_checkpoints` chose their learning rates, and trains their shipped weights. Those without `_v2` are of `generation: 1`.
  compared:
    options: {channels: 16, extraction_blocks: 1, reconstruction_blocks: 2, groups: 1, upsample_channels: 8, base: bicubic}
    training: &compared
      initial: near_base
      iterations: 3000
      batch: 1
      crop: 24
      clip_length: 5
      rate: 2.0e-3
      final_rate: 1.0e-5
      warmup: 20
      optimiser: {kind: muon, betas: [0.95, 0.99], decay: 0.05}
      losses: *charbonnier
      precision: float32
      mirror: false
      recompute: false
      clip_gradients: 1.0
      validate_every: 500
      seed: 0
      ema: null
  compared_v2:
    options: {channels: 24, extraction_blocks: 1, reconstruction_blocks: 2, groups: 1, upsample_channels: 8, base: bicubic}
    training:                   # at the full learning rate, Muon lets the offsets drift out of the frame
      <<: *compared
      rate: 1.5e-3
      groups: [{prefix: conv_last., rate: 0.5, frozen: 0}, {prefix: "*.conv_offset.", rate: 0.1, frozen: 0}]

edvr_l:                         # twice as wide and four times as deep
  without_tsa:
    as_published: true
    options: {tsa: false}
    training: &edvr_l_without_tsa {<<: *edvr_without_tsa, periods: [*full, &half {iterations: 150000, weight: 0.5}, *half, *half]}
  published:
    as_published: true
    training: &edvr_l
      <<: *edvr
      periods: [{iterations: 50000, weight: 1}, {iterations: 100000, weight: 0.5}, *half, *half, *half]
  vimeo_without_tsa:
    as_published: true
    options: *seven_without_tsa
    training: {<<: *edvr_l_without_tsa, clip_length: 7}
  vimeo:
    as_published: true
    options: *seven
    training: {<<: *edvr_l, clip_length: 7}
  vimeo_tuned:                  # SEEM, Table 5
    options: *seven
    training: {<<: *edvr_tuned, clip_length: 7}
  small:
    options: {channels: 16, extraction_blocks: 1, reconstruction_blocks: 5, groups: 2, upsample_channels: 8, base: bicubic}
    training: *small_edvr_training

basicvsr:                       # CVPR 2021
  published:
    as_published: true
    training: &basicvsr
      initial: default
      iterations: 300000
      batch: 8
      crop: 64
      clip_length: 15
      rate: 2.0e-4
      final_rate: 1.0e-7
      groups: [{prefix: spynet., rate: 0.125, frozen: 5000}]
      optimiser: *adam
      losses: *charbonnier
      precision: torch_default
      mirror: false
      recompute: false
      clip_gradients: null
      validate_every: 5000
      seed: 0
      ema: null
  vimeo:                        # clips of 7 frames, played forwards and backwards
    as_published: true
    training: {<<: *basicvsr, clip_length: 7, mirror: true}
  tuned:                        # as `edvr_m`
    training: &basicvsr_tuned
      <<: *basicvsr
      iterations: 100000
      batch: 6
      rate: 2.0e-5
      groups: [{prefix: spynet., rate: 0.125, frozen: 0}]
  vimeo_tuned:                  # SEEM, Table 5
    training: {<<: *basicvsr_tuned, clip_length: 7, mirror: true}
  fine_tuned:                   # adapts pretrained weights to a degradation, in under half an hour on one core
    training: &fine_tuned
      <<: *basicvsr
      precision: float32
      iterations: 200
      batch: 1
      crop: 40
      clip_length: 12           # with five frames, it lost on whole clips
      rate: 1.0e-4
      final_rate: 1.0e-6
      warmup: 10
      groups: [{prefix: spynet., rate: 0, frozen: 0}]
      clip_gradients: 1.0
      keep: best
      validate_every: 100
      validate_on: {frames: 30, crop: 64}
  reduced:                      # with the parameter count in the tables of RDG (CVPR 2025), and BasicVSR's own training recipe
    options: {channels: 32, blocks: 4}
    training: *basicvsr
  small:
    options: &small_basicvsr {channels: 16, blocks: 3, upsample_channels: 8, base: bicubic, flow: dis}
    training: &small_recurrent
      <<: *small_edvr_training
      iterations: 1000
      rate: 3.0e-3
  small_tuned:
    options: *small_basicvsr
    training: &small_recurrent_tuned {<<: *small_recurrent, iterations: 500, rate: 1.0e-3}
  small_muon:
    options: *small_basicvsr
    training: {<<: *small_recurrent, iterations: 500, optimiser: {kind: muon, betas: [0.95, 0.99], decay: 0.05}}
  claims_first:                 # the study claims_seem: the backbone that all sides start from
    options: &claims_basicvsr {channels: 24, blocks: 5, upsample_channels: 8, base: bicubic, flow: dis}
    training: &claims
      initial: near_base
      iterations: 4000
      batch: 2
      crop: 32
      clip_length: 6
      rate: 2.0e-3
      final_rate: 1.0e-5
      warmup: 50
      optimiser: &muon {kind: muon, betas: [0.95, 0.99], decay: 0.05}
      losses: *charbonnier
      precision: float32
      mirror: false
      recompute: false
      clip_gradients: 1.0
      validate_every: 500
      validate_on: {frames: 6, crop: 48}
      seed: 0
      ema: null
  claims:                       # and the control for SEEM, trained for as many further steps
    options: *claims_basicvsr
    training: &claims_seem {<<: *claims, iterations: 3400, rate: 1.0e-3}
  compared:
    options: &compared_basicvsr {channels: 16, blocks: 6, upsample_channels: 8, base: bicubic, flow: dis}
    training: {<<: *compared, rate: 4.0e-3}
  compared_v2:
    options: &compared_basicvsr_v2 {<<: *compared_basicvsr, channels: 32, blocks: 3}
    training: &compared_recurrent {<<: *compared, rate: 1.5e-3, groups: [{prefix: conv_last., rate: 0.3, frozen: 0}]}
  small_spynet:                 # with a flow network that was trained for minutes
    options: {<<: *small_basicvsr, flow: own}
    training: {<<: *small_recurrent, groups: [{prefix: spynet., rate: 0, frozen: 0}]}

lite:                           # this project's own network; the study `lite` trains its weights in these parts
  shipped: {}
  clean_1:
    training: &lite
      initial: default
      iterations: 4000
      batch: 3
      crop: 32
      clip_length: 8
      rate: 2.0e-3
      final_rate: 2.0e-4
      warmup: 50
      optimiser: {kind: muon, betas: [0.95, 0.99], decay: 0.05}
      losses: *charbonnier
      precision: float32
      mirror: false
      recompute: false
      clip_gradients: 1.0
      validate_every: 500
      seed: 0
      ema: 0.99
  fine_tuned:                   # adapts the shipped weights to a degradation, in ten minutes on a CPU; `vsr tune` sets the steps
    training: &lite_tuned {<<: *lite, iterations: 1200, batch: 2, rate: 7.0e-4, final_rate: 1.0e-5, warmup: 10, ema: null, keep: best, validate_every: 400,
               validate_on: {frames: 30, crop: 96}, losses: &psnr [{kind: psnr, weight: 0.01}]}
  small_tuned:
    training: {<<: *lite_tuned, iterations: 100, clip_length: 5, validate_every: 50, validate_on: {frames: 8, crop: 48}}
  blind_1:
    training: {<<: *lite, iterations: 4000, clip_length: 8, rate: 1.5e-3, final_rate: 1.0e-5, seed: 2}
  blind_2:
    training: {<<: *lite, rate: 1.2e-3, final_rate: 1.0e-5, losses: *psnr, seed: 3}
lite_video:                     # Lite for edited video of any length
  shipped: {}
  fine_tuned:
    training: *lite_tuned
  blind:
    training: &steady {<<: *lite, iterations: 3000, rate: 9.0e-4, final_rate: 1.0e-5, losses: *psnr, validate_every: 600, seed: 4}
  clean:                        # the backbone that the systems on Lite start from
    training: {<<: *steady, iterations: 1800, rate: 7.0e-4}
  realworld:                    # the cleaning network of star_lite
    training: {<<: *steady, iterations: 700, seed: 6}
lite_video_v2:                  # the study of that name trains its weights, from those of lite_video
  shipped:
    training:
      <<: *steady
      iterations: 18000
      batch: 2
      crop: 40
      rate: 1.0e-3
      warmup: 200
      ema: 0.998
      validate_every: 750
      validate_on: {frames: 8, crop: 44}
      seed: 7
      degradation:
        - op: choice
          of:
            - {share: 0.85, steps: []}
            - {share: 0.15, steps: [{op: blur, shares: {iso: 0.7, aniso: 0.3}, smallest: 17, largest: 17, sigma: {low: 0.2, high: 3}, theta: {low: -3.141593, high: 3.141593}}]}
        - {op: bicubic, scale: {low: 1.75, high: 4.25}}
        - op: choice
          of:
            - {share: 0.28, steps: []}
            - share: 0.5
              steps:
                - &any_codec
                  op: choice
                  of:
                    - {share: 0.4, steps: [{op: x264, crf: {low: 17, high: 37}, preset: medium}]}
                    - {share: 0.17, steps: [{op: x265, crf: {low: 19, high: 38}, preset: medium}]}
                    - {share: 0.11, steps: [{op: vp9, crf: {low: 24, high: 60}, preset: 4}]}
                    - {share: 0.11, steps: [{op: av1, crf: {low: 24, high: 60}, preset: 6}]}
                    - {share: 0.14, steps: [{op: mpeg2, crf: {low: 2, high: 12}}]}
                    - {share: 0.03, steps: [{op: mpeg4, bit_rate: {low: 1500, high: 6000}, fps: 1}]}
                    - {share: 0.04, steps: [{op: jpeg, quality: {low: 30, high: 95}}]}
            - {share: 0.12, steps: [&sensor {op: gaussian_noise, sigma: {low: 1, high: 12}, grey: 0.5}, *any_codec]}
            - {share: 0.05, steps: [*sensor, {op: mpeg2, crf: {low: 2, high: 10}}]}
            - {share: 0.04, steps: [*sensor]}
            - {share: 0.01, steps: [{op: poisson_noise, scale: {low: 0.05, high: 1}, grey: 0.4}]}
  fine_tuned:
    training: *lite_tuned
lite_fast:
  shipped:
    training: {<<: *steady, iterations: 9000, batch: 12, crop: 48, clip_length: 1, rate: 2.5e-3, validate_every: 3000}
lite_fast_v2:                   # the study of that name trains its weights, from those of lite_fast
  shipped:
    training: {<<: *steady, iterations: 9000, batch: 3, crop: 64, clip_length: 6, rate: 2.5e-3, ema: 0.998, validate_every: 750, validate_on: {frames: 10, crop: 96}}

iconvsr:                        # CVPR 2021; starts from a flow network and a trained EDVR-M, both frozen for 5000 iterations
  published:
    as_published: true
    training: &iconvsr
      <<: *basicvsr
      groups: [{prefix: spynet., rate: 0.125, frozen: 5000}, {prefix: edvr., rate: 1, frozen: 5000}]
  vimeo:                        # from a 7-frame EDVR-M
    as_published: true
    options: {temporal_padding: 3}
    training: {<<: *iconvsr, clip_length: 7, mirror: true}
  small:
    options: {channels: 16, blocks: 3, extraction_blocks: 1, groups: 2, upsample_channels: 8, base: bicubic, flow: dis}
    training: &small_aligned {<<: *small_recurrent, rate: 1.0e-3}

basicvsr_plusplus:              # CVPR 2022; `vimeo` starts from `published`, with nothing frozen
  published:
    as_published: true
    training: &basicvsr_plusplus
      <<: *basicvsr
      iterations: 600000
      clip_length: 30
      rate: 1.0e-4
      groups: [{prefix: spynet., rate: 0.25, frozen: 5000}]
      recompute: true
  vimeo:
    as_published: true
    training: &basicvsr_plusplus_vimeo
      <<: *basicvsr_plusplus
      iterations: 300000
      clip_length: 7
      mirror: true
      groups: [{prefix: spynet., rate: 0.25, frozen: 0}]
  fine_tuned:
    training: *fine_tuned
  reduced:                      # as `basicvsr`; the paper does not say which of the outer chains has the second block
    options: {channels: 32, blocks: 1, outer_blocks: 2, extraction_blocks: 1, groups: 8}
    training: *basicvsr_plusplus
  small:
    options: {channels: 16, blocks: 1, outer_blocks: 1, groups: 2, upsample_channels: 8, base: bicubic, flow: dis}
    training: {<<: *small_aligned, iterations: 600}

seem_edvr:                      # SEEM: starts from a trained EDVR; the rate of its own modules is five times as high
  published:
    as_published: true
    training: &seem_edvr
      <<: *edvr_tuned
      rate: 1.0e-4
      groups: [{prefix: seem., rate: 1, frozen: 0}, {prefix: "", rate: 0.2, frozen: 0}]
  seem_only:                    # trains only SEEM's own modules (Table 2, on REDS)
    training: {<<: *seem_edvr, groups: &seem_only [{prefix: seem., rate: 1, frozen: 0}, {prefix: "", rate: 0, frozen: 0}]}
  vimeo:                        # on EDVR-L
    as_published: true
    options: {channels: 128, frames: 7, reconstruction_blocks: 40}
    training: {<<: *seem_edvr, clip_length: 7}
  small:
    options: *small_edvr
    training: *small_edvr_tuned
  small_seem_only:
    options: *small_edvr
    training: {<<: *small_edvr_tuned, groups: *seem_only}
seem_basicvsr:
  published:
    as_published: true
    training: &seem_basicvsr
      <<: *basicvsr
      iterations: 100000
      batch: 6
      rate: 1.0e-4
      groups: [{prefix: seem., rate: 1, frozen: 0}, {prefix: "", rate: 0.2, frozen: 0}, {prefix: spynet., rate: 0.025, frozen: 0}]
  seem_only:
    training: {<<: *seem_basicvsr, groups: *seem_only}
  vimeo:
    as_published: true
    training: &seem_basicvsr_vimeo {<<: *seem_basicvsr, clip_length: 7, mirror: true}
  vimeo_forward_only:           # SEEM in the forward direction only (Table 6)
    options: {branches: forward}
    training: *seem_basicvsr_vimeo
  vimeo_backward_only:
    options: {branches: backward}
    training: *seem_basicvsr_vimeo
  small:
    options: *small_basicvsr
    training: *small_recurrent_tuned
  small_seem_only:
    options: *small_basicvsr
    training: {<<: *small_recurrent_tuned, groups: *seem_only}
  claims:                       # the study claims_seem; nothing is frozen
    options: {<<: *claims_basicvsr, aided: true}
    training: *claims_seem
  compared:
    options: {<<: *compared_basicvsr, aided: true}
    training: {<<: *compared, rate: 4.0e-3}
  compared_v2:
    options: {<<: *compared_basicvsr_v2, aided: true}
    training: {<<: *compared_recurrent, rate: 1.5e-3}
  claims_zeroed:
    options: {<<: *claims_basicvsr, aided: true, zeroed: true}
    training: *claims_seem

basicvsr_metasr: &any_scale     # one network for all scales, starting from BasicVSR trained at x4. The recipes are ours, because DCGU's paper has none
  published:
    as_published: true
    training: &published_any_scale {<<: *basicvsr, degradation: &one_to_four [{op: bicubic, scale: {low: 1, high: 4}}]}
  vimeo:                        # clips of 7 frames, played forwards and backwards
    as_published: true
    training: &vimeo_any_scale {<<: *published_any_scale, clip_length: 7, mirror: true}
  small:
    options: {channels: 16, blocks: 3, hidden: 32, base: bicubic, flow: dis}
    training: &small_any_scale
      <<: *small_recurrent
      iterations: 450
      rate: 2.0e-3
      crop: 24
      degradation: *one_to_four
basicvsr_liif: *any_scale
basicvsr_lte: *any_scale
basicvsr_dcgu:
  <<: *any_scale
  published:
    as_published: true
    options: &dcgu {search: cosine, clip_cell: true}
    training: *published_any_scale
  vimeo:
    as_published: true
    options: *dcgu
    training: *vimeo_any_scale
  frozen:                       # a narrow head on a pretrained backbone that does not learn, in minutes on a CPU
    options: {hidden: 32, base: bicubic}
    training:
      <<: *small_any_scale
      iterations: 400
      crop: 32
      clip_length: 3
      groups: [{prefix: head., rate: 1, frozen: 0}, {prefix: "", rate: 0, frozen: 0}]
      validate_every: 400
      ema: null
basicvsr_plusplus_liif: &any_scale_plusplus
  published:
    as_published: true
    training: &published_any_scale_plusplus {<<: *basicvsr_plusplus, degradation: *one_to_four}
  vimeo:
    as_published: true
    training: &vimeo_any_scale_plusplus {<<: *basicvsr_plusplus_vimeo, degradation: *one_to_four}
  small:
    options: {channels: 16, blocks: 1, outer_blocks: 1, groups: 2, hidden: 32, base: bicubic, flow: dis}
    training: *small_any_scale
  claims:                       # the study claims_dcgu: the published depth at a quarter of the width
    options: &claims_head {channels: 16, groups: 2, hidden: 32, base: bicubic, flow: dis}
    training: &claims_any_scale
      <<: *claims
      iterations: 3150
      crop: 24
      clip_length: 5
      validate_every: 450
      validate_on: {frames: 5, crop: 32}
      degradation: *one_to_four
basicvsr_plusplus_metasr: &claimed_heads
  <<: *any_scale_plusplus
  claims_v2:                    # the study claims_dcgu_v2; a crop has 100 patches, so DCGU hashes them into two chunks
    options: &claims_head_v2 {<<: *claims_head, clip_cell: true, damping: 0.7}
    training: &claims_any_scale_v2 {<<: *claims_any_scale, batch: 1, crop: 40, validate_on: {frames: 5, crop: 48}} # 1.4 times the pixels of `claims`
basicvsr_plusplus_lte: *claimed_heads
basicvsr_plusplus_dcgu:
  <<: *any_scale_plusplus
  published:
    as_published: true
    options: *dcgu
    training: *published_any_scale_plusplus
  vimeo:
    as_published: true
    options: *dcgu
    training: *vimeo_any_scale_plusplus
  claims_v2:
    options: &claims_dcgu_v2 {<<: *claims_head_v2, neighbours: 9, search: cosine}
    training: *claims_any_scale_v2
  claims_v2_square:
    options: {<<: *claims_dcgu_v2, points: square, gate: false, gps: false, range_filter: none}
    training: *claims_any_scale_v2
  claims_v2_bicubic:
    options: {<<: *claims_dcgu_v2, context: bicubic}
    training: *claims_any_scale_v2
  claims:                       # 3x3 neighbours, as Meta-SR has
    options: &claims_dcgu {<<: *claims_head, neighbours: 9}
    training: *claims_any_scale
  claims_square:
    options: {<<: *claims_dcgu, points: square, gate: false, gps: false, range_filter: none}
    training: *claims_any_scale
  compared:
    options: {<<: *claims_dcgu_v2, channels: 12, blocks: 1, outer_blocks: 1, hidden: 16}
    training: {<<: *compared, rate: 4.0e-3}
  compared_v2:
    options: {<<: *claims_dcgu_v2, blocks: 1, outer_blocks: 1}
    training: {<<: *compared, rate: 1.5e-3}
  context_bicubic:              # DCGU, Table 4
    options: {<<: *dcgu, context: bicubic}
    training: *published_any_scale_plusplus
  context_metasr:
    options: {<<: *dcgu, context: metasr}
    training: *published_any_scale_plusplus
  square:                       # Table 5: the points around the pixel alone; then with similarity, with the gate, and at predicted
    options: {<<: *dcgu, points: square, gate: false, gps: false, range_filter: none} # offsets. `published` also searches for points
    training: *published_any_scale_plusplus
  lps:
    options: {<<: *dcgu, gate: false, gps: false}
    training: *published_any_scale_plusplus
  lps_gate:
    options: {<<: *dcgu, gps: false}
    training: *published_any_scale_plusplus
  deformable:
    options: {<<: *dcgu, points: deformable, gate: false, gps: false}
    training: *published_any_scale_plusplus
  spatial_filter:               # Table 6
    options: {<<: *dcgu, range_filter: none}
    training: *published_any_scale_plusplus
  distance:
    options: {<<: *dcgu, range_filter: distance}
    training: *published_any_scale_plusplus

safmn:                          # ICCV 2023; restores single frames, so it trains on larger batches of single frames
  published:
    as_published: true
    training: &safmn
      initial: default
      iterations: 500000
      batch: 64
      crop: 64
      clip_length: 1
      rate: 1.0e-3
      final_rate: 1.0e-5
      optimiser: *adam
      losses: [{kind: l1, weight: 1}, {kind: fft, weight: 0.05}]
      precision: torch_default
      mirror: false
      recompute: false
      clip_gradients: null
      validate_every: 5000
      seed: 0
      ema: 0.999
  ntire:                        # the entry in the NTIRE 2023 challenge, with the paper's training recipe
    options: &ntire {variant: ntire, base: bilinear}
    training: *safmn
  fine_tuned:
    options: *ntire
    training: &fine_tuned_frames {<<: *fine_tuned, iterations: 1000, batch: 4, crop: 32, clip_length: 1, groups: [], validate_every: 250,
                                  validate_on: {frames: 3, crop: 128}}
  small:
    options: &small_frames {channels: 16, blocks: 4, base: bicubic}
    training: &small_frames_training
      <<: *small_edvr_training
      batch: 5
      clip_length: 1
      rate: 2.0e-3
  like_rdg:                     # with RDG's recipe, as the control for RDG-S
    training: &rdg_training
      initial: default
      iterations: 300000
      batch: 128
      crop: 96
      clip_length: 15
      rate: 1.0e-3
      final_rate: 1.0e-7
      optimiser: *adam
      losses:
        - {kind: charbonnier, weight: 1, reduction: mean}
        - {kind: fft, weight: 0.05}
        - {kind: frame_difference, weight: 1, squared: true}
      precision: torch_default
      mirror: false
      recompute: false
      upright: true
      clip_gradients: null
      validate_every: 5000
      seed: 0
      ema: 0.999
  claims:                       # the study claims_rdg: the published size, with the recipe of RDG-S
    options: {base: bicubic}
    training: &claims_rdg
      <<: *claims
      iterations: 2000
      clip_length: 5
      upright: true
      losses: [{kind: charbonnier, weight: 1, reduction: mean}, {kind: fft, weight: 0.05}, {kind: frame_difference, weight: 1, squared: true}]
smfanet:                        # ECCV 2024
  published:
    as_published: true
    training: {<<: *safmn, iterations: 1000000, final_rate: 1.0e-6}
  fine_tuned:
    training: *fine_tuned_frames
  small:
    options: *small_frames
    training: *small_frames_training

image:                          # any single-image network that spandrel supports, created from its weights file
  published: {}
  tuned:                        # for an experiment whose `start` is a baseline of this method
    training: {<<: *lite_tuned, iterations: 300, batch: 4, crop: 32, clip_length: 1, rate: 1.0e-4, optimiser: *adam, validate_every: 100,
               validate_on: {frames: 2, crop: 96}}

dap_64:                         # WACV 2023; the authors published no code, so schedule and loss are ours
  published:
    as_published: true
    training: &dap
      <<: *basicvsr
      iterations: 600000
      groups: []
      losses: [{kind: huber, weight: 100, delta: 0.01}]
  vimeo:
    as_published: true
    training: &dap_vimeo {<<: *dap, clip_length: 7}
  none:                         # ablations of how the hidden state is fetched
    options: {offsets: false, pyramid: false, attention: false}
    training: *dap
  attention:
    options: {offsets: false, pyramid: false}
    training: *dap
  offsets:
    options: {pyramid: false, attention: false}
    training: *dap
  offsets_pyramid:
    options: {attention: false}
    training: *dap
  small:
    options: {channels: 16, encoder_channels: 16, levels: 3, blocks: 2, base: bicubic}
    training:
      <<: *small_edvr_training
      iterations: 1000
      rate: 1.0e-3
  claims:                       # the study claims_dap: the published depth at half the width, with a narrow encoder
    options: &claims_dap {channels: 32, encoder_channels: 16, levels: 3, base: bicubic, aided: true}
    training: &claims_dap_training
      <<: *claims
      iterations: 4400
      batch: 3
      clip_length: 8
      rate: 3.0e-3
      losses: [{kind: charbonnier, weight: 1, reduction: mean}, {kind: own, weight: 1, of: warping}]
      validate_every: 550
      validate_on: {frames: 8, crop: 48}
  claims_uniform:
    options: {<<: *claims_dap, uniform: true}
    training: *claims_dap_training
  claims_offsets:
    options: {<<: *claims_dap, attention: false}
    training: *claims_dap_training
  claims_none:
    options: {<<: *claims_dap, offsets: false, pyramid: false, attention: false}
    training: *claims_dap_training
  compared:
    options: {<<: *claims_dap, encoder_channels: 8, blocks: 2}
    training: &compared_dap {<<: *compared, rate: 4.0e-3, losses: [{kind: charbonnier, weight: 1, reduction: mean}, {kind: own, weight: 1, of: warping}]}
  compared_v2:
    options: {<<: *claims_dap, channels: 48, blocks: 2, levels: 2, samples: 3}
    training: {<<: *compared_dap, rate: 1.5e-3, groups: [{prefix: head_img., rate: 0.3, frozen: 0}]}
dap_128:
  published:
    as_published: true
    training: *dap
  vimeo:
    as_published: true
    training: *dap_vimeo

rdg: &rdg                       # CVPR 2025
  published:
    as_published: true
    training: *rdg_training
  paper:                        # the paper's variant where it differs from the released network
    options: {variant: paper}
    training: *rdg_training
  video:                        # for ordinary video: a flow model gives the motion, and there are no G-buffers
    options: {variant: paper, surfaces: false}
    training: *rdg_training
  small:
    options: {channels: 16, base: bicubic}
    training: &small_rdg
      <<: *small_edvr_training
      iterations: 1000
      rate: 2.0e-3
      upright: true
rdg_s:
  <<: *rdg
  small:
    options: {channels: 8, base: bicubic}
    training: *small_rdg
  claims:                       # the study claims_rdg: the published size, with the paper's warping
    options: &claims_rdg_s {variant: paper, base: bicubic}
    training: *claims_rdg
  claims_motion:
    options: {<<: *claims_rdg_s, surfaces: false}
    training: *claims_rdg
  compared:                     # as `video`
    options: {<<: *claims_rdg_s, channels: 8, surfaces: false}
    training: &compared_rdg
      <<: *compared
      rate: 4.0e-3
      losses: [{kind: charbonnier, weight: 1, reduction: mean}, {kind: fft, weight: 0.05}, {kind: frame_difference, weight: 1, squared: true}]
  compared_v2:
    options: {<<: *claims_rdg_s, surfaces: false}
    training: {<<: *compared_rdg, rate: 1.5e-3, groups: [{prefix: UpSample., rate: 0.2, frozen: 0}]}

sdatc:                          # arXiv:2502.07381, which gives batch, patch, rate and 50 steps
  denoiser:                     # starts from Stable Diffusion 2.1
    as_published: true
    options: &sdatc_denoiser {stage: denoiser, pretrained: [unet, vae]}
    training: &sdatc
      initial: default
      iterations: 50000
      batch: 4
      crop: 128
      clip_length: 5
      rate: 5.0e-5
      final_rate: 5.0e-5
      optimiser: *adam
      losses: [{kind: own, weight: 1, of: noise}, {kind: l1, weight: 0.1, of: cleaned}]
      precision: float32
      mirror: false
      recompute: true
      clip_gradients: null
      validate_every: 5000
      seed: 0
      ema: null
  published:                    # starts from the latents of `denoiser`, and trains only the modules of the decoder
    as_published: true
    options: {pretrained: [unet, vae]}
    training: &sdatc_decoder
      <<: *sdatc
      upright: true
      groups:
        - &rest {prefix: "", rate: 0, frozen: 0}
        - &capm {prefix: vae_prompts., rate: 1, frozen: 0}
        - &stam {prefix: stam., rate: 1, frozen: 0}
        - {prefix: cfw., rate: 1, frozen: 0}
      losses:
        - {kind: l1, weight: 1}
        - {kind: perceptual, weight: 0.5, weights: vgg19, layers: {conv1_2: 0.1, conv2_2: 0.1, conv3_4: 1, conv4_4: 1, conv5_4: 1}}
        - {kind: frame_difference, weight: 0.5}
  alone:                        # Tables IV to VII: latent diffusion alone, and with one module
    options: {<<: *sdatc_denoiser, modules: []}
    training: &sdatc_without_dcm {<<: *sdatc, losses: [{kind: own, weight: 1, of: noise}]}
  dcm:
    options: {<<: *sdatc_denoiser, modules: [dcm]}
    training: *sdatc
  usm:                          # Table IV: three alternatives to DCM
    options: {<<: *sdatc_denoiser, modules: [], usm: true}
    training: *sdatc_without_dcm
  diffbir:
    options: {<<: *sdatc_denoiser, modules: [dcm], cleaner: diffbir}
    training: *sdatc
  tmsa:
    options: {<<: *sdatc_denoiser, modules: [dcm], cleaner: tmsa}
    training: *sdatc
  capm_denoiser:
    options: {<<: *sdatc_denoiser, modules: [capm]}
    training: *sdatc_without_dcm
  capm:                         # starts from the latents of `capm_denoiser`
    options: {pretrained: [unet, vae], modules: [capm]}
    training: {<<: *sdatc_decoder, groups: [*rest, *capm]}
  plain_denoiser:               # Table V: one learnt prompt for every input
    options: {<<: *sdatc_denoiser, modules: [capm], prompting: plain}
    training: *sdatc_without_dcm
  plain:                        # starts from the latents of `plain_denoiser`
    options: {pretrained: [unet, vae], modules: [capm], prompting: plain}
    training: {<<: *sdatc_decoder, groups: [*rest, *capm]}
  softmax_denoiser:             # Table V: CAPM with a softmax on its weights
    options: {<<: *sdatc_denoiser, modules: [capm], prompting: softmax}
    training: *sdatc_without_dcm
  softmax:                      # starts from the latents of `softmax_denoiser`
    options: {pretrained: [unet, vae], modules: [capm], prompting: softmax}
    training: {<<: *sdatc_decoder, groups: [*rest, *capm]}
  stam:                         # starts from the latents of `alone`
    options: {pretrained: [unet, vae], modules: [stam]}
    training: {<<: *sdatc_decoder, groups: [*rest, *stam]}
  without_stam:                 # the control for `published`, from the same latents
    options: {pretrained: [unet, vae], modules: [dcm, capm, cfw]}
    training: {<<: *sdatc_decoder, groups: [*rest, *capm, {prefix: cfw., rate: 1, frozen: 0}]}
sdatc_mini:                     # SDATC's modules with a denoiser and an autoencoder that are trained here
  small_denoiser:
    options: {stage: denoiser}
    training: &small_sdatc
      <<: *sdatc
      iterations: 400
      batch: 8
      crop: 16
      clip_length: 1
      rate: 1.0e-3
      final_rate: 2.0e-5
      recompute: false
      groups: [{prefix: vae., rate: 0, frozen: 0}]
      losses: [{kind: own, weight: 1, of: residual}, {kind: l1, weight: 1, of: cleaned}]
      clip_gradients: 1.0
      validate_every: 200
      ema: 0.99
  small:
    training:
      <<: *small_sdatc
      iterations: 200
      batch: 2
      clip_length: 5
      groups:
        - {prefix: "", rate: 0, frozen: 0}
        - {prefix: vae_prompts., rate: 1, frozen: 0}
        - {prefix: stam., rate: 1, frozen: 0}
        - {prefix: cfw., rate: 1, frozen: 0}
      losses: [{kind: l1, weight: 1}, {kind: fft, weight: 0.05}, {kind: frame_difference, weight: 0.5}]
      validate_every: 100
  claims_denoiser:              # the study claims_sdatc
    options: &claims_denoiser {stage: denoiser, dcm_blocks: 2, channels: [32, 32], control_multiples: [1, 1], attention: [false, false],
                               vae_channels: [8, 16, 32], latents: 8, groups: 4, steps: 2}
    training: &claims_sdatc
      <<: *claims
      initial: default
      iterations: 900
      batch: 6
      crop: 24
      clip_length: 1
      groups: [{prefix: vae., rate: 0, frozen: 0}]
      losses: [{kind: own, weight: 1, of: residual}, {kind: l1, weight: 1, of: cleaned}]
      validate_every: 300
      validate_on: {frames: 2, crop: 48}
  claims_without_prompts:
    options: {<<: *claims_denoiser, modules: [dcm]}
    training: *claims_sdatc
  claims:                       # starts from `claims_denoiser`. Without CFW, which is not SDATC's own
    options: {<<: *claims_denoiser, stage: decoder, modules: [dcm, capm, stam]}
    training: &claims_decoder
      <<: *claims_sdatc
      iterations: 1050
      batch: 1
      clip_length: 5
      groups: [*rest, *capm, *stam]
      losses: [{kind: l1, weight: 1}, {kind: frame_difference, weight: 0.5}]
      validate_on: {frames: 5, crop: 32}
  claims_without_stam:
    options: {<<: *claims_denoiser, stage: decoder, modules: [dcm, capm]}
    training: {<<: *claims_decoder, groups: [*rest, *capm]}
  compared_denoiser:
    options: &compared_sdatc {stage: denoiser, dcm_blocks: 2, dcm_heads: 2, dcm_hidden: 8, channels: [8, 8], attention: [false, false], head: 8,
                              control_channels: 8, control_multiples: [1, 1], vae_channels: [8, 8, 16], groups: 4, cfw_growth: 8, steps: 2,
                              trailing: true, aided: true}
    training: &compared_denoiser
      <<: *compared
      initial: default
      rate: 4.0e-3
      groups: [{prefix: vae., rate: 0, frozen: 0}]
      losses: [{kind: own, weight: 0.05, of: residual}, {kind: l1, weight: 1, of: cleaned}]
  compared:                     # starts from `compared_denoiser`
    options: {<<: *compared_sdatc, stage: decoder}
    training: &compared_decoder
      <<: *compared_denoiser
      groups: [*rest, *capm, *stam, {prefix: cfw., rate: 1, frozen: 0}]
      losses: [{kind: l1, weight: 1}, {kind: frame_difference, weight: 0.5}]
  compared_denoiser_v2:
    options: *compared_sdatc
    training: {<<: *compared_denoiser, rate: 1.5e-3}
  compared_v2:
    options: {<<: *compared_sdatc, stage: decoder}
    training: {<<: *compared_decoder, rate: 1.5e-3}
star_mini:                      # arXiv:2501.02976
  small:
    training:
      <<: *small_sdatc
      iterations: 300
      batch: 2
      clip_length: 5
      losses: [{kind: own, weight: 1, of: residual}, {kind: own, weight: 0.01, of: frequency}]
      validate_every: 150
  claims:                       # the study claims_star
    options: &claims_star {channels: [32, 32], head: 32, vae_channels: [8, 16, 32, 32], latents: 16, groups: 4, steps: 2, frequency: decoded}
    training: &claims_star_training
      <<: *claims
      initial: default
      iterations: 700
      clip_length: 4
      groups: [{prefix: vae., rate: 0, frozen: 0}]
      losses: [&star_residual {kind: own, weight: 1, of: residual}, {kind: own, weight: 100, of: frequency}] # weighs about as much as the first
      validate_every: 350
      validate_on: {frames: 4, crop: 48}
  claims_without_frequency:
    options: {<<: *claims_star, frequency: none}
    training: {<<: *claims_star_training, losses: [*star_residual]}
  compared:
    options: &compared_star {channels: [12, 12], attention: [false, false], head: 12, vae_channels: [8, 8, 16], groups: 4, steps: 2,
                             frequency: decoded, hint: bicubic, trailing: true, aided: true}
    training: &compared_star_training
      <<: *compared
      initial: default
      rate: 4.0e-3
      groups: [{prefix: vae., rate: 0, frozen: 0}]
      losses: [*star_residual, {kind: own, weight: 100, of: frequency}]
  compared_v2:
    options: *compared_star
    training: {<<: *compared_star_training, rate: 1.5e-3}

# Degraded in the training step by `realworld_x4` and `realworld_image_x4`. Their steps are repeated here, because a training depends only on its own recipe.

realbasicvsr:                   # CVPR 2022. `published` starts from `without_gan` and adds perceptual and adversarial losses
  without_gan:
    as_published: true
    options: {threshold: 1.5}
    training: &realbasicvsr_without_gan
      <<: *basicvsr
      batch: 16
      rate: 1.0e-4
      final_rate: 1.0e-4
      groups: [{prefix: spynet., rate: 0, frozen: 0}]
      losses: [&pixels {kind: l1, weight: 1}, &cleaned {kind: l1, weight: 1, of: cleaned}]
      mirror: true              # clips of 15 frames become 30 before they are degraded
      recompute: true
      sharpened: true
      ema: 0.999
      degradation: &realworld
        - &sharpen {op: sharpen, weight: 0.5, radius: 51, threshold: 10}
        - op: blur
          shares: &kernels {iso: 0.405, aniso: 0.225, generalized_iso: 0.108, generalized_aniso: 0.027, plateau_iso: 0.108, plateau_aniso: 0.027, sinc: 0.1}
          smallest: 7
          largest: 21
          sigma: {low: 0.2, high: 3, walk: 0.02}
          theta: &turned {low: -3.141593, high: 3.141593, walk: 0.31416}
          beta_generalized: &generalized {low: 0.5, high: 4, walk: 0.05}
          beta_plateau: &plateau {low: 1, high: 2, walk: 0.1}
          cutoff_walk: 0.0628
        - {op: resize, shares: {up: 0.2, down: 0.7, keep: 0.1}, factor: {low: 0.15, high: 1.5, walk: 0.015}, modes: &modes [bilinear, area, bicubic], even: true}
        - op: choice
          of:
            - {share: 0.5, steps: [{op: gaussian_noise, sigma: {low: 1, high: 30, walk: 0.1}, grey: 0.4}]}
            - {share: 0.5, steps: [{op: poisson_noise, scale: {low: 0.05, high: 3, walk: 0.005}, grey: 0.4}]}
        - &jpeg {op: jpeg, quality: {low: 30, high: 95, walk: 3}}
        - &codec
          op: choice                  # libx264, its alias h264 and mpeg4 with equal probability
          of:
            - {share: 0.666667, steps: [{op: x264, bit_rate: {low: 10000, high: 100000}, preset: medium, fps: 1}]}
            - {share: 0.333333, steps: [{op: mpeg4, bit_rate: {low: 10000, high: 100000}, fps: 1}]}
        - op: choice
          of:
            - {share: 0.2, steps: []}
            - share: 0.8
              steps:
                - op: blur
                  shares: *kernels
                  smallest: 7
                  largest: 21
                  sigma: {low: 0.2, high: 1.5, walk: 0.02}
                  theta: *turned
                  beta_generalized: *generalized
                  beta_plateau: *plateau
                  cutoff_walk: 0.0628
        - {op: resize, shares: {up: 0.3, down: 0.4, keep: 0.3}, factor: {low: 0.3, high: 1.2, walk: 0.03}, modes: *modes, even: true}
        - op: choice
          of:
            - {share: 0.5, steps: [{op: gaussian_noise, sigma: {low: 1, high: 25, walk: 0.1}, grey: 0.4}]}
            - {share: 0.5, steps: [{op: poisson_noise, scale: {low: 0.05, high: 2.5, walk: 0.005}, grey: 0.4}]}
        - *jpeg
        - op: choice                  # the order of the last compression and the last resizing
          of:
            - share: 0.5
              steps:
                - *codec
                - &fit {op: fit, scale: 4, modes: *modes}
                - &ringing
                  op: choice
                  of:
                    - {share: 0.2, steps: []}
                    - {share: 0.8, steps: [{op: blur, shares: {sinc: 1}, smallest: 7, largest: 21, cutoff: {low: 1.047198, high: 3.141593, walk: 0.0628}}]}
            - {share: 0.5, steps: [*fit, *ringing, *codec]}
  published:
    as_published: true
    training:
      <<: *realbasicvsr_without_gan
      iterations: 150000
      batch: 8
      rate: 5.0e-5
      final_rate: 5.0e-5
      losses:
        - *pixels
        - *cleaned
        - &vgg {kind: perceptual, weight: 1, weights: vgg19, layers: {conv1_2: 0.1, conv2_2: 0.1, conv3_4: 1, conv4_4: 1, conv5_4: 1}}
        - kind: adversarial
          weight: 0.05
          form: vanilla
          discriminator: &judge
            network: unet_discriminator
            options: {}
            optimiser: *adam
            rate: 1.0e-4
            final_rate: 1.0e-4
            clip_gradients: null
            ema: null
  small_without_gan:            # cleans frames once, as in training
    options: &small_realbasicvsr {channels: 16, blocks: 3, upsample_channels: 8, cleaning_blocks: 2, base: bicubic, threshold: 255, flow: dis}
    training: &small_realbasicvsr_without_gan
      <<: *small_recurrent
      losses: [*pixels, *cleaned]
      sharpened: true
      degradation: *realworld
  small:                        # without the perceptual loss, which would need to download VGG
    options: *small_realbasicvsr
    training:
      <<: *small_realbasicvsr_without_gan
      iterations: 200
      rate: 5.0e-4
      final_rate: 5.0e-4
      losses:
        - *pixels
        - *cleaned
        - &small_gan
          kind: adversarial
          weight: 0.1
          form: vanilla
          discriminator: {<<: *judge, options: {channels: 8}, rate: 5.0e-3, final_rate: 5.0e-3}

star:                           # arXiv:2501.02976; starts from VEnhancer's parameters or its own. The paper gives no size of crops
  published:
    as_published: true
    options: {learns: control}
    training: &star
      initial: default
      iterations: 15000
      batch: 8
      crop: 128
      clip_length: 32
      rate: 5.0e-5
      final_rate: 5.0e-5
      optimiser: {kind: adamw, betas: [0.9, 0.999], decay: 0.01}
      losses: [&velocity {kind: own, weight: 1, of: velocity}, {kind: own, weight: 0.01, of: frequency}]
      precision: float16
      mirror: false
      upright: true
      recompute: true
      clip_gradients: 1.0
      validate_every: 1000
      seed: 0
      ema: null
      degradation: *realworld
  without_frequency: {options: {learns: control, frequency: none}, training: &star_without_frequency {<<: *star, losses: [*velocity]}}
  without_liem: {options: {learns: control, frequency: none, liem: none}, training: *star_without_frequency}   # Table 3, which has no frequency loss
  spatial_liem: {options: {learns: control, frequency: none, local: spatial}, training: *star_without_frequency}
  temporal_liem: {options: {learns: control, frequency: none, local: temporal}, training: *star_without_frequency}
  unseparated: {options: {learns: control, frequency: unseparated}, training: *star}
  inverse: {options: {learns: control, frequency: inverse}, training: *star}

realesrgan:                     # ICCVW 2021. `published` starts from `without_gan` (RealESRNet)
  without_gan:
    as_published: true
    training: &realesrgan_without_gan
      <<: *safmn
      iterations: 1000000
      batch: 48
      rate: 2.0e-4
      final_rate: 2.0e-4
      losses: [*pixels]
      sharpened: true
      degradation: &realworld_image
        - *sharpen
        - op: blur
          shares: *kernels
          smallest: 7
          largest: 21
          sigma: {low: 0.2, high: 3}
          theta: {low: -3.141593, high: 3.141593}
          beta_generalized: {low: 0.5, high: 4}
          beta_plateau: {low: 1, high: 2}
        - {op: resize, shares: {up: 0.2, down: 0.7, keep: 0.1}, factor: {low: 0.15, high: 1.5}, modes: *modes}
        - op: choice
          of:
            - {share: 0.5, steps: [{op: gaussian_noise, sigma: {low: 1, high: 30}, grey: 0.4}]}
            - {share: 0.5, steps: [{op: poisson_noise, scale: {low: 0.05, high: 3}, grey: 0.4}]}
        - &image_jpeg {op: jpeg, quality: {low: 30, high: 95}}
        - op: choice
          of:
            - {share: 0.2, steps: []}
            - share: 0.8
              steps:
                - op: blur
                  shares: *kernels
                  smallest: 7
                  largest: 21
                  sigma: {low: 0.2, high: 1.5}
                  theta: {low: -3.141593, high: 3.141593}
                  beta_generalized: {low: 0.5, high: 4}
                  beta_plateau: {low: 1, high: 2}
        - {op: resize, shares: {up: 0.3, down: 0.4, keep: 0.3}, factor: {low: 0.3, high: 1.2}, modes: *modes, of: 4}
        - op: choice
          of:
            - {share: 0.5, steps: [{op: gaussian_noise, sigma: {low: 1, high: 25}, grey: 0.4}]}
            - {share: 0.5, steps: [{op: poisson_noise, scale: {low: 0.05, high: 2.5}, grey: 0.4}]}
        - op: choice                  # the order of the last compression and the last resizing
          of:
            - share: 0.5
              steps:
                - *fit
                - &image_ringing
                  op: choice
                  of:
                    - {share: 0.2, steps: []}
                    - {share: 0.8, steps: [{op: blur, shares: {sinc: 1}, smallest: 7, largest: 21, cutoff: {low: 1.047198, high: 3.141593}}]}
                - *image_jpeg
            - {share: 0.5, steps: [*image_jpeg, *fit, *image_ringing]}
  published:
    as_published: true
    training:
      <<: *realesrgan_without_gan
      iterations: 400000
      rate: 1.0e-4
      final_rate: 1.0e-4
      losses: [*pixels, *vgg, {kind: adversarial, weight: 0.1, form: vanilla, discriminator: *judge}]
  small_without_gan:
    options: &small_realesrgan {channels: 16, blocks: 2, growth: 8, base: bicubic}
    training: &small_realesrgan_without_gan
      <<: *small_frames_training
      iterations: 400
      losses: [*pixels]
      sharpened: true
      degradation: *realworld_image
  small:
    options: *small_realesrgan
    training:
      <<: *small_realesrgan_without_gan
      iterations: 150
      rate: 5.0e-4
      final_rate: 5.0e-4
      losses:
        - *pixels
        - <<: *small_gan
          discriminator: {<<: *judge, options: {channels: 8}, rate: 1.0e-3, final_rate: 1.0e-3}
realesr_general: &compact       # released with Real-ESRGAN; their training is not published
  published: {}
  fine_tuned:
    training: *fine_tuned_frames
realesr_animevideo: *compact


ada_tsr:                        # ACM MM 2021, stage 1 on frames of full size (Eq. 2); the paper gives no number of iterations
  published:
    as_published: true
    training: &ada_first
      initial: near_base
      iterations: 100000
      batch: 32
      crop: 64
      clip_length: 4
      rate: 1.0e-4
      final_rate: 1.0e-7
      optimiser: *adam
      losses: [{kind: l1, weight: 1}]
      precision: float32
      mirror: false
      recompute: false
      clip_gradients: null
      validate_every: 5000
      seed: 0
      ema: null
      degradation: [&every_second {op: temporal, factor: 2, window: 1}]
  profile2d:
    options: {module: profile2d, blocks: 10}
    training: *ada_first
ada_ssr:                        # stage 1 (Eq. 1), on LR clips of bicubic degradation
  published:
    as_published: true
    training: {<<: *ada_first, iterations: 300000, clip_length: 1, degradation: null}
  small:
    options: {channels: 16, blocks: 3}
    training: {<<: *small_frames_training, batch: 4, crop: 24}
ada_vsr:                        # starts from an `ada_ssr`; `tsr` trains only the temporal module, on LR frames; `published` starts from that
  tsr:
    as_published: true
    training: &ada_tsr_training
      <<: *ada_first
      clip_length: 4
      losses: [{kind: l1, weight: 1, of: between}]
      groups: [{prefix: ssr., rate: 0, frozen: 0}]
      degradation: [*every_second, {op: bicubic, scale: 4}]
  published:                    # stage 2 and, when restoring, stage 3 (Algorithms 1 and 2)
    as_published: true
    training: &ada_meta
      <<: *ada_first
      iterations: 100000
      clip_length: 5
      losses: &ada_losses [{kind: l1, weight: 1}, {kind: l1, weight: 1, of: between}]
      degradation: &ada_tasks
        - op: choice
          of:
            - {share: 0.5, steps: [*every_second]}
            - {share: 0.5, steps: [{op: temporal, factor: 2, window: 3}]}
        - {op: anisotropic, sigma_x: {low: 0.2, high: 5}, sigma_y: {low: 0.2, high: 5}, theta: {low: -3.141593, high: 3.141593}, size: 21, scale: 4}
      meta: {steps: 10, rate: 0.01, order: 1}
    adaptation: &ada_adapts {steps: 5, rate: 1.0e-4, optimiser: adam, kernel: estimated}
  vimeo:                        # without averaging three frames, which done twice would leave too few of seven to adapt to
    as_published: true
    training: {<<: *ada_meta, clip_length: 4, degradation: [*every_second, {op: anisotropic, sigma_x: {low: 0.2, high: 5}, sigma_y: {low: 0.2, high: 5}, theta: {low: -3.141593, high: 3.141593}, size: 21, scale: 4}]}
    adaptation: *ada_adapts
  second_order:                 # differentiates through the inner loop, which is therefore shorter
    training: {<<: *ada_meta, meta: {steps: 3, rate: 0.01, order: 2}}
    adaptation: *ada_adapts
  supervised:                   # the same data without an inner loop
    training: {<<: *ada_meta, meta: null}
  small_tsr:                    # minutes on one core
    options: &small_ada {tsr_channels: 16, tsr_blocks: 2, channels: 16, blocks: 3}
    training:
      <<: *small_edvr_training
      iterations: 300
      batch: 2
      crop: 16
      clip_length: 4
      rate: 1.0e-3
      validate_every: 150
      losses: [{kind: l1, weight: 1, of: between}]
      groups: [{prefix: ssr., rate: 0, frozen: 0}]
      degradation: [*every_second, {op: bicubic, scale: 4}]
  small_supervised:
    options: *small_ada
    training: &small_ada_supervised
      <<: *small_edvr_training
      initial: default
      iterations: 400
      batch: 2
      crop: 16
      clip_length: 5
      rate: 1.0e-3
      losses: *ada_losses
      degradation: *ada_tasks
      validate_every: 200
  small_meta:
    options: *small_ada
    training: {<<: *small_ada_supervised, meta: {steps: 5, rate: 0.01, order: 1}}
  small_internal:               # not trained: adapts its start to every clip
    options: *small_ada
    adaptation: *ada_adapts
  claims_first:                 # the study claims_ada_vsr: stage 1, of both networks together
    options: &claims_ada {tsr_channels: 16, tsr_blocks: 2, channels: 16, blocks: 6}
    training: &claims_ada_first
      <<: *claims
      iterations: 6400
      clip_length: 4
      losses: *ada_losses
      validate_on: {frames: 4, crop: 48}
      degradation: [*every_second, {op: bicubic, scale: 4}]
  claims_supervised:
    options: *claims_ada
    training: &claims_ada_blurs
      <<: *claims_ada_first
      iterations: 3200
      batch: 1
      crop: 48
      rate: 1.0e-3
      degradation: [*every_second, {op: anisotropic, sigma_x: {low: 0.2, high: 5}, sigma_y: {low: 0.2, high: 5}, theta: {low: -3.141593, high: 3.141593}, size: 21, scale: 4}]
  claims_meta:
    options: *claims_ada
    training: {<<: *claims_ada_blurs, meta: {steps: 10, rate: 0.01, order: 1}}
  claims_internal:              # not trained: stage 3, as in `published`
    options: *claims_ada
    adaptation: *ada_adapts
  claims_1_update:              # not trained: they adapt their start by the inner loop of `claims_meta`
    options: *claims_ada
    adaptation: &inner_loop {steps: 1, rate: 0.01, optimiser: sgd, kernel: oracle, between: true}
  claims_3_updates: {options: *claims_ada, adaptation: {<<: *inner_loop, steps: 3}}
  claims_10_updates: {options: *claims_ada, adaptation: {<<: *inner_loop, steps: 10}}
  compared:                     # stage 2 and, when restoring, stage 3
    options: {<<: *claims_ada, blocks: 10}
    training: &compared_ada {<<: *compared, rate: 4.0e-3, losses: *ada_losses, drop_frames: true, meta: {steps: 2, rate: 0.01, order: 1}}
    adaptation: *ada_adapts
  compared_v2:
    options: {tsr_channels: 32, tsr_blocks: 2, channels: 24, blocks: 6}
    training: {<<: *compared_ada, rate: 1.5e-3, groups: [{prefix: ssr.conv_last., rate: 0.3, frozen: 0}]}
    adaptation: *ada_adapts
zooming_slowmo:                 # CVPR 2020: clips of seven frames, of which the network gets four
  published:
    as_published: true
    training: &zooming_slowmo
      <<: *basicvsr
      iterations: 600000
      batch: 16
      crop: 32
      clip_length: 4
      rate: 4.0e-4
      groups: []
      periods: [*full, *full, *full, *full]
  small:
    options: {channels: 16, extraction_blocks: 1, reconstruction_blocks: 3, groups: 2, base: bicubic}
    training: &small_space_time
      <<: *small_edvr_training
      iterations: 400
      crop: 32
      clip_length: 3
      rate: 1.0e-3
temporal_profile:               # ACM MM 2020; the training recipe is ours
  published:
    as_published: true
    training: {<<: *zooming_slowmo, losses: [{kind: l1, weight: 1}, {kind: l1, weight: 1, of: between}], degradation: [*every_second, {op: bicubic, scale: 4}]}
  small:
    options: {channels: 16, profile_blocks: 2, blocks: 3}
    training: *small_space_time
cascade:                        # interpolation and upscaling in two steps: the baseline for joint methods
  linear:
    options: {interpolate: linear}
  published:
    options: {interpolate: flow}
  small_basicvsr:               # not trained: uses its start, a small BasicVSR
    options: {interpolate: flow, network: basicvsr, options: *small_basicvsr}
  lite:
    options: {interpolate: flow, network: lite}
  lite_video:
    options: {interpolate: flow, network: lite_video}
  lite_first:                   # the other order: interpolates between the upscaled frames
    options: {interpolate: flow, network: lite, order: upscale_first}
  edvr_vimeo:                   # Ada-VSR, Table 2
    options: {interpolate: flow, network: edvr_l, options: *seven}
  ada_ssr:
    options: {interpolate: flow, network: ada_ssr}
  ada_ssr_first:
    options: {interpolate: flow, network: ada_ssr, order: upscale_first}
resized:                        # a network of a fixed scale, then a bicubic resize: the baseline for any scale
  basicvsr:                     # not trained: uses its start, a pretrained BasicVSR
    options: {network: basicvsr}
  lite:
    options: {network: lite}

# Systems on Lite, whose weights come with the package, and their controls. The study `shipped` trains them.

dap_lite:
  shipped:
    training: &dap_lite {<<: *steady, iterations: 1100, batch: 2, rate: 1.2e-3}
  no_offsets:
    options: {offsets: false}
    training: *dap_lite
dcgu_lite:
  backbone:
    options: {points: none}
    training: {<<: *steady, iterations: 2200, rate: 7.0e-4, seed: 5, validate_on: {frames: 5, crop: 32}, degradation: &up_to_x4 [{op: bicubic, scale: {low: 1.4, high: 4.3}}]}
  shipped:
    training: &dcgu_lite
      <<: *steady
      iterations: 250
      batch: 2
      clip_length: 4
      ema: null
      rate: 3.0e-3
      validate_on: {frames: 5, crop: 32}
      groups: [{prefix: head., rate: 1, frozen: 0}, {prefix: narrow., rate: 1, frozen: 0}, {prefix: "", rate: 0, frozen: 0}]
      degradation: *up_to_x4
  square:
    options: {points: square}
    training: *dcgu_lite
ada_lite:
  supervised:                   # stage 1, both networks together
    training: &ada_lite
      <<: *steady
      iterations: 900
      batch: 2
      clip_length: 5
      losses: [{kind: psnr, weight: 0.01}, {kind: l1, weight: 1, of: between}]
      degradation: [*every_second, {op: bicubic, scale: 4}]
  shipped:                      # stage 2 and, when restoring, stage 3
    training:
      <<: *ada_lite
      iterations: 100
      crop: 48
      rate: 1.0e-4
      warmup: 5
      ema: null
      degradation:
        - *every_second
        - op: choice
          of:
            - {share: 0.6, steps: [{op: bicubic, scale: 4}]}
            - {share: 0.4, steps: [{op: anisotropic, sigma_x: {low: 1.5, high: 4}, sigma_y: {low: 1.5, high: 4}, theta: {low: -3.141593, high: 3.141593}, size: 21, scale: 4}]}
      meta: {steps: 3, rate: 0.01, order: 1}
    adaptation: &ada_lite_adapts {steps: 20, rate: 3.0e-4, optimiser: adam, kernel: diagnosed}
  adapting: {adaptation: *ada_lite_adapts}   # not trained: the weights of its start, with stage 3
  fixed: {}                     # and without it
seem_lite:                      # the paper's efficient tuning: the backbone is frozen
  shipped:
    training: &seem_lite {<<: *steady, iterations: 150, batch: 2, clip_length: 6, rate: 1.5e-4, warmup: 10, ema: null, groups: *seem_only}
  zeroed:
    options: {zeroed: true}
    training: *seem_lite
rdg_lite:
  shipped:
    training: &rdg_lite {<<: *steady, iterations: 700, batch: 2, clip_length: 6, rate: 1.2e-3}
  short:
    training: &rdg_short {<<: *rdg_lite, iterations: 150, warmup: 10, ema: null}
  zeroed:
    options: {zeroed: true}
    training: *rdg_short
sdatc_lite:
  shipped:
    training: &sdatc_lite
      <<: *steady
      iterations: 700
      batch: 2
      clip_length: 5
      rate: 1.5e-3
      groups: &lite_frozen [{prefix: backward_trunk., rate: 0, frozen: 0}, {prefix: forward_trunk., rate: 0, frozen: 0}, {prefix: last., rate: 0, frozen: 0}]
      losses: [&residual {kind: own, of: residual, weight: 0.02}, {kind: l1, weight: 1}, {kind: texture, weight: 0.4}]
  no_dcm:
    options: {dcm: false}
    training: *sdatc_lite
star_lite:
  shipped:
    training: {<<: *sdatc_lite, losses: [*residual, {kind: own, of: frequency, weight: 0.02}, {kind: l1, weight: 1}, {kind: texture, weight: 0.55}]}
