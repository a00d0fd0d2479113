"""Applies DuckDB's settings to a session's connections, or emulates those that cannot reach them."""
