"""DuckDB settings that duckraft manages itself, and their effects."""
