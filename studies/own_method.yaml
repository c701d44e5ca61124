# A whole new method in the workspace's own code, with and without DINOv2's features; for two cores
#
# Its code is in networks/own_method/, one file per piece. `dvc repro` downloads DINOv2 (facebook/dinov2-small, 88 MB), and trains three
# seeds with its features and three with zeros in their place.
#
# With the features, PSNR was 0.30 dB higher (95 % interval: 0.11 to 0.48 dB), and a frame took 50 ms instead of 3. The study took 4 minutes
# on two cores of an EPYC. The corpus is synthetic and the network tiny, so this says nothing about DINOv2 in general. In a pilot with 30
# training clips and one seed, the features were about 0.2 dB worse than zeros.

corpora:
  photos: {kind: collage, source: data/code/parallax.json, seed: 21, height: 192, width: 192, frames: 6, clips: {train: 100, validation: 6, test: 16}}

degradations: [ringing_x4]

priors:                           # the first downloads DINOv2 from huggingface.co; the second is its control, zeros of the same shape
  dino: {backend: own, code: "networks/own_method/prior.py:Dino", options: {model: facebook/dinov2-small}, takes: frame, stride: 4, batch: 6}
  blank: {backend: own, code: "networks/own_method/prior.py:blank", takes: frame, stride: 4}

experiments:
  dino_1: {method: dino_vsr, profile: small, corpus: photos, degradation: ringing_x4, prior: dino, start: scratch, seed: 1}
  dino_2: {method: dino_vsr, profile: small, corpus: photos, degradation: ringing_x4, prior: dino, start: scratch, seed: 2}
  dino_3: {method: dino_vsr, profile: small, corpus: photos, degradation: ringing_x4, prior: dino, start: scratch, seed: 3}
  blank_1: {method: dino_vsr, profile: small, corpus: photos, degradation: ringing_x4, prior: blank, start: scratch, seed: 1}
  blank_2: {method: dino_vsr, profile: small, corpus: photos, degradation: ringing_x4, prior: blank, start: scratch, seed: 2}
  blank_3: {method: dino_vsr, profile: small, corpus: photos, degradation: ringing_x4, prior: blank, start: scratch, seed: 3}

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}

tests:
  corpora:
    photos: {split: test, passes: {window: 6, overlap: 0}, protocols: [y], metrics: [psnr, ssim]}
  degradations: [ringing_x4]

cells: named

suites:
  own_method:
    title: A small recurrent network with and without DINOv2's features, first seeds
    methods: [bicubic, blank_1, dino_1]
    corpora: [photos]
    degradations: [ringing_x4]
    metrics: [psnr, ssim]

claims:
  dino_helps: {title: DINOv2's features help, with: [dino_1, dino_2, dino_3], without: [blank_1, blank_2, blank_3],
               corpus: photos, degradation: ringing_x4, metric: psnr, margin: 0.05}
