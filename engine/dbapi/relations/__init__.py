"""Lazy relations and expressions, as DuckDB's Python client has them: queries that are built by calling methods."""
