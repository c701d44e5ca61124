"""What networks of every kind share: the base class, the registry, layers, warping and resizing."""
