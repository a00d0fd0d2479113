"""Replication: each node of a cluster keeps a replica of the whole database by following one Raft log, the journal.

A multi-shard commit is a single entry, so nothing is in doubt after a failover. DuckDB files never contain uncommitted
changes, so a deposed primary continues as a replica without rewinding. It copies another node's files only if it
acknowledged `ASYNC` commits that no other node received. The cost of a single log is that every node stores all data
and one node executes all writes; replication groups remove that limit.

- `journal.py` is a node's interface to the log, and `records.py` defines its entries. `shard_log.py` substitutes it for
  the shards' WALs, so lower layers write as they do in an embedded database.
- `replica.py` assembles these parts and changes roles. `catalog_replay.py` applies another node's catalog changes.
- `replay.py` applies another node's commits, and `replayed_batches.py` prepares its change batches for the memtables.
- `pacer.py` lets a group's replica pause between replays while no reader is waiting, which cuts its cost for
  single-row writes to a quarter.

Start with `replica.py`.
"""
