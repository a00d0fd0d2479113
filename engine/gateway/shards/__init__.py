"""The interface to the shards. Its callers know neither the shard files nor the names under which they are attached.

`names.py` gives a table's name on a shard, `definitions.py` its definition there as DuckDB reports it, and `binding.py`
turns a plan into one query.

Promises: shards have the same numbers on all nodes, so SQL with these names can run locally or on any node that has the
shard.

Execution happens elsewhere: a transaction's writer (`transactions/writer.py`) changes a shard, a session's connections
(`connections/`) read it locally, and `executor/queries/readers.py` reads it on other nodes.
"""
