"""The consensus layer lets nodes agree: `raft/` replicates a log, and `coordination/` stores a cluster's own state.

Neither knows about tables. Start with `raft/core.py` or `coordination/store.py`.
It may import `sharding` and the layers below.
"""
