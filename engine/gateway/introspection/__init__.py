"""DESCRIBE and DuckDB's catalog functions show the tables that the user has defined, not their shards.

`user_catalog.py` wraps the catalog functions, and `table_inspection.py` rewrites statements that inspect one table.
`outline.py` presents the whole schema as one plain DuckDB database, for exports.
"""
