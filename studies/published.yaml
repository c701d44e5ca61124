# Every pretrained ×4 network on the test sets and degradations that figures are published for; for a GPU
# RDG-S is in the study `rdg`, since it needs rendered scenes.

corpora:
  vid4: {kind: vid4, source: datasets/Vid4}
  reds4: {kind: reds4, source: datasets/REDS4}
  udm10: {kind: udm10, source: datasets/UDM10}
  vimeo90k_t: {kind: vimeo90k, source: datasets/vimeo_test_clean}

degradations: [bi_x4, bd_x4, crf15_x4, crf25_x4, crf35_x4]

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  basicvsr_reds4: {method: basicvsr, profile: published, prior: none, weights: basicvsr_reds4}
  basicvsr_vimeo90k_bi: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bi}
  basicvsr_vimeo90k_bd: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bd}
  basicvsr_reds4_basicsr: {method: basicvsr, profile: published, prior: none, weights: basicvsr_reds4_basicsr}
  basicvsr_vimeo90k_bi_basicsr: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bi_basicsr}
  basicvsr_vimeo90k_bd_basicsr: {method: basicvsr, profile: vimeo, prior: none, weights: basicvsr_vimeo90k_bd_basicsr}
  basicvsr_plusplus_reds4: {method: basicvsr_plusplus, profile: published, prior: none, weights: basicvsr_plusplus_reds4}
  basicvsr_plusplus_vimeo90k_bi: {method: basicvsr_plusplus, profile: vimeo, prior: none, weights: basicvsr_plusplus_vimeo90k_bi}
  basicvsr_plusplus_vimeo90k_bd: {method: basicvsr_plusplus, profile: vimeo, prior: none, weights: basicvsr_plusplus_vimeo90k_bd}
  edvr_l_reds4: {method: edvr_l, profile: published, prior: none, weights: edvr_l_reds4}
  edvr_l_vimeo90k_bi: {method: edvr_l, profile: vimeo, prior: none, weights: edvr_l_vimeo90k_bi}
  edvr_l_reds4_mmagic: {method: edvr_l, profile: published, prior: none, weights: edvr_l_reds4_mmagic}
  edvr_l_reds4_without_tsa_mmagic: {method: edvr_l, profile: without_tsa, prior: none, weights: edvr_l_reds4_without_tsa_mmagic}
  edvr_m_reds4: {method: edvr_m, profile: published, prior: none, weights: edvr_m_reds4}
  edvr_m_reds4_without_tsa: {method: edvr_m, profile: without_tsa, prior: none, weights: edvr_m_reds4_without_tsa}
  edvr_m_reds4_mmagic: {method: edvr_m, profile: published, prior: none, weights: edvr_m_reds4_mmagic}
  edvr_m_reds4_without_tsa_mmagic: {method: edvr_m, profile: without_tsa, prior: none, weights: edvr_m_reds4_without_tsa_mmagic}
  iconvsr_reds4: {method: iconvsr, profile: published, prior: none, weights: iconvsr_reds4}
  iconvsr_vimeo90k_bi: {method: iconvsr, profile: vimeo, prior: none, weights: iconvsr_vimeo90k_bi}
  iconvsr_vimeo90k_bd: {method: iconvsr, profile: vimeo, prior: none, weights: iconvsr_vimeo90k_bd}
  realbasicvsr_reds: {method: realbasicvsr, profile: published, prior: none, weights: realbasicvsr_reds}
  realbasicvsr_reds_first_stage: {method: realbasicvsr, profile: without_gan, prior: none, weights: realbasicvsr_reds_first_stage}
  realesr_animevideo_v3: {method: realesr_animevideo, profile: published, prior: none, weights: realesr_animevideo_v3}
  realesr_general_x4v3: {method: realesr_general, profile: published, prior: none, weights: realesr_general_x4v3}
  realesr_general_wdn_x4v3: {method: realesr_general, profile: published, prior: none, weights: realesr_general_wdn_x4v3}
  realesrgan_x4plus: {method: realesrgan, profile: published, prior: none, weights: realesrgan_x4plus}
  safmn_ntire2023: {method: safmn, profile: ntire, prior: none, weights: safmn_ntire2023}
  smfanet_df2k: {method: smfanet, profile: published, prior: none, weights: smfanet_df2k}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
    reds4: {split: test, passes: {window: 100, overlap: 10}, protocols: [reds4, compressed], metrics: [psnr, ssim]}
    udm10: {split: test, passes: {window: 32, overlap: 5}, protocols: [udm10], metrics: [psnr, ssim]}
    vimeo90k_t: {split: test, keep_frames: false, passes: {window: 7, overlap: 0, mirrored: true}, protocols: [vimeo90k_t, vimeo90k_rgb], metrics: [psnr, ssim]}
  degradations: [bi_x4, bd_x4, crf15_x4, crf25_x4, crf35_x4]

cells: named

suites:
  published_bi:
    title: Pretrained networks under BI ×4
    methods: [bicubic, basicvsr_reds4, basicvsr_vimeo90k_bi, basicvsr_reds4_basicsr, basicvsr_vimeo90k_bi_basicsr, basicvsr_plusplus_reds4,
              basicvsr_plusplus_vimeo90k_bi, edvr_l_reds4, edvr_l_vimeo90k_bi, edvr_l_reds4_mmagic, edvr_l_reds4_without_tsa_mmagic,
              edvr_m_reds4, edvr_m_reds4_without_tsa, edvr_m_reds4_mmagic, edvr_m_reds4_without_tsa_mmagic, iconvsr_reds4,
              iconvsr_vimeo90k_bi, realbasicvsr_reds, realbasicvsr_reds_first_stage, realesr_animevideo_v3, realesr_general_x4v3,
              realesr_general_wdn_x4v3, realesrgan_x4plus, safmn_ntire2023, smfanet_df2k]
    corpora: [reds4, vimeo90k_t, vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  published_bd:
    title: Pretrained networks under BD ×4
    methods: [bicubic, basicvsr_vimeo90k_bd, basicvsr_vimeo90k_bd_basicsr, basicvsr_plusplus_vimeo90k_bd, iconvsr_vimeo90k_bd]
    corpora: [udm10, vimeo90k_t, vid4]
    degradations: [bd_x4]
    metrics: [psnr, ssim]
  published_crf:
    title: Pretrained networks under H.264
    methods: [bicubic, basicvsr_reds4, basicvsr_vimeo90k_bi, basicvsr_vimeo90k_bd, basicvsr_reds4_basicsr, basicvsr_vimeo90k_bi_basicsr,
              basicvsr_vimeo90k_bd_basicsr, basicvsr_plusplus_reds4, basicvsr_plusplus_vimeo90k_bi, basicvsr_plusplus_vimeo90k_bd,
              edvr_l_reds4, edvr_l_vimeo90k_bi, edvr_l_reds4_mmagic, edvr_l_reds4_without_tsa_mmagic, edvr_m_reds4,
              edvr_m_reds4_without_tsa, edvr_m_reds4_mmagic, edvr_m_reds4_without_tsa_mmagic, iconvsr_reds4, iconvsr_vimeo90k_bi,
              iconvsr_vimeo90k_bd, realbasicvsr_reds, realbasicvsr_reds_first_stage, realesr_animevideo_v3, realesr_general_x4v3,
              realesr_general_wdn_x4v3, realesrgan_x4plus, safmn_ntire2023, smfanet_df2k]
    corpora: [reds4, vid4, udm10]
    degradations: [crf15_x4, crf25_x4, crf35_x4]
    metrics: [psnr, ssim]
