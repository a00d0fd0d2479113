"""The DML executor chooses an execution path, loads in bulk, and computes writes at the gateway.

- `changes.py` opens the transaction, locks what `targets.py` reports, and continues in `dml.py`.
- `point` runs statements by primary key on a write set, without DuckDB. `batches` does so for every other write that
  names its rows by value, with DuckDB only for its expressions. Everything else is a DuckDB transaction.
- `small_writes.py` finds the shard and the lock of other writes of a known shape without parsing.
- `VALUES` for a single shard, and an `UPDATE` or `DELETE` that shards can evaluate alone, run there as the user's SQL.
- For other DML and `MERGE`, `computed_rows.py` and `merge.py` compute the affected rows in one query, and
  `staged_change.py` applies them to the shards.
- `triggers.py` runs DML that fires triggers or is inside `WITH` as steps of one transaction. Shards have no triggers,
  so WAL replay never fires one. A `RETURNING` list that reads other rows is such a step too (`returning_queries.py`).

Shards are reached through `engine/gateway/participants`, so the same code writes local and distributed tables. Only
`point` and `batches` work below that interface, on local shards: a group runs them for the statements that it is sent.

A bulk load (`load.py`) is slower than in plain DuckDB. No DuckDB statement writes to several files, so rows must leave
as Arrow and come back. They are also logged, but even without logging a load would take 1.4 times the CPU time.
`staged_load.py` handles types that Arrow would alter. `identity.py` identifies rows, because DuckDB's row ids differ
between copies.

Start with `changes.py`.
It may import `executor` and the layers below.
"""
