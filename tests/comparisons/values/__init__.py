"""duckraft's parsing of text as values is compared with that of a real PostgreSQL."""
