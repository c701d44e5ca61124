# The methods of seven papers, trained alike on your footage. After an edit, `dvc repro` runs only what it affects.
# docs/comparisons.md explains the keys, and `vsr repro --dry` shows the plan.
version: 3
# Each video gives short excerpts from inside its shots. `hold_out` counts videos; the others are trained on.
corpora:
  footage: {kind: $kind, source: $source, split: train, hold_out: $hold_out,
            excerpts: $excerpts}
# SEEM reads masks; RDG and SDATC read flow. Without downloads: {sam: felzenszwalb, raft: dis}.
priors: $priors
comparisons:
  papers:
    # To add your own network, put its file into networks/ and its name here.
    methods: [dcgu, seem, dap, rdg, ada_vsr, sdatc, star, basicvsr, edvr]
    # $about_size
    size: $size
    corpus: footage
    # All downscale by 4: bicubic; blur; anisotropic kernels; x264 at CRF 25; every second frame. Their steps are in recipes/degradations.yaml.
    degradations: [bi_x4, bd_x4, aniso_x4, crf25_x4, bi_x4_t2]
    # $about_budget It also takes `batch`, `crop` and `clip_length`.
    training: {iterations: $iterations}
    # With several seeds, the table has the spread of each row, and says which leads are significant.
    seeds: [0]
    # These are not trained. `vsr weights` lists more.
    references: [bicubic, lite_clean]
