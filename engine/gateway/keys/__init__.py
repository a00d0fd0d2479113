"""Unique and foreign keys that duckraft keeps, since no shard sees all the rows that they are about."""
