"""What a database's sessions share besides DuckDB, and the interfaces of what runs around the engine.

- `sessions.py` lists who is connected, and `access_control.py` decides who may be.
- `cluster.py`, `groups.py`, `server.py` and `databases.py` are implemented by `proxy/`; `backups.py` and `standby.py`
  by `backup/`. The gateway only holds them, and an embedded database lacks most.
- `group_queries.py` asks all replication groups at once. `merged_logs.py` is what an embedded database archives.
"""
