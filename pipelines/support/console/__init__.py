"""What a user reads in the terminal. Nothing here can change a result.

Read `exits.py` first: it turns an error into one sentence and an exit status.

- `logs.py` sends messages to standard error and to a stage's log.
- `progress.py` counts clips and frames. `status.py` passes such progress to `vsr repro` as data, and
  likewise a stage's errors and its reuse of finished work.
- `notes.py` formats remarks about a result, and `spelling.py` finds the name behind a typo.
"""
