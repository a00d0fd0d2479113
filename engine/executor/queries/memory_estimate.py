"""Estimates a query's memory use from DuckDB's plan, without running the query.

The estimate multiplies DuckDB's row counts by the width of the columns that are scanned for each row. `memory.py` acts
on it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from ...adapter import duck

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...gateway.gateway import Gateway
    from ...types import Parameters

type _Operator = Mapping[str, Any]

_ROW_BYTES = 32
"""A sort or hash table has this much overhead per row."""
_VALUE_BYTES = 8
_VARIABLE_LENGTH = re.compile(r"VARCHAR|BLOB|BIT|JSON|BIGNUM|STRUCT|MAP|UNION|VARIANT|.*\[")


def estimate_memory_bytes(
    gateway: Gateway, connection: duck.Connection, sql: str, parameters: Parameters, *, with_groups: bool
) -> int:
    """Estimate the bytes that a query's sorts, windows and joins hold in memory. Raises errors.Error.

    With `with_groups`, aggregations and the operators that consume their rows are included.
    """
    plans = dict(duck.rows(connection, f"EXPLAIN (FORMAT json) {sql}", parameters))
    tables = {table.name: table for table in gateway.catalog.ready_tables()}

    def scanned_bytes(scan: _Operator) -> float:
        info = scan["extra_info"]
        columns = info.get("Projections") or []
        names = [columns] if isinstance(columns, str) else columns
        table = tables.get(info.get("Table", "").rpartition(".")[2].strip('"'))
        lengths = {} if table is None else _lengths(gateway, table)
        return sum(_VALUE_BYTES + lengths.get(name, 0.0) for name in names)

    return round(
        sum(
            _rows(operator) * (_ROW_BYTES + _width(operator, scanned_bytes))
            for root in json.loads(plans.get("physical_plan", "[]"))
            for operator in _materialized(root)
            if with_groups or not _has_groups(operator)
        )
    )


def _materialized(operator: _Operator) -> Iterator[_Operator]:
    """Yield the operators of a subtree whose rows are held in memory."""
    name, children = operator["name"], operator["children"]
    if name in ("ORDER_BY", "WINDOW", "HASH_GROUP_BY"):
        yield operator
    elif name.endswith("JOIN") and children:
        yield children[-1]
    for child in children:
        yield from _materialized(child)


def _has_groups(operator: _Operator) -> bool:
    """Return whether an operator's row count depends on an estimated group count."""
    return operator["name"].endswith("GROUP_BY") or any(map(_has_groups, operator["children"]))


def _rows(operator: _Operator) -> int:
    """Return an operator's estimated row count. A union has no estimate of its own."""
    estimate = operator.get("extra_info", {}).get("Estimated Cardinality")
    return sum(map(_rows, operator["children"])) if estimate is None else int(estimate)


def _width(operator: _Operator, scanned_bytes: Callable[[_Operator], float]) -> float:
    """Return the bytes of the values that are scanned for one row of an operator."""
    if not operator["children"]:
        return scanned_bytes(operator)
    if operator["name"] == "UNION":
        return _width(operator["children"][0], scanned_bytes)
    return sum(_width(child, scanned_bytes) for child in operator["children"])


def _lengths(gateway: Gateway, table: Table) -> dict[str, float]:
    """Estimate the bytes per row of each variable-length column, as an equal share of their total."""
    names = [column.name for column in table.columns if _VARIABLE_LENGTH.match(column.type)]
    rest = gateway.statistics.bytes_of(table, 1) - _VALUE_BYTES * (len(table.columns) - len(names))
    return {name: max(0, rest) / len(names) for name in names}
