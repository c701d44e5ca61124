"""Other tools as methods: their results on disk, their commands, and how what they made fits the ground truth."""
