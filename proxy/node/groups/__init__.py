"""Replication groups on this node: their processes, and access to their databases.

`supervisor.py` runs one process for each group that this node belongs to. `group_client.py` opens sessions in any
group.
"""
