"""Tools for a user's own files. They use the pipeline, and no stage uses them."""
