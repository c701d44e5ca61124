"""Keeps the outputs of stages safe in DVC's cache and in its remote.

Read `cache.py` first: it finds an output's files in the cache by their hashes, and checks them.

- `unrecorded.py` keeps the outputs of a stage that has ended, until DVC has recorded them.
- `uploads.py` sends outputs to the remote, and `remote.py` downloads them. `remote_config.py` makes
  plain `dvc pull` check its downloads too.
- `integrity.py` finds damaged outputs, and replaces them from the cache or the remote.
- `user_files.py` stops a command before it deletes a user's file that lies in an output.
- `sent_files.py` decides which untracked files may go to a job or to a worker. `package.py` has
  this project's own files and requirements, for a cluster that lacks them.
- `space.py` estimates the disk space that a run needs. It asks `corpus_sizes.py` for the size of
  the footage, `growth.py` for the shards that new footage changes, and `cache_copies.py`
  whether DVC copies the outputs.
"""
