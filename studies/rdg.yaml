# RDG at paper size: rendered frames, guided by G-buffers (Zheng et al., CVPR 2025)
# Unpack the authors' data set, Meloo/RDG_dataset, into `source`. For your own footage, use `kind: gbuffers`.

corpora:
  game: {kind: rdg, source: ../RDG}

starts:
  spynet_game: {network: spynet, corpus: game, weights: spynet_sintel}

experiments:
  safmn_game: {method: safmn, profile: published, corpus: game, degradation: rendered, prior: none, start: scratch}
  safmn_like_rdg: {method: safmn, profile: like_rdg, corpus: game, degradation: rendered, prior: none, start: scratch}
  smfanet_game: {method: smfanet, profile: published, corpus: game, degradation: rendered, prior: none, start: scratch}
  rdg_game: {method: rdg, profile: published, corpus: game, degradation: rendered, prior: rendered, start: scratch}
  rdg_s_game: {method: rdg_s, profile: published, corpus: game, degradation: rendered, prior: rendered, start: scratch}
  basicvsr_game: {method: basicvsr, profile: reduced, corpus: game, degradation: rendered, prior: none, start: spynet_game}
  plusplus_game: {method: basicvsr_plusplus, profile: reduced, corpus: game, degradation: rendered, prior: none, start: spynet_game}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    game: {split: test, passes: {window: 100, overlap: 10}, protocols: [rendering], metrics: [psnr, ssim]}
  degradations: [rendered]

cells: named

suites:
  rdg_results:
    title: RDG, results
    methods: [bicubic, safmn_game, smfanet_game, basicvsr_game, plusplus_game, rdg_s_game, rdg_game]
    corpora: [game]
    degradations: [rendered]
    metrics: [psnr, ssim]

claims:
  rdg_s_over_safmn: {title: RDG-S beats SAFMN, with: rdg_s_game, without: safmn_like_rdg,
                     corpus: game, degradation: rendered, metric: psnr, margin: 0.05, published: {with: 29.37, without: 29.33, source: results}}
