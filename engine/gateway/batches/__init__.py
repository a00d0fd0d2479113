"""This package has the steps of a change batch that need no session. `executor/dml/batches` runs them in order.

- `tables.py` describes a table, `syntax.py` reduces a statement to one form, and `plans.py` builds its queries.
- `row_locks.py` locks rows, `row_lookup.py` reads them, and `constraints.py` checks new rows against other rows.
- `buffering.py` adds the outcome to the transaction's write sets.

Each step raises UnsupportedError for a statement that DuckDB has to run instead.
"""
