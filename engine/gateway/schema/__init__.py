"""The catalog's objects are represented in the gateway's DuckDB instance.

`views.py` creates a view for every table, and `catalog_sync.py` follows a catalog that was replaced as a whole.
`fixed_names.py` keeps a session's temporary objects from changing the meaning of views and macros. The other modules
read what writes and DDL need to know about a table's columns and types.
"""
