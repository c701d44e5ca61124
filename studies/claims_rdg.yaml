# RDG's claims, on RDG-S and SAFMN at their published sizes; for two cores
#
# `collage` has no G-buffers, so both are trained on `parallax`, the synthetic 3D scenes of our own renderer. These are rendered with noise
# in the lighting, but none in the buffers. The control keeps all layers and the motion vectors, and gets zeros for depth, normals and albedo.
#
# There are two test sets: `path_traced` has 18 clips from our renderer, and `blender` is one shot rendered by Blender's Cycles.
#
# In our renderer, a frame is exactly albedo × shading, so the albedo would give the answer away. The study therefore varies the buffers to
# imitate other renderers.

corpora:                          # `collage` and Vid4 have no G-buffers
  path_traced: {kind: parallax, source: data/code/parallax.json, seed: 12, height: 192, width: 256, frames: 10,
                rendered: {scale: 4, noise: 0.1, varied: 0.9}, clips: {train: 150, validation: 12, test: 18}}

experiments:
  rdg_full_1: {method: rdg_s, profile: claims, corpus: path_traced, degradation: rendered, prior: rendered, start: scratch, seed: 1}
  rdg_full_2: {method: rdg_s, profile: claims, corpus: path_traced, degradation: rendered, prior: rendered, start: scratch, seed: 2}
  rdg_full_3: {method: rdg_s, profile: claims, corpus: path_traced, degradation: rendered, prior: rendered, start: scratch, seed: 3}
  rdg_motion_1: {method: rdg_s, profile: claims_motion, corpus: path_traced, degradation: rendered, prior: rendered, start: scratch, seed: 1}
  rdg_motion_2: {method: rdg_s, profile: claims_motion, corpus: path_traced, degradation: rendered, prior: rendered, start: scratch, seed: 2}
  rdg_motion_3: {method: rdg_s, profile: claims_motion, corpus: path_traced, degradation: rendered, prior: rendered, start: scratch, seed: 3}
  rdg_safmn_1: {method: safmn, profile: claims, corpus: path_traced, degradation: rendered, prior: none, start: scratch, seed: 1}
  rdg_safmn_2: {method: safmn, profile: claims, corpus: path_traced, degradation: rendered, prior: none, start: scratch, seed: 2}
  rdg_safmn_3: {method: safmn, profile: claims, corpus: path_traced, degradation: rendered, prior: none, start: scratch, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    path_traced: {split: test, passes: {window: 100, overlap: 10}, protocols: [rendering], metrics: [psnr, ssim]}
  degradations: [rendered]

cells: named

suites:
  claims_rdg:
    title: RDG-S with and without its buffers, first seeds
    methods: [bicubic, rdg_safmn_1, rdg_motion_1, rdg_full_1]
    corpora: [path_traced]
    degradations: [rendered]
    metrics: [psnr, ssim]

claims:                           # each is judged on every tested corpus separately, because renderers differ
  rdg_buffers: {title: "RDG's depth, normals and albedo help", with: [rdg_full_1, rdg_full_2, rdg_full_3],
                without: [rdg_motion_1, rdg_motion_2, rdg_motion_3], degradation: rendered, metric: psnr, margin: 0.05, by_corpus: true}
  rdg_over_safmn: {title: RDG-S beats SAFMN, with: [rdg_full_1, rdg_full_2, rdg_full_3],
                   without: [rdg_safmn_1, rdg_safmn_2, rdg_safmn_3], degradation: rendered, metric: psnr, margin: 0.05, by_corpus: true,
                   published: {with: 29.37, without: 29.33, source: results}}
