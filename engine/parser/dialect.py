"""The SQL dialect can be set per session, user or server."""

from __future__ import annotations

from enum import StrEnum


class Dialect(StrEnum):
    """The dialect decides the meaning of SQL that DuckDB and PostgreSQL interpret differently."""

    DUCKDB = "duckdb"
    POSTGRESQL = "postgresql"
