"""The write-ahead log (WAL): its files, and the encoding of the values and rows in its records.

- `log.py` stores the WAL, `log_segment.py` implements docs/specifications/log-format.md, and `log_recovery.py`
  distinguishes a torn tail from corruption. The Raft log uses the same files.
- DuckDB's own WAL is disabled, so a commit needs one fsync instead of two, and concurrent commits share it
  (`group_sync.py`).
- `value_codec.py` encodes a statement's parameters, and `rows.py` its input rows. `storage/operations.py` combines
  them with the statement into a record, and replays that.

Start with `log.py`.
It may import `adapter`, `disk` and the layers below.
"""
