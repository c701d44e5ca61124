"""The stages that come before any clip is stored or any network is trained.

Read `code.py` first. It writes the fingerprints of the source code, through which DVC notices that
an edit makes a stage stale.

- `source.py` does the same for local footage: it writes one checksum for a corpus's folder.
- `check.py` looks for errors in params.yaml and for missing weights, so that they show at once and
  not after hours of training.
"""
