"""DuckDB's settings are applied to a session's connections, or emulated if they cannot reach them."""
