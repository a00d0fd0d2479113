"""The distributed layer runs statements on distributed tables, whose shards are replication groups.

Each group (`gateway/services/groups.py`) is a separate cluster, whose nodes are child processes of the metadata group's
nodes. Separate processes avoid Python's global interpreter lock, and groups reuse the Raft, replication and failover
code of a cluster. The metadata group (`home`) holds the catalog and treats each group as one large shard, reached
through sessions like those forwarded to a primary.

`routing.py` chooses the node that coordinates a statement, and `coordinator.py` runs it there. DML has no code here:
the executor reaches the groups through `remote.py`. The subpackages are layered in this order: `ddl/`, `queries/`,
`transactions/`, `names/`, `connections/`.
"""
