"""Parallel export and import: many readers fetch a query's rows shard by shard, or many writers load one table.

- `query_division.py` makes one partition per shard if the user's SQL can run on each shard alone
  (`planner/shardwise.py`).
- `snapshot_holders.py` has every node with a copy of a shard take a snapshot of it, using the consistent-snapshot
  protocol of distributed queries, so losing a node loses no partition. DuckDB connections cannot share a snapshot, so
  `snapshots.py` takes three per shard.
- `sinks.py` stages the writers' rows in files for a single `INSERT`. Separate transactions would block each other,
  since a load locks whole shards, and could not commit atomically.
- `direct_sinks.py` keeps the rows of a distributed table from passing through one node, and `owners.py` does the same
  for a client's statements.

Clients and nodes request all this through SQL statements (`parser/partitions.py`), so a protocol only has to carry
Arrow.
"""
