"""`vsr diagnose` and `vsr pick`: what degraded a video, and which method suits it."""
