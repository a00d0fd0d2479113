"""The query executor binds fragments to their shards, and streams the results.

- `streamed_binding.py` binds fragments through per-shard connections. If a plan has several, they are materialized
  first, because DuckDB estimates a stream at one row when it orders joins.
- `replica_scan.py` lets other nodes read some of the shards. DuckDB cannot read past versions, so all nodes take their
  snapshots at a marker in the Raft log (`replica_snapshots.py`). This costs 40 to 50 ms, so only large queries with
  small results are spread automatically.
- `memory.py`: each union branch has its own in-memory state in the sort, join or aggregation above it. If the plan
  predicts a memory shortage (`memory_estimate.py`), or the query has run out of memory, each table is read by a
  *single-stream scan*: a temporary view that merges all shards, at the cost of a copy and of join filters.
- `row_locks.py` implements `SELECT … FOR UPDATE`.
"""
