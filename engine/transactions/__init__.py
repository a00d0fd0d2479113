"""Transactions: ids, locks, and atomic commit across shards.

- All shards share one WAL, so a commit is one record however many shards it writes, and concurrent commits share an
  fsync (`commit.py`). `local_wal.py` is the WAL of an embedded database, and `recovery.py` replays it.
- Locks are taken first (`locks.py`, `lock_manager.py`, `deadlock.py`): on the schema, on a table's shard, and on the
  shard key values or rows that a statement names. No conflict or duplicate key can therefore appear after a commit is
  logged, when it would be too late. Three locks cost 7 µs. A change batch locks its rows as one array of hashes
  (`batch_locks.py`).
- Readers take no locks, except at `SERIALIZABLE`. `snapshots.py` tracks later changes for `REPEATABLE READ`.
- A prepared transaction (`prepared.py`) stores its operations and locks as rows of a shard. One commit inserts them,
  and another deletes them and applies the operations. For a large transaction, both commits only refer to the
  operations already logged (`storage/pinned_parts.py`). Its DuckDB transactions stay open in between
  (`storage/staged_writes.py`).

One process runs Python on only one CPU, because DuckDB's module loads neither in free-threaded Python nor in
subinterpreters.

`distributed/` has the protocols across replication groups.

Start with `transactions.py`.
It may import `planner` and the layers below.
"""
