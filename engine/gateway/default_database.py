"""One named DuckDB database contains the gateway's views and definitions."""

HOME = "memory"
