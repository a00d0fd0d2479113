"""`duckraft.view_suggestions` gets its rows from `views/suggestions.py`."""

from __future__ import annotations

from .table import SystemColumn, SystemTable

TABLES = (
    SystemTable(
        "view_suggestions",
        "[Incremental views](materialized-views.md) for this node's ten costliest repeated aggregations. Reading it "
        "scans their tables.",
        (
            SystemColumn("table_schema", "VARCHAR", "schema"),
            SystemColumn("table_name", "VARCHAR", "table"),
            SystemColumn("statement", "VARCHAR", "statement to run"),
            SystemColumn("queries", "VARCHAR[]", "queries that it would answer"),
            SystemColumn("calls", "BIGINT", "calls of those queries"),
            SystemColumn("total_ms", "DOUBLE", "total time of those queries"),
            SystemColumn("table_rows", "BIGINT", "rows of the table"),
            SystemColumn("expected_rows", "BIGINT", "rows that the view would store, roughly"),
            SystemColumn("expected_bytes", "BIGINT", "size of those rows, at 8 bytes per value"),
        ),
        lambda gateway: gateway.services.suggest_views(),
        is_remote=True,
    ),
)
