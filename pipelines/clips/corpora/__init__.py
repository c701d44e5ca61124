"""The folder layouts of corpora, on disk or in a bucket, one module each.

A layout is registered by importing it in `pipelines.clips.readers`. It lists the clips that it
finds, after checking names and counts. Damage inside a file shows only when it is read, and then
fails that clip alone.
"""
