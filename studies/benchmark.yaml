# Pretrained networks on Vid4, beside their published figures; for a laptop

corpora:
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [bi_x4]

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  basicvsr_plusplus_vimeo90k_bi: {method: basicvsr_plusplus, profile: vimeo, prior: none, weights: basicvsr_plusplus_vimeo90k_bi}
  iconvsr_vimeo90k_bi: {method: iconvsr, profile: vimeo, prior: none, weights: iconvsr_vimeo90k_bi}
  basicvsr_vimeo90k_bi_basicsr: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bi_basicsr}
  lite_clean: {method: lite, profile: shipped, prior: none, weights: lite_clean}
  lite_video_v2: {method: lite_video_v2, profile: shipped, prior: none, weights: lite_video_v2}
  smfanet_df2k: {method: smfanet, profile: published, prior: none, weights: smfanet_df2k}
  safmn_ntire2023: {method: safmn, profile: ntire, prior: none, weights: safmn_ntire2023}
  realesr_general_x4v3: {method: realesr_general, profile: published, prior: none, weights: realesr_general_x4v3}
  realesr_animevideo_v3: {method: realesr_animevideo, profile: published, prior: none, weights: realesr_animevideo_v3}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim, lpips_vgg], sparse: {lpips_vgg: 34}, optional: [lpips_vgg]}
  degradations: [bi_x4]

cells: named

suites:
  benchmark:
    title: Pretrained networks on Vid4 under BI ×4
    methods: [bicubic, basicvsr_plusplus_vimeo90k_bi, iconvsr_vimeo90k_bi, basicvsr_vimeo90k_bi_basicsr, lite_clean, lite_video_v2,
              smfanet_df2k, safmn_ntire2023, realesr_general_x4v3, realesr_animevideo_v3]
    corpora: [vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim, lpips_vgg]
