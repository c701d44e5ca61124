# Ada-VSR's claims, on its networks at a quarter of their width; for two cores
#
# Ada-VSR has a spatial and a temporal network, here with 16 channels each. They are first trained together under bicubic downscaling. Two
# trainings continue from that checkpoint, on the same blurs and for the same number of steps. One is meta-training with first-order
# gradients, and the other is ordinary supervised training.
#
# - For the claims about meta-training, both results adapt to each test clip by the inner loop of the meta-training. They are given the
#   clip's true blur.
# - The claim about adaptation uses the adaptation of our configuration at the paper's size (the profile `published`): five steps of Adam,
#   with an estimated blur. On validation clips, that gained more than the inner loop. The control is the meta-trained network without
#   adaptation.

corpora:
  collage_short: {kind: collage, source: data/code/parallax.json, seed: 10, height: 192, width: 192, frames: 8, soft: 0.1, restless: 0.15,
                  clips: {train: 1000, validation: 16}}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [aniso_x4_t2]

experiments:
  ada_pretrained: {method: ada_vsr, profile: claims_first, corpus: collage_short, degradation: in_step, prior: none, start: scratch}
  ada_meta_1: {method: ada_vsr, profile: claims_meta, corpus: collage_short, degradation: in_step, prior: none, start: ada_pretrained, seed: 1}
  ada_meta_2: {method: ada_vsr, profile: claims_meta, corpus: collage_short, degradation: in_step, prior: none, start: ada_pretrained, seed: 2}
  ada_meta_3: {method: ada_vsr, profile: claims_meta, corpus: collage_short, degradation: in_step, prior: none, start: ada_pretrained, seed: 3}
  ada_ordinary_1: {method: ada_vsr, profile: claims_supervised, corpus: collage_short, degradation: in_step, prior: none, start: ada_pretrained, seed: 1}
  ada_ordinary_2: {method: ada_vsr, profile: claims_supervised, corpus: collage_short, degradation: in_step, prior: none, start: ada_pretrained, seed: 2}
  ada_ordinary_3: {method: ada_vsr, profile: claims_supervised, corpus: collage_short, degradation: in_step, prior: none, start: ada_pretrained, seed: 3}
  # These are not trained: they adapt their start to each clip.
  ada_internal_1: {method: ada_vsr, profile: claims_internal, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_1}
  ada_internal_2: {method: ada_vsr, profile: claims_internal, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_2}
  ada_internal_3: {method: ada_vsr, profile: claims_internal, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_3}
  ada_meta_1x_1: {method: ada_vsr, profile: claims_1_update, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_1}
  ada_meta_1x_2: {method: ada_vsr, profile: claims_1_update, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_2}
  ada_meta_1x_3: {method: ada_vsr, profile: claims_1_update, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_3}
  ada_meta_3x_1: {method: ada_vsr, profile: claims_3_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_1}
  ada_meta_3x_2: {method: ada_vsr, profile: claims_3_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_2}
  ada_meta_3x_3: {method: ada_vsr, profile: claims_3_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_3}
  ada_meta_10x_1: {method: ada_vsr, profile: claims_10_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_1}
  ada_meta_10x_2: {method: ada_vsr, profile: claims_10_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_2}
  ada_meta_10x_3: {method: ada_vsr, profile: claims_10_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_meta_3}
  ada_ordinary_1x_1: {method: ada_vsr, profile: claims_1_update, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_1}
  ada_ordinary_1x_2: {method: ada_vsr, profile: claims_1_update, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_2}
  ada_ordinary_1x_3: {method: ada_vsr, profile: claims_1_update, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_3}
  ada_ordinary_3x_1: {method: ada_vsr, profile: claims_3_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_1}
  ada_ordinary_3x_2: {method: ada_vsr, profile: claims_3_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_2}
  ada_ordinary_3x_3: {method: ada_vsr, profile: claims_3_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_3}
  ada_ordinary_10x_1: {method: ada_vsr, profile: claims_10_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_1}
  ada_ordinary_10x_2: {method: ada_vsr, profile: claims_10_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_2}
  ada_ordinary_10x_3: {method: ada_vsr, profile: claims_10_updates, corpus: collage_short, degradation: in_step, prior: none, start: ada_ordinary_3}

baselines:
  blend: {method: cascade, profile: linear, prior: none}

tests:
  corpora:
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [space_time], metrics: [psnr, ssim]}
  degradations: [aniso_x4_t2]

cells: named

suites:
  claims_ada_vsr:
    title: Ada-VSR with and without meta-training and adaptation, first seeds
    methods: [blend, ada_ordinary_1, ada_ordinary_10x_1, ada_meta_1, ada_meta_10x_1, ada_internal_1]
    corpora: [vid4]
    degradations: [aniso_x4_t2]
    metrics: [psnr, ssim]

claims:                           # each is judged on the clips of all tested corpora; the paper has no such table
  ada_adaptation: {title: Ada-VSR's adaptation beats none, with: [ada_internal_1, ada_internal_2, ada_internal_3],
                   without: [ada_meta_1, ada_meta_2, ada_meta_3], degradation: aniso_x4_t2, metric: psnr, margin: 0.05}
  ada_inner_loop: {title: Ada-VSR's inner loop beats no adaptation, with: [ada_meta_10x_1, ada_meta_10x_2, ada_meta_10x_3],
                   without: [ada_meta_1, ada_meta_2, ada_meta_3], degradation: aniso_x4_t2, metric: psnr, margin: 0.05,
                   note: Adaptation is given each clip's true blur}
  ada_meta_after_1: {title: Ada-VSR's meta-training helps after 1 update, with: [ada_meta_1x_1, ada_meta_1x_2, ada_meta_1x_3],
                     without: [ada_ordinary_1x_1, ada_ordinary_1x_2, ada_ordinary_1x_3], degradation: aniso_x4_t2, metric: psnr, margin: 0.05,
                     note: Adaptation is given each clip's true blur}
  ada_meta_after_3: {title: Ada-VSR's meta-training helps after 3 updates, with: [ada_meta_3x_1, ada_meta_3x_2, ada_meta_3x_3],
                     without: [ada_ordinary_3x_1, ada_ordinary_3x_2, ada_ordinary_3x_3], degradation: aniso_x4_t2, metric: psnr, margin: 0.05,
                     note: Adaptation is given each clip's true blur}
  ada_meta_after_10: {title: Ada-VSR's meta-training helps after 10 updates, with: [ada_meta_10x_1, ada_meta_10x_2, ada_meta_10x_3],
                      without: [ada_ordinary_10x_1, ada_ordinary_10x_2, ada_ordinary_10x_3], degradation: aniso_x4_t2, metric: psnr, margin: 0.05,
                      note: Adaptation is given each clip's true blur}
