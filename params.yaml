# The seven papers' methods, BasicVSR and EDVR, trained alike on generated clips and tested under five degradations
#
# All settings that results depend on. After an edit, `dvc repro` runs only the stages that it affects. `vsr add --list` shows more to compare.
version: 3

corpora:                          # HR clips; `vsr init DIR --footage VIDEOS` makes this comparison on your own
  parallax:                       # rendered 3D scenes, unlike the clips of `collage` on which the shipped weights were trained
    kind: parallax
    source: data/code/parallax.json
    seed: 0
    height: 144
    width: 256
    frames: 9
    clips: {train: 8, validation: 1, test: 4}
    rendered: {scale: 4}          # a renderer's LR frames and G-buffers, which the study `systems` tests on

priors:                           # the models that compute SEEM's masks, and the flow of RDG and SDATC
  sam: felzenszwalb               # a classical substitute that needs no download; `sam2_tiny` is SAM 2.1
  raft: dis                       # a classical substitute that needs no download; `raft_small` is RAFT

comparisons:
  papers:
    methods: [dcgu, seem, dap, rdg, ada_vsr, sdatc, star, basicvsr, edvr]
    corpus: parallax
    degradations: [bi_x4, bd_x4, aniso_x4, crf25_x4, bi_x4_t2]
    training: {iterations: 30}    # the default is 150
    validations: 4                # the default is 8
    references: [bicubic, lite_clean]
