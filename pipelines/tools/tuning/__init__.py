"""`vsr tune`: builds and runs a workspace that fine-tunes a network for one clip."""
