"""The loss: errors in the differences between neighbouring pixels, which blur and ripples cause."""


def edge_loss(restored, truth):
    """Compare two batches of frames (N, 3, H, W), and return one number."""
    error = restored - truth
    return error.diff(dim=-1).abs().mean() + error.diff(dim=-2).abs().mean()
