"""`duckraft.settings` lists duckraft's and DuckDB's settings with their values in the current session."""

from __future__ import annotations

from .table import SystemColumn, SystemTable

TABLES = (
    SystemTable(
        "settings",
        "Settings and their values in this session.",
        (
            SystemColumn("name", "VARCHAR", "name for `SET`"),
            SystemColumn("value", "VARCHAR", "current value"),
            SystemColumn("description", "VARCHAR", "description"),
            SystemColumn("type", "VARCHAR", "DuckDB type"),
            SystemColumn("scope", "VARCHAR", "`LOCAL` (session) or `GLOBAL` (process)"),
        ),
        query=(
            "SELECT name, value, description, input_type AS type, scope"
            " FROM memory.duckraft_lists.duckdb_settings() ORDER BY name"
        ),
    ),
)
