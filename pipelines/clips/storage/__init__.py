"""The format and the writer of clip stores.

`pipelines.clips.store` has the reader and the public names.
"""
