"""A session's DuckDB connections, and what its transactions do and see on them.

A session has one connection to the gateway and one to each shard that it uses. A shard connection has that shard first
in its search path, so the user's SQL runs there unchanged. A transaction changes a shard through its *writer*
connection. In `transactions.py`, `changing()` provides a statement's transaction and `atomic()` its writers.

Only the writer sees uncommitted rows, and DuckDB connections cannot share a transaction. To let a transaction read its
own writes, `overlay.py` copies them into a temporary table and substitutes it for the shard's rows with a temporary
view. This affects every statement on that connection and no other connection.
"""

from .session_connections import SessionConnections

__all__ = ["SessionConnections"]
