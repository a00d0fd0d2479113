"""The cluster layer runs the statements and tasks that involve other nodes.

`replication/` keeps a node's replica of the database. `forwarding/` sends a replica's statements to the primary,
and `distributed/` coordinates those on distributed tables. `resharding/` moves rows online, and `partitions/` serves
parallel readers and writers. On a primary, the check whether to forward a statement costs one or two microseconds.

Start with `distributed/coordinator.py`.
It may import `commands` and the layers below.
"""
