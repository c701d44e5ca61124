"""Tells DVC which code each stage depends on, so that an edit reruns only the stages it affects.

A stage does not depend on source files directly, but on *fingerprints*: small JSON files in
`data/code` that list source files, each with a hash of its code. Read `fingerprints.py` first. It
computes and writes them for every stage, network, recipe and profile.

- `code_deps.py` says which of our source files can change a result, and which are left out.
- `imports.py` finds those files by following imports. `syntax.py` parses a single file: it lists its
  imports, and hashes its code without comments and docstrings.
- `of_own_code.py` adds a user's own code to a fingerprint. `named_files.py` finds the data files
  that such code or its options name, and `read_paths.py` those whose paths it builds.
- `snapshots.py` copies the user's files behind a fingerprint, which `used_files.py` lists.
  `our_code.py` compares the modules of a checkout that a stage's processes import.
"""
