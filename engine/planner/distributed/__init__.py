"""The planner of queries on distributed tables: relational algebra over DuckDB's bound plan."""
