"""DDL for tables, indexes, sequences, views and other objects, applied atomically across shards.

`change_shards()` (`shard_changes.py`) changes all shards of a table or none. Where DuckDB rejects an `ALTER`,
`table_rebuild.py` rebuilds the table. Foreign keys (`catalog_foreign_keys.py`), unique keys (`unique_keys.py`,
`local_keys.py`) and indexes (`catalog_indexes.py`) exist only in the catalog, except for the local keys and the indexes
of legacy tables.

Crash safety:

- Shard files are created and fsynced before the catalog refers to them. A table enters the catalog as CREATING, is
  created and filled on its shards, and becomes READY. A dropped table passes through DROPPING. `recovery.py` cleans up
  tables in an intermediate state.
- A multi-shard change such as an `ALTER` is first recorded in the catalog file, with the statements for each shard.
  Each shard records the change's number in the transaction that applies it, so `redo()` applies it only where it is
  missing.

Start with `definitions.py`.
It may import `views` and the layers below.
"""
