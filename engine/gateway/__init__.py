"""The gateway: the process's DuckDB instance with all shards attached, and the state that all sessions share.

The gateway stores nothing on disk, so it cannot disagree with the catalog after a restart.

- `gateway.py` holds the instance, the current catalog and the write lock. `shard_files.py` creates shards, and
  `views.py` a view for every table.
- `statistics.py` and `versions.py` track what the shards contain and whether it has changed.
- `derived.py` caches what sessions compute from the catalog, until that changes.
- `user_catalog.py` wraps DuckDB's catalog functions so that they show the user's tables instead of shards. `outline.py`
  presents the whole schema as one plain DuckDB database, for exports.
- `fixed_names.py` keeps a session's temporary objects from changing the meaning of views and macros.

The subpackages give sessions access to it: `connections/` and `shards/` to read, `participants/` and `constraints/` to
write, `results/` to fetch rows, and `admission/` to share the CPU. `services/` has the interfaces of what runs around
it.

Start with `gateway.py`.
It may import `monitoring` and the layers below.
"""
