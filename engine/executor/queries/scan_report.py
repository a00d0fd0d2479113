"""Builds EXPLAIN ANALYZE's lines on the scanned and matched rows of each large table, and on pending rows."""

from __future__ import annotations

from collections import Counter

from ...adapter import duck
from ...catalog.model import Catalog
from ...catalog.objects import Table
from ...monitoring.execution import Execution
from ...parser.sort_keys import sort_key_text
from ...planner.costs import Scans, TableScan
from ...planner.explain import Values
from ...planner.plan import Plan
from ...planner.sort_advice import filters_in, suggested_key
from ...types import fold, quote_identifier

_REPORTED_ROWS = 10_000
_WASTEFUL_SHARE = 0.1
_WASTEFUL_ROWS = 2 * duck.DEFAULT_ROW_GROUP_ROWS
"""However a table is sorted, the rows of one key can span two row groups of each shard."""


def scan_values(catalog: Catalog, plan: Plan, sql: str, scans: Scans) -> list[Values]:
    """Return the scanned and matched rows and a tuning hint for each large scan, for EXPLAIN ANALYZE.

    They reveal no table that the plan does not name.
    """
    return [
        {
            "table": table.name,
            "rows_scanned": scan.scanned,
            "rows_matched": scan.matched,
            "hint": _hint(catalog, sql, table, scan),
        }
        for key in dict.fromkeys(route.table.key for route in plan.routes)
        if (scan := scans.get(key)) and scan.scanned >= _REPORTED_ROWS and (table := catalog.tables.get(key))
    ]


def add_scans(scans: list[Values], lines: list[str], values: Values) -> None:
    """Append each table's scan counts and hint to the text and JSON output of EXPLAIN ANALYZE."""
    for scan in scans:
        lines.append(
            "  scan of {table}: {rows_scanned:,} rows scanned, {rows_matched:,} matched".format_map(scan)
        )
        if scan["hint"]:
            lines.append(f"  hint: {scan['hint']}")
    if scans:
        values["scans"] = scans


def add_pending_rows(execution: Execution, lines: list[str], values: Values) -> None:
    """Append the size of a query's overlay, or its wait for a flush, to the text and JSON output of EXPLAIN ANALYZE."""
    if any(execution.pending_rows):
        values["pending_rows"], values["replaced_keys"] = execution.pending_rows
        lines.append(
            "  pending: {pending_rows:,} rows overlaid, {replaced_keys:,} keys replaced".format_map(values)
        )
    if execution.flush_wait_s:
        values["flush_wait_ms"] = round(execution.flush_wait_s * 1000, 3)
        lines.append("  pending: waited {flush_wait_ms:,.1f} ms for a flush".format_map(values))


def _hint(catalog: Catalog, sql: str, table: Table, scan: TableScan) -> str | None:
    """Suggest a sort key or OPTIMIZE TABLE if a scan read far more rows than it matched, or else return None."""
    if scan.scanned <= _WASTEFUL_ROWS * scan.count or scan.matched > _WASTEFUL_SHARE * scan.scanned:
        return None
    key = suggested_key(
        Counter(scan_filter for scan_filter in filters_in(sql, catalog) if scan_filter.table == table.key)
    )
    if not key:
        return None
    name = ".".join(map(quote_identifier, (table.schema, table.name)))
    if {fold(column.name) for column in key} == {fold(column.name) for column in table.sort_key[: len(key)]}:
        return f"OPTIMIZE TABLE {name} may let this query scan fewer rows"
    return f"ALTER TABLE {name} SET SORTED BY ({sort_key_text(key)}) may let this query scan fewer rows"
