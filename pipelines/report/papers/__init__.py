"""Published figures, and whether a result reproduces them."""
