"""DVC's stages: their graph, their run keys, and `vsr repro`."""
