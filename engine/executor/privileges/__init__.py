"""Privilege checks for each kind of statement.

DuckDB's own parser reports what a statement reads, writes and calls (`uses.py`), so the check cannot interpret it
differently from execution. Anything that is not understood is rejected. For superusers and the embedding program, the
check costs one comparison.
"""
