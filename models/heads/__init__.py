"""Upsampling heads for arbitrary scales, see `models.backbones.any_scale.Head`."""
