# DCGU at paper size: one network for all scales (Huang et al., AAAI 2024)

corpora:
  reds: {kind: reds, source: datasets/REDS, partition: reds4}
  vimeo90k: {kind: vimeo90k, source: datasets/vimeo_septuplet}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [bi_x4, bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x8, bi_x12]

experiments:
  dcgu_reds: {method: basicvsr_dcgu, profile: published, corpus: reds, degradation: in_step, prior: none, start: basicvsr_reds}
  dcgu_vimeo: {method: basicvsr_dcgu, profile: vimeo, corpus: vimeo90k, degradation: in_step, prior: none, start: basicvsr_vimeo}
  pp_dcgu_reds: {method: basicvsr_plusplus_dcgu, profile: published, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_dcgu_vimeo: {method: basicvsr_plusplus_dcgu, profile: vimeo, corpus: vimeo90k, degradation: in_step, prior: none, start: plusplus_vimeo}
  pp_metasr_reds: {method: basicvsr_plusplus_metasr, profile: published, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_liif_reds: {method: basicvsr_plusplus_liif, profile: published, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_lte_reds: {method: basicvsr_plusplus_lte, profile: published, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_context_bicubic: {method: basicvsr_plusplus_dcgu, profile: context_bicubic, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_context_metasr: {method: basicvsr_plusplus_dcgu, profile: context_metasr, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_square: {method: basicvsr_plusplus_dcgu, profile: square, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_lps: {method: basicvsr_plusplus_dcgu, profile: lps, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_lps_gate: {method: basicvsr_plusplus_dcgu, profile: lps_gate, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_deformable: {method: basicvsr_plusplus_dcgu, profile: deformable, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_spatial: {method: basicvsr_plusplus_dcgu, profile: spatial_filter, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}
  pp_distance: {method: basicvsr_plusplus_dcgu, profile: distance, corpus: reds, degradation: in_step, prior: none, start: plusplus_reds}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  basicvsr_reds: {method: basicvsr, profile: published, prior: none, weights: basicvsr_reds4}
  basicvsr_vimeo: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bi}
  plusplus_reds: {method: basicvsr_plusplus, profile: published, prior: none, weights: basicvsr_plusplus_reds4}
  plusplus_vimeo: {method: basicvsr_plusplus, profile: vimeo, prior: none, weights: basicvsr_plusplus_vimeo90k_bi}

tests:
  corpora:
    reds: {split: test, passes: {window: 100, overlap: 10}, protocols: [reds4], metrics: [psnr, ssim]}
    vimeo90k: {split: test, keep_frames: false, passes: {window: 7, overlap: 0, mirrored: true}, protocols: [vimeo90k_t, vimeo90k_rgb, vimeo90k_fast_rgb,
               vimeo90k_medium_rgb, vimeo90k_slow_rgb], metrics: [psnr, ssim]}
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
  degradations: [bi_x4, bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x8, bi_x12]

cells: named

suites:
  dcgu_reds4:
    title: DCGU, Table 1, on REDS4
    methods: [bicubic, basicvsr_reds, dcgu_reds, plusplus_reds, pp_dcgu_reds]
    corpora: [reds]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  dcgu_vimeo90k:
    title: DCGU, Table 1, trained on Vimeo-90K
    methods: [bicubic, basicvsr_vimeo, dcgu_vimeo, plusplus_vimeo, pp_dcgu_vimeo]
    corpora: [vimeo90k, vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  dcgu_scales:
    title: DCGU, Tables 2 and 3, upsamplers for any scale
    methods: [pp_metasr_reds, pp_liif_reds, pp_lte_reds, pp_dcgu_reds]
    corpora: [reds]
    degradations: [bi_x2, bi_x2_5, bi_x3, bi_x3_5, bi_x4, bi_x8, bi_x12]
    metrics: [psnr, ssim]
  dcgu_ablations:
    title: DCGU, Tables 4 to 6, ablations
    methods: [pp_dcgu_reds, pp_context_bicubic, pp_context_metasr, pp_square, pp_lps, pp_lps_gate, pp_deformable, pp_spatial, pp_distance]
    corpora: [reds]
    degradations: [bi_x4]
    metrics: [psnr, ssim]

claims:
  pp_over_metasr_x2: {title: DCGU beats Meta-SR at ×2, with: pp_dcgu_reds, without: pp_metasr_reds,
                      corpus: reds, degradation: bi_x2, metric: psnr, margin: 0.05, published: {with: 38.55, without: 38.04, source: Table 2}}
  pp_over_metasr_x4: {title: DCGU beats Meta-SR at ×4, with: pp_dcgu_reds, without: pp_metasr_reds,
                      corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.15, source: Table 2}}
  pp_over_metasr_x8: {title: DCGU beats Meta-SR at ×8, with: pp_dcgu_reds, without: pp_metasr_reds,
                      corpus: reds, degradation: bi_x8, metric: psnr, margin: 0.05, published: {with: 27.46, without: 27.06, source: Table 3}}
  pp_over_liif_x2: {title: DCGU beats LIIF at ×2, with: pp_dcgu_reds, without: pp_liif_reds,
                    corpus: reds, degradation: bi_x2, metric: psnr, margin: 0.05, published: {with: 38.55, without: 38.07, source: Table 2}}
  pp_over_liif_x4: {title: DCGU beats LIIF at ×4, with: pp_dcgu_reds, without: pp_liif_reds,
                    corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.27, source: Table 2}}
  pp_over_liif_x8: {title: DCGU beats LIIF at ×8, with: pp_dcgu_reds, without: pp_liif_reds,
                    corpus: reds, degradation: bi_x8, metric: psnr, margin: 0.05, published: {with: 27.46, without: 27.19, source: Table 3}}
  pp_over_lte_x2: {title: DCGU beats LTE at ×2, with: pp_dcgu_reds, without: pp_lte_reds,
                   corpus: reds, degradation: bi_x2, metric: psnr, margin: 0.05, published: {with: 38.55, without: 38.10, source: Table 2}}
  pp_over_lte_x4: {title: DCGU beats LTE at ×4, with: pp_dcgu_reds, without: pp_lte_reds,
                   corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.31, source: Table 2}}
  pp_over_lte_x8: {title: DCGU beats LTE at ×8, with: pp_dcgu_reds, without: pp_lte_reds,
                   corpus: reds, degradation: bi_x8, metric: psnr, margin: 0.05, published: {with: 27.46, without: 27.20, source: Table 3}}
  pp_over_bicubic_context: {title: DCGU's context beats bicubic upsampling, with: pp_dcgu_reds, without: pp_context_bicubic,
                            corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.21, source: Table 4}}
  pp_over_metasr_context: {title: DCGU's context beats Meta-SR's upsampling, with: pp_dcgu_reds, without: pp_context_metasr,
                           corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.52, source: Table 4}}
  pp_search: {title: DCGU's search beats a square window, with: pp_dcgu_reds, without: pp_square,
              corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.27, source: Table 5}}
  pp_local_search: {title: DCGU's local search helps, with: pp_lps, without: pp_square,
                    corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.38, without: 32.27, source: Table 5}}
  pp_gate: {title: DCGU's gate helps, with: pp_lps_gate, without: pp_lps,
            corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.45, without: 32.38, source: Table 5}}
  pp_global_search: {title: DCGU's global search helps, with: pp_dcgu_reds, without: pp_lps_gate,
                     corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.45, source: Table 5}}
  pp_over_deformable: {title: DCGU's search beats deformable convolution, with: pp_dcgu_reds, without: pp_deformable,
                       corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.35, source: Table 5}}
  pp_range_filter: {title: DCGU's range filter helps, with: pp_dcgu_reds, without: pp_spatial,
                    corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.48, source: Table 6}}
  pp_over_distance: {title: DCGU's similarity beats a distance, with: pp_dcgu_reds, without: pp_distance,
                     corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 32.57, without: 32.50, source: Table 6}}
