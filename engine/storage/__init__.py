"""The storage engine keeps the rows of each shard: in its DuckDB file, in memory before that, and findable by key.

- `shard.py` attaches shards as `duckraft_s0`, `duckraft_s1`, …, and the reference tables as `duckraft_ref`. A table
  numbers its own shards from 0, and its *placements* map them to files. A new table copies the placements of a table
  with a similar strategy, or else uses the lowest files. Co-located rows are thus in one file, which one DuckDB
  transaction can change, and 100 tables of 4 shards need 4 open files instead of 400. A file need not contain every
  table, and a table of the same name outside the placements is not part of the table.
- A shard file changes only at checkpoints, each of which records the last applied WAL entry in `duckraft.applied`.
  `operations.py` encodes the statements of an entry, and replays them.
- `store.py` is one shard. It applies commits in the order of the WAL (`commit_log.py`), and writes checkpoints. If
  DuckDB fails to follow the WAL, `supervisor.py` keeps all sessions away until the instance has been restarted.
- Writes by key bypass DuckDB. They go from a transaction's `write_set.py` to the shard's `memtable.py`, which is
  flushed in bulk (`flusher.py`). Queries add its rows to their snapshot (`versions.py`). Point statements read through
  `row_cache.py`, and change batches through `row_reader.py`. Both find a rowid in the key map, and take rows that are
  often fetched from `extent_cache.py`.
- Shards have no DuckDB indexes. `key_map.py` finds rows by a key, and `keyed_writes.py` keeps writes from defeating it.
- `compaction/` frees deleted rows and sorts tables. `rowid_pins.py` keeps it away from open writers.
- A DuckDB snapshot covers one file, so `gate.py` pauses commits while a reader takes snapshots of several shards. That
  takes 0.3 ms for 4 shards, if there was a commit since the previous snapshots.

It knows neither locks nor transactions: its callers decide what may be written, and when.

Start with `store.py`, then `memtable.py`.
It may import `catalog` and the layers below.
"""
