# DCGU's claims, on our reconstruction with BasicVSR++ at a quarter of its width; for two cores

corpora:
  collage_short: {kind: collage, source: data/code/parallax.json, seed: 10, height: 192, width: 192, frames: 8, soft: 0.1, restless: 0.15,
                  clips: {train: 1000, validation: 16}}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [bi_x2, bi_x4, bi_x8]

experiments:
  dcgu_full_1: {method: basicvsr_plusplus_dcgu, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu_full_2: {method: basicvsr_plusplus_dcgu, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu_full_3: {method: basicvsr_plusplus_dcgu, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}
  dcgu_metasr_1: {method: basicvsr_plusplus_metasr, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu_metasr_2: {method: basicvsr_plusplus_metasr, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu_metasr_3: {method: basicvsr_plusplus_metasr, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}
  dcgu_lte_1: {method: basicvsr_plusplus_lte, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu_lte_2: {method: basicvsr_plusplus_lte, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu_lte_3: {method: basicvsr_plusplus_lte, profile: claims, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}
  dcgu_square_1: {method: basicvsr_plusplus_dcgu, profile: claims_square, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 1}
  dcgu_square_2: {method: basicvsr_plusplus_dcgu, profile: claims_square, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 2}
  dcgu_square_3: {method: basicvsr_plusplus_dcgu, profile: claims_square, corpus: collage_short, degradation: in_step, prior: none, start: scratch, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:                            # passes as long as the training's clips: on longer ones the backbone drifts, with every head
  corpora:
    vid4: {split: test, passes: {window: 5, overlap: 0}, protocols: [vid4], metrics: [psnr, ssim]}
  degradations: [bi_x2, bi_x4, bi_x8]

cells: named

suites:
  claims_dcgu:
    title: Upsamplers for any scale, first seeds
    methods: [bicubic, dcgu_metasr_1, dcgu_lte_1, dcgu_square_1, dcgu_full_1]
    corpora: [vid4]
    degradations: [bi_x2, bi_x4, bi_x8]
    metrics: [psnr, ssim]

claims:                           # each is judged on the clips of all tested corpora; the published figures are of REDS4
  dcgu_over_metasr_x2: {title: DCGU beats Meta-SR at ×2, with: [dcgu_full_1, dcgu_full_2, dcgu_full_3], without: [dcgu_metasr_1, dcgu_metasr_2, dcgu_metasr_3],
                        degradation: bi_x2, metric: psnr, margin: 0.05, published: {with: 38.55, without: 38.04, source: Table 2}}
  dcgu_over_metasr_x4: {title: DCGU beats Meta-SR at ×4, with: [dcgu_full_1, dcgu_full_2, dcgu_full_3], without: [dcgu_metasr_1, dcgu_metasr_2, dcgu_metasr_3],
                        degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.15, source: Table 2}}
  dcgu_over_lte_x2: {title: DCGU beats LTE at ×2, with: [dcgu_full_1, dcgu_full_2, dcgu_full_3], without: [dcgu_lte_1, dcgu_lte_2, dcgu_lte_3],
                     degradation: bi_x2, metric: psnr, margin: 0.05, published: {with: 38.55, without: 38.10, source: Table 2}}
  dcgu_over_lte_x4: {title: DCGU beats LTE at ×4, with: [dcgu_full_1, dcgu_full_2, dcgu_full_3], without: [dcgu_lte_1, dcgu_lte_2, dcgu_lte_3],
                     degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.31, source: Table 2}}
