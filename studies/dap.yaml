# DAP at paper size: online restoration (Fuoli et al., WACV 2023)

corpora:
  reds: {kind: reds, source: datasets/REDS, partition: reds4}
  vimeo90k: {kind: vimeo90k, source: datasets/vimeo_septuplet}
  udm10: {kind: udm10, source: datasets/UDM10}

degradations: [bi_x4, bd_x4]

experiments:
  dap_64_reds: {method: dap_64, profile: published, corpus: reds, degradation: bi_x4, prior: none, start: scratch}
  dap_128_reds: {method: dap_128, profile: published, corpus: reds, degradation: bi_x4, prior: none, start: scratch}
  dap_128_vimeo: {method: dap_128, profile: vimeo, corpus: vimeo90k, degradation: bd_x4, prior: none, start: scratch}
  dap_none: {method: dap_64, profile: none, corpus: reds, degradation: bi_x4, prior: none, start: scratch}
  dap_attention: {method: dap_64, profile: attention, corpus: reds, degradation: bi_x4, prior: none, start: scratch}
  dap_offsets: {method: dap_64, profile: offsets, corpus: reds, degradation: bi_x4, prior: none, start: scratch}
  dap_offsets_pyramid: {method: dap_64, profile: offsets_pyramid, corpus: reds, degradation: bi_x4, prior: none, start: scratch}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  edvr_m_reds: {method: edvr_m, profile: published, prior: none, weights: edvr_m_reds4}
  basicvsr_reds: {method: basicvsr, profile: published, prior: none, weights: basicvsr_reds4}
  plusplus_reds: {method: basicvsr_plusplus, profile: published, prior: none, weights: basicvsr_plusplus_reds4}
  edvr_l_reds: {method: edvr_l, profile: published, prior: none, weights: edvr_l_reds4}
  iconvsr_reds: {method: iconvsr, profile: published, prior: none, weights: iconvsr_reds4}
  basicvsr_bd: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bd}
  iconvsr_bd: {method: iconvsr, profile: vimeo, prior: none, weights: iconvsr_vimeo90k_bd}
  plusplus_bd: {method: basicvsr_plusplus, profile: vimeo, prior: none, weights: basicvsr_plusplus_vimeo90k_bd}

tests:
  corpora:
    reds: {split: test, passes: {window: 100, overlap: 10}, protocols: [reds4], metrics: [psnr, ssim]}
    udm10: {split: test, passes: {window: 32, overlap: 5}, protocols: [udm10], metrics: [psnr, ssim]}
    vimeo90k: {split: test, keep_frames: false, passes: {window: 7, overlap: 0, mirrored: true}, protocols: [vimeo90k_t, vimeo90k_rgb, vimeo90k_fast_rgb,
               vimeo90k_medium_rgb, vimeo90k_slow_rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4, bd_x4]

cells: named

suites:
  dap_ablations:
    title: DAP, ablation
    methods: [dap_none, dap_attention, dap_offsets, dap_offsets_pyramid, dap_64_reds, dap_128_reds]
    corpora: [reds]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  dap_reds4:
    title: DAP, results on REDS4
    methods: [bicubic, dap_128_reds, edvr_m_reds, edvr_l_reds, basicvsr_reds, iconvsr_reds, plusplus_reds]
    corpora: [reds]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  dap_bd:
    title: DAP, results under blur and decimation
    methods: [bicubic, dap_128_vimeo, basicvsr_bd, iconvsr_bd, plusplus_bd]
    corpora: [udm10, vimeo90k]
    degradations: [bd_x4]
    metrics: [psnr, ssim]

claims:
  dap_alignment: {title: DAP's offsets with the pyramid beat none, with: dap_offsets_pyramid, without: dap_none,
                  corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 29.66, without: 28.59, source: ablation}}
  dap_pyramid: {title: DAP's pyramid adds to its offsets, with: dap_offsets_pyramid, without: dap_offsets,
                corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 29.66, without: 29.50, source: ablation}}
  dap_added_attention: {title: DAP's attention adds to offsets and pyramid, with: dap_64_reds, without: dap_offsets_pyramid,
                        corpus: reds, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 29.97, without: 29.66, source: ablation}}
