"""The lines of EXPLAIN ANALYZE that compare the rows scanned in each large table with those that matched."""

from __future__ import annotations

from collections import Counter

from ...catalog.model import Catalog, Table
from ...planner.costs import Costs, TableScan
from ...planner.explain import Values
from ...planner.sort_advice import filters_in, suggested_key
from ...sql.sort_keys import sort_key_text
from ...storage import duck
from ...types import quote_identifier

_REPORTED_ROWS = 10_000
_WASTEFUL_SHARE = 0.1
_WASTEFUL_ROWS = 2 * duck.ROW_GROUP_ROWS
"""In any order, the rows of one key can be in two row groups of each shard."""


def add_scans(catalog: Catalog, sql: str, costs: Costs, lines: list[str], values: Values) -> None:
    """Append to the lines and values of a query's plan."""
    for key, scan in costs.scans.items():
        if scan.scanned < _REPORTED_ROWS or (table := catalog.tables.get(key)) is None:
            continue
        lines.append(f"  scan of {table.name}: {scan.scanned:,} rows scanned, {scan.matched:,} matched")
        if hint := _hint(catalog, sql, table, scan):
            lines.append(f"  hint: {hint}")
        figures = {"rows_scanned": scan.scanned, "rows_matched": scan.matched, "hint": hint}
        values.setdefault("scans", []).append({"table": table.name, **figures})


def _hint(catalog: Catalog, sql: str, table: Table, scan: TableScan) -> str | None:
    if scan.scanned <= _WASTEFUL_ROWS * scan.count or scan.matched > _WASTEFUL_SHARE * scan.scanned:
        return None
    key = suggested_key(Counter(one for one in filters_in(sql, catalog) if one.table == table.key))
    if not key:
        return None
    name = ".".join(map(quote_identifier, (table.schema, table.name)))
    if {one.name.lower() for one in key} == {one.name.lower() for one in table.sort_key[: len(key)]}:
        return f"OPTIMIZE TABLE {name} may let this query scan fewer rows"
    return f"ALTER TABLE {name} SET SORTED BY ({sort_key_text(key)}) may let this query scan fewer rows"
