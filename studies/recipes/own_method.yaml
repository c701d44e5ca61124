dino_vsr:                         # of the study `own_method`
  small:
    network:
      class: "networks/own_method/network.py:Recurrent"
      scale: 4
      takes: clip
      priors: {features: {channels: 384, stride: 4}}
    options: {width: 24}
    training:
      initial: default
      iterations: 600
      batch: 4
      crop: 16
      clip_length: 6
      rate: 1.0e-3
      optimiser: {code: "networks/own_method/optimiser.py:Lion"}
      schedule: {code: torch.optim.lr_scheduler.MultiStepLR, options: {milestones: [400, 520], gamma: 0.3}}
      augment: [{code: "networks/own_method/augmentation.py:expose", options: {darkest: 0.7}, changes: [lr, hr]}]
      losses:
        - {kind: l1, weight: 1}
        - {kind: own, code: "networks/own_method/loss.py:edge_loss", takes: frame, weight: 0.5}
      precision: float32
      mirror: false
      recompute: false
      clip_gradients: null
      ema: null
      validate_every: 300
      seed: 0
