"""A database's sessions share services, and interfaces to the components around the engine.

- `sessions.py` lists the connected sessions, and `access_control.py` decides who may connect.
- `cluster.py`, `groups.py`, `server.py` and `databases.py` are implemented by `proxy/`; `backups.py` and `standby.py`
  by `backup/`. The gateway only holds them, and an embedded database lacks most.
- `group_queries.py` queries all replication groups at once. `merged_logs.py` provides the WAL that an embedded database
  archives.
"""
