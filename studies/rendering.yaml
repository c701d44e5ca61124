# Rendered at low resolution, guided by the renderer's buffers or not

corpora:
  parallax: {kind: parallax, source: data/code/parallax.json, seed: 0, height: 216, width: 384, frames: 20, clips: {train: 12, validation: 2, test: 4}, rendered: {scale: 4}}

experiments:
  basicvsr_rendered: {method: basicvsr, profile: small, corpus: parallax, degradation: rendered, prior: none, start: scratch}
  safmn_rendered: {method: safmn, profile: small, corpus: parallax, degradation: rendered, prior: none, start: scratch}
  smfanet_rendered: {method: smfanet, profile: small, corpus: parallax, degradation: rendered, prior: none, start: scratch}
  rdg_rendered: {method: rdg, profile: small, corpus: parallax, degradation: rendered, prior: rendered, start: scratch}
  rdg_s_rendered: {method: rdg_s, profile: small, corpus: parallax, degradation: rendered, prior: rendered, start: scratch}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    parallax: {split: test, passes: {window: 100, overlap: 10}, protocols: [y, rgb], metrics: [psnr, ssim]}
  degradations: [rendered]

cells: named

suites:
  rendering:
    title: Rendered at low resolution, guided by the renderer's buffers or not
    methods: [bicubic, safmn_rendered, smfanet_rendered, basicvsr_rendered, rdg_s_rendered, rdg_rendered]
    corpora: [parallax]
    degradations: [rendered]
    metrics: [psnr, ssim]
