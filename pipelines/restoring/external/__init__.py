"""External tools as methods: running them, finding their results, matching the ground truth."""
