"""Replication groups on this node: their processes, and access to their databases.

`supervisor.py` runs one process for each group that this node belongs to. `guest.py` opens sessions in any group.
"""
