"""This package applies DuckDB's settings to a session's connections, and emulates those that cannot reach them."""
