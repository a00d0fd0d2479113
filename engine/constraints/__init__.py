"""Unique and foreign keys that duckraft enforces itself, because no single shard sees all the relevant rows.

A check locks the values concerned and then searches the shards for them (`checks.py`). `finder.py` asks a transaction's
writer where only it can see the rows.

There is no global index table. Maintaining its index would cost more than the load itself (DuckDB loads a million
strings in 3.3 s with an index and 0.8 s without), and every single-row insert would become a two-shard commit. Instead,
a load's hashes are sorted, and the in-memory filters of `filters.py` record which shard may hold which value. Nothing
on disk can become inconsistent after a crash, a failover or resharding. The cost is memory, and a scan of one column of
one shard per lookup.
"""
