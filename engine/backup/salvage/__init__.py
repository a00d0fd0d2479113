"""Salvage copies a database past the WAL records that cannot be replayed, and reports what the copy lacks.

The WAL holds statements, so a later record may depend on what an earlier one did. Skipping only the record that fails
would let later ones change the wrong rows, and stopping there would lose every later commit. Salvage therefore tracks
what each table has lost (`losses.py`), and also omits the transactions that read it (`effects.py`).

A directory's WAL or Raft log is read as if it were an archive (`directories.py`), so one replay serves all three
(`selective_replay.py`). The result has the layout of a restore. Start with `salvage.py`.
"""
