"""Foreign keys, and the global unique keys, of which no single shard sees all the relevant rows.

A check locks the values concerned and then searches the shards for them (`checks.py`). `finder.py` asks a transaction's
writer where only it can see the rows. Local keys need no such locks, and are checked in `participants`.

There is no global index table, with which every single-row insert would be a two-shard commit. Instead, `locator.py`
asks the key map of each shard. Nothing on disk can become inconsistent after a crash, a failover or resharding.
"""
