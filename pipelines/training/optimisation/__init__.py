"""The Muon optimiser, and the selection of the best weights of a training."""
