"""Whose SQL a session speaks: a setting of sessions, users and servers."""

from __future__ import annotations

from enum import StrEnum


class Dialect(StrEnum):
    """Where two dialects read the same text in different ways, the statement means what it means in this one."""

    DUCKDB = "duckdb"
    POSTGRESQL = "postgresql"
