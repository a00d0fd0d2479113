"""DuckDB files, the DuckDB client and the write-ahead log (WAL). No other package imports `duckdb`.

- `duck.py` wraps the client and translates its exceptions. It loads only the client's compiled core until relations or
  Arrow are needed. `join_barriers.py` keeps its optimizer from miscounting the rows of outer joins.
- `shard.py` attaches shards as `duckraft_s0`, `duckraft_s1`, …, and the reference tables as `duckraft_ref`. A table
  numbers its own shards from 0, and its *placements* map them to files. A new table copies the placements of a table
  with a similar strategy, or else uses the lowest files. Co-located rows are thus in one file, which one DuckDB
  transaction can change, and 100 tables of 4 shards need 4 open files instead of 400. A file need not contain every
  table, and a table of the same name outside the placements is not part of the table.
- `log.py` stores the WAL, `log_segment.py` implements docs/specifications/log-format.md, and `log_recovery.py`
  distinguishes a torn tail from corruption. DuckDB's own WAL is disabled, so a commit needs one fsync instead of two. A
  shard file changes only at checkpoints, each of which records the last applied entry in `duckraft.applied`.
- `operations.py` and `rows.py` encode the contents of an entry: statements with their values, or rows.
- `archive/` stores backups in a directory or on S3.
- `directory.py` defines the layout of the data directory, and the lock that reserves it for one process.

Start with `duck.py` or `log.py`.
It may import only `parser`.
"""
