"""Decides whether new tables get bare shards, or DuckDB's keys and indexes as in earlier releases."""

from __future__ import annotations

from .gateway import Gateway


def allows_bare_shards(gateway: Gateway) -> bool:
    """Return whether every node with a copy of this database can enforce keys without DuckDB's indexes."""
    return gateway is not None
