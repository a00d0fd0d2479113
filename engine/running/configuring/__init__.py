"""Settings of DuckDB's that duckraft keeps in its place, and what they do."""
