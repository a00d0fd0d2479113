"""Transactional DDL: applied immediately, with undo information in the catalog until the transaction ends.

A DuckDB connection cannot see another's uncommitted tables, and a statement reads the shards through several
connections. DDL therefore takes effect at once, as it does outside a transaction, and the rows written before it are
committed. The undo information (`catalog/uncommitted.py`) consists of the previous catalog, table blueprints, and the
names of the copies on the shards that hold the previous rows.

COMMIT writes the transaction's id to the reference shard together with its last rows, which decides the outcome.
`rollback.py` then drops the copies, or restores from them. Each step is idempotent, and can be repeated by recovery, a
new primary or the next statement. Logs, replicas, prepared transactions and groups thus need no additional protocol.
The costs are the copies, and that other sessions wait (`executor/uncommitted_ddl.py`) where plain DuckDB would show
them the old version.
"""
