# Recipes of degradations by name: the steps from HR to LR (pipelines/params/degradations.py, docs/degradations.md).
# The list `degradations` in params.yaml selects the ones to use.

bi_x1_5: [{op: bicubic, scale: 1.5}]
bi_x2: [{op: bicubic, scale: 2}]
bi_x2_5: [{op: bicubic, scale: 2.5}]
bi_x3: [{op: bicubic, scale: 3}]
bi_x3_5: [{op: bicubic, scale: 3.5}]
bi_x4: [{op: bicubic, scale: 4}]
bi_x8: [{op: bicubic, scale: 8}]
bi_x12: [{op: bicubic, scale: 12}]
# Two conventions are called BD x4. Networks trained on one lose several dB on the other.
bd_x4: [{op: gaussian, sigma: 1.6, scale: 4, convention: basicvsr}]
bd_duf_x4: [{op: gaussian, sigma: 1.6, scale: 4, convention: duf}]
# Less and more blur than bd_x4, for a curve.
bd08_x4: [{op: gaussian, sigma: 0.8, scale: 4, convention: basicvsr}]
bd24_x4: [{op: gaussian, sigma: 2.4, scale: 4, convention: basicvsr}]
aniso_x4:
  - &aniso {op: anisotropic, sigma_x: {low: 0.2, high: 5}, sigma_y: {low: 0.2, high: 5}, theta: {low: -3.141593, high: 3.141593}, size: 21, scale: 4}
aniso_x4_t2:                    # space-time: keeps every second frame; `_mean` averages it with its two neighbours
  - &second {op: temporal, factor: 2, window: 1}
  - *aniso
aniso_x4_t2_mean: [&mean {op: temporal, factor: 2, window: 3}, *aniso]
bi_x4_t2: [*second, {op: bicubic, scale: 4}]
bi_x4_t2_mean: [*mean, {op: bicubic, scale: 4}]
iso16_x4_t2: [*second, &iso16 {op: anisotropic, sigma_x: 1.6, sigma_y: 1.6, theta: 0, size: 21, scale: 4}]
iso16_x4_t2_mean: [*mean, *iso16]
iso24_x4_t2: [*second, &iso24 {op: anisotropic, sigma_x: 2.4, sigma_y: 2.4, theta: 0, size: 21, scale: 4}]
iso24_x4_t2_mean: [*mean, *iso24]
crf15_x4: [{op: bicubic, scale: 4}, {op: x264, crf: 15, preset: medium}]
crf25_x4: [{op: bicubic, scale: 4}, {op: x264, crf: 25, preset: medium}]
crf35_x4: [{op: bicubic, scale: 4}, {op: x264, crf: 35, preset: medium}]
# Other codecs, each about as strong as x264 at CRF 25.
hevc_x4: [{op: bicubic, scale: 4}, {op: x265, crf: 27, preset: medium}]
vp9_x4: [{op: bicubic, scale: 4}, {op: vp9, crf: 41, preset: 4}]
av1_x4: [{op: bicubic, scale: 4}, {op: av1, crf: 40, preset: 6}]
mpeg2_x4: [{op: bicubic, scale: 4}, {op: mpeg2, crf: 6}]
crf_mixed_x4:                   # one of these three for each clip
  - {op: bicubic, scale: 4}
  - op: choice
    of:
      - {share: 0.333333, steps: [{op: x264, crf: 15, preset: medium}]}
      - {share: 0.333333, steps: [{op: x264, crf: 25, preset: medium}]}
      - {share: 0.333334, steps: [{op: x264, crf: 35, preset: medium}]}
bitrate_x4:                     # bits per frame, because fps is 1
  - {op: bicubic, scale: 4}
  - {op: x264, bit_rate: {low: 10000, high: 100000}, preset: medium, fps: 1}
realworld_x4: &realworld        # RealBasicVSR: second-order degradation whose parameters change from frame to frame by a random walk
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
realworld_image_x4:             # Real-ESRGAN: the same for single images, with constant parameters for a clip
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
mostly_bi_x4:                   # one of the default comparison's degradations for each clip; its initial checkpoints learn this
  - op: choice
    of:
      - {share: 0.7, steps: [{op: bicubic, scale: 4}]}
      - {share: 0.1, steps: [{op: gaussian, sigma: 1.6, scale: 4, convention: basicvsr}]}
      - {share: 0.1, steps: [*aniso]}
      - {share: 0.1, steps: [{op: bicubic, scale: 4}, {op: x264, crf: 25, preset: medium}]}
mixed_x4:                       # from clean to ruined, one kind for each clip
  - op: choice
    of:
      - {share: 0.12, steps: [{op: bicubic, scale: 4}]}
      - share: 0.23
        steps:
          - {op: bicubic, scale: 4}
          - &any_crf
            op: choice
            of:
              - {share: 0.2, steps: [{op: x264, crf: 18, preset: medium}]}
              - {share: 0.2, steps: [{op: x264, crf: 23, preset: medium}]}
              - {share: 0.2, steps: [{op: x264, crf: 27, preset: medium}]}
              - {share: 0.2, steps: [{op: x264, crf: 31, preset: medium}]}
              - {share: 0.2, steps: [{op: x264, crf: 36, preset: medium}]}
      - share: 0.5
        steps: &blurred
          - {op: blur, shares: {iso: 0.7, aniso: 0.3}, smallest: 21, largest: 21, sigma: {low: 0.2, high: 4}, theta: {low: -3.141593, high: 3.141593}}
          - {op: choice, of: [{share: 0.7, steps: [{op: bicubic, scale: 4}]}, {share: 0.3, steps: [*fit]}]}
          - op: choice
            of:
              - {share: 0.2, steps: []}
              - {share: 0.4, steps: [{op: gaussian_noise, sigma: {low: 0.5, high: 5}, grey: 0.4}]}
              - {share: 0.3, steps: [{op: gaussian_noise, sigma: {low: 5, high: 15}, grey: 0.4}]}
              - {share: 0.1, steps: [{op: poisson_noise, scale: {low: 0.05, high: 1}, grey: 0.4}]}
          - op: choice
            of:
              - {share: 0.2, steps: []}
              - {share: 0.6, steps: [*any_crf]}
              - {share: 0.1, steps: [{op: mpeg4, bit_rate: {low: 1500, high: 6000}, fps: 1}]}
              - {share: 0.1, steps: [*image_jpeg]}
      - {share: 0.15, steps: *realworld}
everyday_x4:                    # the same kinds with more and heavier compression; the weights `lite_blind` were last trained under it
  - op: choice
    of:
      - {share: 0.17, steps: [{op: bicubic, scale: 4}]}
      - {share: 0.25, steps: [{op: bicubic, scale: 4}, *any_crf]}
      - {share: 0.08, steps: [{op: bicubic, scale: 4}, {op: x264, crf: 34, preset: medium}]}
      - {share: 0.05, steps: [{op: bicubic, scale: 4}, {op: x264, crf: 39, preset: medium}]}
      - {share: 0.3, steps: *blurred}
      - {share: 0.15, steps: *realworld}
video_x4:                       # mostly compression, after several downscalers; the weights `lite_video` were trained under it
  - op: choice
    of:
      - {share: 0.22, steps: [{op: bicubic, scale: 4}]}
      - {share: 0.06, steps: [*fit]}
      - {share: 0.27, steps: [{op: bicubic, scale: 4}, *any_crf]}
      - {share: 0.05, steps: [*fit, *any_crf]}
      - {share: 0.07, steps: [{op: bicubic, scale: 4}, {op: x264, crf: 34, preset: medium}]}
      - {share: 0.08, steps: [{op: bicubic, scale: 4}, &grain {op: gaussian_noise, sigma: {low: 1, high: 8}, grey: 0.6}, {op: mpeg4, bit_rate: {low: 1500, high: 6000}, fps: 1}]}
      - {share: 0.17, steps: *blurred}
      - {share: 0.08, steps: *realworld}
video_x2:                       # likewise for `lite_fast`
  - op: choice
    of:
      - {share: 0.85, steps: [{op: bicubic, scale: 2}]}
      - {share: 0.15, steps: [{op: fit, scale: 2, modes: *modes}]}
  - op: choice
    of:
      - {share: 0.2, steps: []}
      - {share: 0.55, steps: [*any_crf]}
      - {share: 0.05, steps: [*grain, *any_crf]}
      - {share: 0.2, steps: [*grain, {op: mpeg4, bit_rate: {low: 4000, high: 20000}, fps: 1}]}
codecs_x2:                      # likewise for `lite_fast_v2`, with five codecs
  - op: choice
    of:
      - {share: 0.85, steps: [{op: bicubic, scale: 2}]}
      - {share: 0.15, steps: [{op: fit, scale: 2, modes: *modes}]}
  - op: choice
    of:
      - {share: 0.8, steps: []}
      - {share: 0.2, steps: [*grain]}
  - op: choice
    of:
      - {share: 0.2, steps: []}
      - {share: 0.32, steps: [{op: x264, crf: {low: 17, high: 35}, preset: medium}]}
      - {share: 0.14, steps: [{op: x265, crf: {low: 19, high: 36}, preset: medium}]}
      - {share: 0.1, steps: [{op: vp9, crf: {low: 24, high: 55}, preset: 4}]}
      - {share: 0.1, steps: [{op: av1, crf: {low: 24, high: 55}, preset: 6}]}
      - {share: 0.14, steps: [{op: mpeg2, crf: {low: 2, high: 10}}]}
