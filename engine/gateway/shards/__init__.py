"""The interface to the shards hides their files and attachment names from callers.

`names.py` gives a table's name on a shard, `definitions.py` its definition there as DuckDB reports it, and `binding.py`
turns a plan into one query. `files.py` creates shards. `statistics.py` and `write_counters.py` track what they contain,
and whether that has changed.

Shards have the same numbers on all nodes, so SQL with these names can run on any node that has the shard.

Execution happens elsewhere: a transaction's writer (`transactions/writer.py`) writes a shard, a session's connections
(`connections/`) read it locally, and `executor/queries/readers.py` reads it on other nodes.
"""
