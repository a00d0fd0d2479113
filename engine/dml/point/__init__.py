"""The fast path runs statements by primary key in Python, without calling DuckDB.

A point write goes into its transaction's write set, at commit into the WAL and the memtable, and later into DuckDB in a
batch. That flush must never fail, so everything here is an allow-list: of tables (`tables.py`), types and values
(`values.py`), expressions (`expressions.py`, `calls.py`), functions (`functions.py`) and statements (`compiler.py`). In
any doubt, and for every error in the data, `execution.py` does nothing and leaves the statement to DuckDB.
"""
