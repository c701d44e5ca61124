"""Writes, checks and downloads files.

Read `atomic.py` first: it publishes an output completely or not at all.

- `ownership.py` remembers which files of a folder we wrote, and refuses to replace any other.
- `digests.py` hashes files. `checks.py` makes sure that a stage checks each stored file only once.
- `downloads.py` fetches files over HTTP, and resumes an interrupted download.
- `shared_lock.py` is a lock that many processes hold at once. Exclusive locks are filelock's.
- `files.py` lets a worker on another node read the files of the machine that started the stage.
  `relay.py` extends that to the processes that a worker forks.
"""
