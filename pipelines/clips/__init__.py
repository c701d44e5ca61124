"""Footage, and the clip stores into which it is read.

Read `store.py` first. `corpora/` lists the clips of each kind of corpus, `video/` reads and writes
files, and `excerpts/` cuts long videos into clips. `datasets/` downloads published data sets, and
`synthetic/` renders the embedded corpora.
"""
