"""The gateway: the process's DuckDB instance with all shards attached, and the state that all sessions share.

The gateway stores nothing on disk, so it cannot disagree with the catalog after a restart. `gateway.py` holds the
instance, the current catalog and the write lock. `catalog_cache.py` caches what sessions compute from the catalog,
until that changes.

- `schema/` creates the catalog's objects in DuckDB, and `introspection/` shows them as the user defined them.
- `shards/` creates and names the shards, and tracks their contents. `connections/` reads them for a session.
- `participants/` and `constraints/` write them, with values from `sequences/`.
- `results/` fetches rows, `admission/` shares the CPU, and `settings/` has the settings that all sessions share.
- `services/` has the interfaces of the components around the gateway.

Start with `gateway.py`.
It may import `monitoring` and the layers below.
"""
