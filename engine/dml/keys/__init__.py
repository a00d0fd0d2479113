"""Checks DML against the unique and foreign keys that duckraft enforces itself.

`differences.py` finds the values that were added and removed, and `key_updates.py` maps old values to new ones. Foreign
key actions run as ordinary statements (`actions.py`). `lock_scope.py` finds the rows that a unique key identifies, so
that only those are locked. `known_inserts.py` checks a single row before it takes the fast path.
"""
