# The baselines of STAR at paper size: real-world degradation (Xie et al., 2025)
# STAR itself has no row, as its released denoiser restores nothing without its autoencoder and text encoder.

corpora:
  udm10: {kind: udm10, source: datasets/UDM10}

degradations: [realworld_x4]

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  realbasicvsr_published: {method: realbasicvsr, profile: published, prior: none, weights: realbasicvsr_reds}
  realesrgan_published: {method: realesrgan, profile: published, prior: none, weights: realesrgan_x4plus}

tests:
  corpora:
    udm10: {split: test, passes: {window: 32, overlap: 5}, protocols: [udm10], metrics: [psnr, ssim]}
  degradations: [realworld_x4]

suites:
  star_results:
    title: STAR, Table 1
    methods: [bicubic, realbasicvsr_published, realesrgan_published]
    corpora: [udm10]
    degradations: [realworld_x4]
    metrics: [psnr, ssim]
