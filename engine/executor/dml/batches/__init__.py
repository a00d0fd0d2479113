"""This package runs every write that names its rows by value as a change batch (`storage/change_batches.py`).

Whatever its syntax, such a write has a *source* of rows that reads no table, and finds its target rows by a unique key.
`execution.py` takes the same steps for all of them:

1. One query casts the source, computes defaults and checks new rows (`gateway/batches/plans.py`).
2. The rows are locked (`gateway/batches/row_locks.py`).
3. Their old versions are read, if anything needs them (`gateway/batches/row_lookup.py`).
4. A second query computes and checks the updated rows, unless the source has them already.
5. Other unique keys and foreign keys are checked (`gateway/batches/constraints.py`).
6. Deleted keys, new rows and captured changes join the transaction's write sets (`gateway/batches/buffering.py`).

DuckDB evaluates every expression, so no type or function is excluded, but it writes nothing until the memtable is
flushed. That flush must never fail. For every error in the data, this package therefore does nothing, and leaves the
statement to DuckDB, which words the error. `gateway/batches/tables.py` and `gateway/batches/syntax.py` list what else
is left to it.

`local_write.py` has steps 2 to 6. For a distributed table, `distribution.py` leaves them to the replication groups.
"""
