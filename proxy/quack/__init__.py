"""Quack, the protocol by which a DuckDB is the client of a server."""
