"""`vsr import` against BasicSR itself: how many files are exact (`census`), and `lockstep`."""
