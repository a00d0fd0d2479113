"""Emulation of PostgreSQL's `pg_catalog` and `information_schema`: relations, functions and types.

The relations are in-memory tables at the gateway, filled when a statement reads them (`population.py`). The functions
are macros (`functions.py`).
"""
