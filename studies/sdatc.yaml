# The baselines of SDATC at paper size: compressed video (An et al., 2025)
# SDATC itself has no row, as it cannot start from Stable Diffusion's weights.

corpora:
  reds: {kind: reds, source: datasets/REDS, partition: reds4}
  vid4: {kind: vid4, source: datasets/Vid4}
  udm10: {kind: udm10, source: datasets/UDM10}

degradations: [crf15_x4, crf25_x4, crf35_x4]

starts:
  spynet_published: {network: spynet, corpus: reds, weights: spynet_sintel}

experiments:
  realbasicvsr_first: {method: realbasicvsr, profile: without_gan, corpus: reds, degradation: in_step, prior: none, start: spynet_published}
  realbasicvsr_reds: {method: realbasicvsr, profile: published, corpus: reds, degradation: in_step, prior: none, start: realbasicvsr_first}
  realesrgan_first: {method: realesrgan, profile: without_gan, corpus: reds, degradation: in_step, prior: none, start: scratch}
  realesrgan_reds: {method: realesrgan, profile: published, corpus: reds, degradation: in_step, prior: none, start: realesrgan_first}
  pp_crf15: {method: basicvsr_plusplus, profile: published, corpus: reds, degradation: crf15_x4, prior: none, start: plusplus_reds}
  pp_crf25: {method: basicvsr_plusplus, profile: published, corpus: reds, degradation: crf25_x4, prior: none, start: plusplus_reds}
  pp_crf35: {method: basicvsr_plusplus, profile: published, corpus: reds, degradation: crf35_x4, prior: none, start: plusplus_reds}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  plusplus_reds: {method: basicvsr_plusplus, profile: published, prior: none, weights: basicvsr_plusplus_reds4}
  realbasicvsr_published: {method: realbasicvsr, profile: published, prior: none, weights: realbasicvsr_reds}
  realesrgan_published: {method: realesrgan, profile: published, prior: none, weights: realesrgan_x4plus}

tests:
  corpora:
    reds: {split: test, passes: {window: 100, overlap: 10}, protocols: [reds4, compressed], metrics: [psnr, ssim]}
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
    udm10: {split: test, passes: {window: 32, overlap: 5}, protocols: [udm10], metrics: [psnr, ssim]}
  degradations: [crf15_x4, crf25_x4, crf35_x4]

suites:
  sdatc_results:
    title: SDATC, Table I
    methods: [bicubic, pp_crf15, pp_crf25, pp_crf35, realbasicvsr_published, realesrgan_published, realbasicvsr_reds, realesrgan_reds]
    corpora: [reds, vid4, udm10]
    degradations: [crf15_x4, crf25_x4, crf35_x4]
    metrics: [psnr, ssim]
