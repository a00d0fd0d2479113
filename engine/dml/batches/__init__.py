"""Every write that names its rows by value runs as a change batch (`storage/change_batches.py`).

Whatever its syntax, such a write has a *source* of rows that reads no table, and finds its target rows by a unique key.
`syntax.py` reduces it to one form, and `execution.py` takes the same steps for all of them:

1. One query casts the source, computes defaults and checks new rows (`plans.py`).
2. The rows are locked (`row_locks.py`).
3. Their old versions are read, if anything needs them (`row_lookup.py`).
4. A second query computes and checks the updated rows, unless the source has them already.
5. Other unique keys and foreign keys are checked (`constraints.py`).
6. Deleted keys, new rows and captured changes join the transaction's write sets (`buffering.py`).

DuckDB evaluates every expression, so no type or function is excluded, but it writes nothing until the memtable is
flushed. That flush must never fail. For every error in the data, a step therefore raises UnsupportedError without an
effect, and leaves the statement to DuckDB, which words the error. `tables.py` and `syntax.py` list what else is left
to it.

`local_write.py` has steps 2 to 6, which waiting statements take together (`shared_writes.py`). For a distributed table,
`distribution.py` leaves them to the replication groups.
"""
