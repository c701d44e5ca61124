# SEEM's claims, on a small BasicVSR with SAM 2.1's masks; for two cores
#
# The experiment is much smaller than the paper's: SEEM's channel attention has one hidden unit, the training has only 150 clips, and SAM
# segments their 80×80 frames from a 6×6 grid of points.
#
# The backbone is a BasicVSR with 24 channels and 5 blocks, and takes its flow from DIS. All trainings start from one trained backbone, and
# nothing is frozen. The masks come from SAM 2.1 tiny, which has to be downloaded. There are two controls: the backbone alone, trained for
# the same number of further steps, and SEEM with zeros in place of the masks.
#
# The weights that read the masks are initialised to zero (the option `aided`). A short training keeps most of its random initialisation,
# through which the masks would only add noise. The backbone drifts on long validation clips, so all networks restore six frames at a time,
# as in training.

corpora:                          # few and large frames, because SAM takes seconds for a frame of any size
  collage_large: {kind: collage, source: data/code/parallax.json, seed: 13, height: 320, width: 320, frames: 6, soft: 0.1, restless: 0.15,
                  clips: {train: 150, validation: 8}}
  vid4: {kind: vid4, source: datasets/Vid4}

degradations: [bi_x4]

priors:
  sam_lite: {backend: sam2, weights: sam2.1_hiera_tiny, side: 512, points_per_side: 6, masks_per_point: 3, pred_iou_threshold: 0.5,
             stability_threshold: 0.8, nms_threshold: 0.7, max_masks: 64, batch: 4}

masks:
  sam_lite_collage_large_bi_x4: {prior: sam_lite, frames: lr/collage_large/bi_x4}
  sam_lite_vid4_bi_x4: {prior: sam_lite, frames: lr/vid4/bi_x4}

experiments:
  seem_pretrained: {method: basicvsr, profile: claims_first, corpus: collage_large, degradation: bi_x4, prior: none, start: scratch}
  seem_full_1: {method: seem_basicvsr, profile: claims, corpus: collage_large, degradation: bi_x4, prior: sam_lite, start: seem_pretrained, seed: 1}
  seem_full_2: {method: seem_basicvsr, profile: claims, corpus: collage_large, degradation: bi_x4, prior: sam_lite, start: seem_pretrained, seed: 2}
  seem_full_3: {method: seem_basicvsr, profile: claims, corpus: collage_large, degradation: bi_x4, prior: sam_lite, start: seem_pretrained, seed: 3}
  seem_zeroed_1: {method: seem_basicvsr, profile: claims_zeroed, corpus: collage_large, degradation: bi_x4, prior: sam_lite, start: seem_pretrained, seed: 1}
  seem_zeroed_2: {method: seem_basicvsr, profile: claims_zeroed, corpus: collage_large, degradation: bi_x4, prior: sam_lite, start: seem_pretrained, seed: 2}
  seem_zeroed_3: {method: seem_basicvsr, profile: claims_zeroed, corpus: collage_large, degradation: bi_x4, prior: sam_lite, start: seem_pretrained, seed: 3}
  seem_backbone_1: {method: basicvsr, profile: claims, corpus: collage_large, degradation: bi_x4, prior: none, start: seem_pretrained, seed: 1}
  seem_backbone_2: {method: basicvsr, profile: claims, corpus: collage_large, degradation: bi_x4, prior: none, start: seem_pretrained, seed: 2}
  seem_backbone_3: {method: basicvsr, profile: claims, corpus: collage_large, degradation: bi_x4, prior: none, start: seem_pretrained, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:                            # passes as long as the training's clips: on longer ones the backbone drifts
  corpora:
    vid4: {split: test, passes: {window: 6, overlap: 0}, protocols: [vid4], metrics: [psnr, ssim]}
  degradations: [bi_x4]

cells: named

suites:
  claims_seem:
    title: BasicVSR with and without SEEM, first seeds
    methods: [bicubic, seem_backbone_1, seem_zeroed_1, seem_full_1]
    corpora: [vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]

claims:                           # each is judged on the clips of all tested corpora
  seem_over_backbone: {title: SEEM beats its backbone trained as long, with: [seem_full_1, seem_full_2, seem_full_3],
                       without: [seem_backbone_1, seem_backbone_2, seem_backbone_3], degradation: bi_x4, metric: psnr, margin: 0.05,
                       published: {with: 27.3260, without: 27.2222, source: Table 5},
                       note: The attention of this small SEEM has one hidden unit}
  seem_masks: {title: SAM's masks help SEEM, with: [seem_full_1, seem_full_2, seem_full_3],
               without: [seem_zeroed_1, seem_zeroed_2, seem_zeroed_3], degradation: bi_x4, metric: psnr, margin: 0.05,
               note: The attention of this small SEEM has one hidden unit}
