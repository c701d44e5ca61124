# SEEM at paper size: guidance by SAM's masks (Lu et al., 2023)

corpora:
  reds: {kind: reds, source: datasets/REDS, partition: reds4}
  vimeo90k: {kind: vimeo90k, source: datasets/vimeo_septuplet}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [bi_x4]

priors:
  sam: {backend: sam, weights: sam_vit_h, points_per_side: 8, masks_per_point: 1, pred_iou_threshold: 0.88, stability_threshold: 0.95,
        nms_threshold: 0.7, max_masks: 64, batch: 64}

masks:
  sam_reds: {prior: sam, frames: lr/reds/bi_x4}
  sam_vimeo90k: {prior: sam, frames: lr/vimeo90k/bi_x4}
  sam_vid4: {prior: sam, frames: lr/vid4/bi_x4}

experiments:
  seem_edvr_reds: {method: seem_edvr, profile: published, corpus: reds, degradation: bi_x4, prior: sam, start: edvr_m_reds}
  seem_edvr_only: {method: seem_edvr, profile: seem_only, corpus: reds, degradation: bi_x4, prior: sam, start: edvr_m_reds}
  seem_basicvsr_reds: {method: seem_basicvsr, profile: published, corpus: reds, degradation: bi_x4, prior: sam, start: basicvsr_reds}
  seem_edvr_vimeo: {method: seem_edvr, profile: vimeo, corpus: vimeo90k, degradation: bi_x4, prior: sam, start: edvr_l_vimeo}
  seem_basicvsr_vimeo: {method: seem_basicvsr, profile: vimeo, corpus: vimeo90k, degradation: bi_x4, prior: sam, start: basicvsr_vimeo}
  edvr_vimeo_tuned: {method: edvr_l, profile: vimeo_tuned, corpus: vimeo90k, degradation: bi_x4, prior: none, start: edvr_l_vimeo}
  basicvsr_vimeo_tuned: {method: basicvsr, profile: vimeo_tuned, corpus: vimeo90k, degradation: bi_x4, prior: none, start: basicvsr_vimeo}
  seem_forward: {method: seem_basicvsr, profile: vimeo_forward_only, corpus: vimeo90k, degradation: bi_x4, prior: sam, start: basicvsr_vimeo}
  seem_backward: {method: seem_basicvsr, profile: vimeo_backward_only, corpus: vimeo90k, degradation: bi_x4, prior: sam, start: basicvsr_vimeo}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  edvr_m_reds: {method: edvr_m, profile: published, prior: none, weights: edvr_m_reds4}
  edvr_l_vimeo: {method: edvr_l, profile: vimeo, prior: none, weights: edvr_l_vimeo90k_bi}
  basicvsr_reds: {method: basicvsr, profile: published, prior: none, weights: basicvsr_reds4}
  basicvsr_vimeo: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bi}

tests:
  corpora:
    reds: {split: test, passes: {window: 100, overlap: 10}, protocols: [reds4], metrics: [psnr, ssim]}
    vimeo90k: {split: test, keep_frames: false, passes: {window: 7, overlap: 0, mirrored: true}, protocols: [vimeo90k_t, vimeo90k_rgb, vimeo90k_fast_rgb,
               vimeo90k_medium_rgb, vimeo90k_slow_rgb], metrics: [psnr, ssim]}
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
  degradations: [bi_x4]

cells: named

suites:
  seem_reds4:
    title: SEEM, Tables 1 and 2, on REDS4
    methods: [bicubic, edvr_m_reds, seem_edvr_reds, seem_edvr_only, basicvsr_reds, seem_basicvsr_reds]
    corpora: [reds]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  seem_vimeo90k:
    title: SEEM, Tables 3 to 6, trained on Vimeo-90K
    methods: [bicubic, edvr_l_vimeo, edvr_vimeo_tuned, seem_edvr_vimeo, basicvsr_vimeo, basicvsr_vimeo_tuned, seem_forward, seem_backward, seem_basicvsr_vimeo]
    corpora: [vimeo90k, vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]

claims:
  seem_on_basicvsr: {title: SEEM beats BasicVSR trained as long, with: seem_basicvsr_vimeo, without: basicvsr_vimeo_tuned,
                     corpus: vid4, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 27.3260, without: 27.2222, source: Table 5}}
  seem_on_edvr: {title: SEEM beats EDVR trained as long, with: seem_edvr_vimeo, without: edvr_vimeo_tuned,
                 corpus: vid4, degradation: bi_x4, metric: psnr, margin: 0.05, published: {with: 27.3608, without: 27.3460, source: Table 5}}
