# DCGU's claims, with a cosine search and heads that hold beyond ×4; for two cores
#
# The study compares three upsampling heads for any scale. The backbone is BasicVSR++, as in the paper's tables, but it has 16 channels
# instead of 64 and takes its flow from DIS. Each head is the only upsampler of its network, which is trained from scratch on the scales 1
# to 4. DCGU filters 3×3 LR neighbours, as Meta-SR does. LTE sees 4×4 neighbours, and also mixes channels.
#
# This study sets three options:
#
# - `search: cosine`. The global search subtracts the frame's mean patch from all patches and groups them by a hash. It then compares them
#   by the cosine of one embedding that queries and keys share.
# - `clip_cell: true`. Training has no scale above ×4. At larger scales, the filters and output layers therefore cover the same area of the
#   LR frame as at ×4. DCGU's output layers are dilated for this, and a low-pass filter removes the grid pattern that dilation leaves.
# - `damping: 0.7`. In inference, the backbone's recurrent state is multiplied by this factor from the sixth frame on. Otherwise the state
#   of a network that was trained on short clips keeps growing. The factor was chosen on validation clips.
#
# The configurations at the paper's size train on longer clips, and set only the first two options. The study `claims_dcgu` trains the
# weights `basicvsr_plusplus_dcgu_collage`, on smaller crops and without the three options.
#
# `python -m benchmarks.quality.dcgu` checks a trained DCGU: its gain at ×8, the drift of its state, and the matches of its search.
# With the shipped weights on Vid4, upscaling directly by 8 is hardly better than upscaling by 4 and resizing.

corpora:
  collage_short: {kind: collage, source: data/code/parallax.json, seed: 10, height: 192, width: 192, frames: 8, soft: 0.1, restless: 0.15,
                  clips: {train: 1000, validation: 16}}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [bi_x2, bi_x4, bi_x8]

experiments:
  dcgu2_full_1: {method: basicvsr_plusplus_dcgu, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu2_full_2: {method: basicvsr_plusplus_dcgu, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu2_full_3: {method: basicvsr_plusplus_dcgu, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}
  dcgu2_metasr_1: {method: basicvsr_plusplus_metasr, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu2_metasr_2: {method: basicvsr_plusplus_metasr, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu2_metasr_3: {method: basicvsr_plusplus_metasr, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}
  dcgu2_lte_1: {method: basicvsr_plusplus_lte, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu2_lte_2: {method: basicvsr_plusplus_lte, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu2_lte_3: {method: basicvsr_plusplus_lte, profile: claims_v2, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}
  dcgu2_square_1: {method: basicvsr_plusplus_dcgu, profile: claims_v2_square, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu2_square_2: {method: basicvsr_plusplus_dcgu, profile: claims_v2_square, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu2_square_3: {method: basicvsr_plusplus_dcgu, profile: claims_v2_square, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}
  dcgu2_bicubic_1: {method: basicvsr_plusplus_dcgu, profile: claims_v2_bicubic, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu2_bicubic_2: {method: basicvsr_plusplus_dcgu, profile: claims_v2_bicubic, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu2_bicubic_3: {method: basicvsr_plusplus_dcgu, profile: claims_v2_bicubic, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
  degradations: [bi_x2, bi_x4, bi_x8]

cells: named

suites:
  claims_dcgu_v2:
    title: Upsamplers for any scale, first seeds
    methods: [bicubic, dcgu2_metasr_1, dcgu2_lte_1, dcgu2_square_1, dcgu2_bicubic_1, dcgu2_full_1]
    corpora: [vid4]
    degradations: [bi_x2, bi_x4, bi_x8]
    metrics: [psnr, ssim]

claims:                           # each is judged on the clips of all tested corpora; the published figures are of REDS4
  dcgu2_over_metasr_x2: {title: DCGU beats Meta-SR at ×2, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_metasr_1, dcgu2_metasr_2, dcgu2_metasr_3],
                         degradation: bi_x2, metric: psnr, margin: 0.05, published: {with: 38.55, without: 38.04, source: Table 2}}
  dcgu2_over_metasr_x4: {title: DCGU beats Meta-SR at ×4, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_metasr_1, dcgu2_metasr_2, dcgu2_metasr_3],
                         degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.15, source: Table 2}}
  dcgu2_over_metasr_x8: {title: DCGU beats Meta-SR at ×8, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_metasr_1, dcgu2_metasr_2, dcgu2_metasr_3],
                         degradation: bi_x8, metric: psnr, margin: 0.05, published: {with: 27.46, without: 27.06, source: Table 3}}
  dcgu2_over_lte_x2: {title: DCGU beats LTE at ×2, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_lte_1, dcgu2_lte_2, dcgu2_lte_3],
                      degradation: bi_x2, metric: psnr, margin: 0.05, published: {with: 38.55, without: 38.10, source: Table 2}}
  dcgu2_over_lte_x4: {title: DCGU beats LTE at ×4, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_lte_1, dcgu2_lte_2, dcgu2_lte_3],
                      degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.31, source: Table 2}}
  dcgu2_over_lte_x8: {title: DCGU beats LTE at ×8, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_lte_1, dcgu2_lte_2, dcgu2_lte_3],
                      degradation: bi_x8, metric: psnr, margin: 0.05, published: {with: 27.46, without: 27.20, source: Table 3}}
  dcgu2_search: {title: DCGU's search beats a square window, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_square_1, dcgu2_square_2, dcgu2_square_3],
                 degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.27, source: Table 5},
                 note: "The control lacks the local and global search, their gate and the range filter"}
  dcgu2_context: {title: DCGU's context beats bicubic upsampling, with: [dcgu2_full_1, dcgu2_full_2, dcgu2_full_3], without: [dcgu2_bicubic_1, dcgu2_bicubic_2, dcgu2_bicubic_3],
                  degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.21, source: Table 4}}
