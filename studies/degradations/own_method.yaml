ringing_x4:                       # of the study `own_method`: a step of your own, then two of ours
  - {op: own, code: "networks/own_method/degradation.py:ring", takes: frame, options: {cutoff: {low: 0.1, high: 0.2}}}
  - {op: bicubic, scale: 4}
  - {op: gaussian_noise, sigma: {low: 0, high: 5}, grey: 0}
