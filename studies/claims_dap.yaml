# DAP's claims, on DAP at half its width; for two cores
#
# The second claim changes two things at once: it adds attention, and it raises the number of samples. The third claim isolates the
# attention, because its control is trained with the plain mean of four samples (the option `uniform`).
#
# The network has the published depth, but 32 channels instead of 64, and three pyramid levels. Unlike the shipped `dap_lite`, it gets no
# help from Lucas-Kanade flow. From random weights, its offsets stay at zero for hundreds of steps. The option `aided` therefore adds three
# aids for a short training, which the paper does not have:
#
# 1. a warping loss on the offsets;
# 2. offset predictors that are initialised to compute a cost volume;
# 3. value projections of the attention that are initialised to the identity.
#
# The first two aids act only on a network that has offsets. The measured effect of the offsets therefore includes the effect of these aids.

corpora:
  collage_short: {kind: collage, source: data/code/parallax.json, seed: 10, height: 192, width: 192, frames: 8, soft: 0.1, restless: 0.15,
                  clips: {train: 1000, validation: 16}}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [bi_x4]

experiments:
  dap_full_1: {method: dap_64, profile: claims, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 1}
  dap_full_2: {method: dap_64, profile: claims, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 2}
  dap_full_3: {method: dap_64, profile: claims, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 3}
  dap_uniform_1: {method: dap_64, profile: claims_uniform, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 1}
  dap_uniform_2: {method: dap_64, profile: claims_uniform, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 2}
  dap_uniform_3: {method: dap_64, profile: claims_uniform, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 3}
  dap_aligned_1: {method: dap_64, profile: claims_offsets, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 1}
  dap_aligned_2: {method: dap_64, profile: claims_offsets, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 2}
  dap_aligned_3: {method: dap_64, profile: claims_offsets, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 3}
  dap_unaligned_1: {method: dap_64, profile: claims_none, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 1}
  dap_unaligned_2: {method: dap_64, profile: claims_none, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 2}
  dap_unaligned_3: {method: dap_64, profile: claims_none, corpus: collage_short, degradation: bi_x4, prior: none, start: scratch, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
  degradations: [bi_x4]

cells: named

suites:
  claims_dap:
    title: DAP with and without its alignment, first seeds
    methods: [bicubic, dap_unaligned_1, dap_aligned_1, dap_uniform_1, dap_full_1]
    corpora: [vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]

claims:                           # each is judged on the clips of all tested corpora; the published figures are of REDS4
  dap_offsets_over_none: {title: DAP's offsets with the pyramid beat none, with: [dap_aligned_1, dap_aligned_2, dap_aligned_3],
                          without: [dap_unaligned_1, dap_unaligned_2, dap_unaligned_3], degradation: bi_x4, metric: psnr, margin: 0.05,
                          published: {with: 29.66, without: 28.59, source: ablation}}
  dap_attention_over_offsets: {title: DAP's attention over four samples beats one sample, with: [dap_full_1, dap_full_2, dap_full_3],
                               without: [dap_aligned_1, dap_aligned_2, dap_aligned_3], degradation: bi_x4, metric: psnr, margin: 0.05,
                               published: {with: 29.97, without: 29.66, source: ablation}}
  dap_attention_over_mean: {title: DAP's attention beats the mean of its four samples, with: [dap_full_1, dap_full_2, dap_full_3],
                            without: [dap_uniform_1, dap_uniform_2, dap_uniform_3], degradation: bi_x4, metric: psnr, margin: 0.05}
