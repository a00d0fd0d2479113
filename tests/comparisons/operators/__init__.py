"""duckraft's JSON, array, enum, date and text operators are compared with those of a real PostgreSQL."""
