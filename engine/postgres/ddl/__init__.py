"""The forms of PostgreSQL's DDL that DuckDB lacks run as one or more ordinary statements."""
