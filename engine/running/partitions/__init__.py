"""Rows that many readers take out of the database at once, shard by shard, and rows that many writers bring."""
