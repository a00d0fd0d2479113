"""`duckraft.settings` lists duckraft's and DuckDB's settings with their values in the current session."""

from __future__ import annotations

from .table import Shown, SystemTable

TABLES = (
    SystemTable(
        "settings",
        "Settings and their values in this session.",
        (
            Shown("name", "VARCHAR", "name for `SET`"),
            Shown("value", "VARCHAR", "current value"),
            Shown("description", "VARCHAR", "description"),
            Shown("type", "VARCHAR", "DuckDB type"),
            Shown("scope", "VARCHAR", "`LOCAL` (session) or `GLOBAL` (process)"),
        ),
        query=(
            "SELECT name, value, description, input_type AS type, scope"
            " FROM memory.duckraft_lists.duckdb_settings() ORDER BY name"
        ),
    ),
)
