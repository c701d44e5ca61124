"""The layouts of corpora on disk or in a bucket, one module each. Importing one in `pipelines.clips.readers` registers it.

A layout lists the clips that it finds, after checking names and counts. Damage that only reading a file reveals fails that clip
alone, later.
"""
