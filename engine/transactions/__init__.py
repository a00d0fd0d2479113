"""Transactions: ids, locks, and atomic commit across shards.

- All shards share one WAL (`commit_log.py`), so a commit is one record however many shards it writes, and concurrent
  commits share an fsync (`commit.py`). `local_wal.py` is the WAL of an embedded database, and `recovery.py` replays it.
- Locks are taken first (`locks.py`, `lock_manager.py`, `deadlock.py`): on the schema, on a table's shard, and on the
  shard key values or rows that a statement names. No conflict or duplicate key can therefore appear after a commit is
  logged, when it would be too late. Three locks cost 7 µs.
- Readers take no locks, except at `SERIALIZABLE`. A DuckDB snapshot covers one file, so `gate.py` pauses commits while
  a reader takes snapshots of several shards. That takes 0.3 ms for 4 shards, if there was a commit since the previous
  snapshots. `snapshots.py` tracks later changes for `REPEATABLE READ`.
- A prepared transaction (`prepared.py`) stores its operations and locks as rows of a shard. One commit inserts them,
  and another deletes them and applies the operations. For a large transaction, both commits only refer to the
  operations already logged (`pinned_parts.py`). Its DuckDB transactions stay open in between (`staged_writes.py`).
- `store.py` is one shard as its transactions see it. If DuckDB fails to follow the WAL, `supervisor.py` keeps all
  sessions away until the instance has been restarted.
- Point writes bypass DuckDB: from a transaction's `write_set.py` they go to the shard's `memtable.py`, which is flushed
  when the shard is accessed in another way. `row_cache.py` has the rows that they read. Change batches
  take the same path, but read with `row_reader.py`, and lock their rows as one array of hashes (`batch_locks.py`).
- Shards have no DuckDB indexes. `key_map.py` finds rows by a key, and `keyed_writes.py` keeps writes from defeating it.

One process runs Python on only one CPU, because DuckDB's module loads neither in free-threaded Python nor in
subinterpreters.

`distributed/` has the protocols across replication groups, and `compaction/` frees deleted rows and sorts tables.

Start with `transactions.py`.
It may import `planner` and the layers below.
"""
