"""EXPLAIN shows a description of each fragment's operators."""

from __future__ import annotations

from collections.abc import Sequence

from ...types import fold
from .cardinality import Estimator
from .expressions import Column
from .operators import (
    Aggregate,
    Clause,
    Distinct,
    Exchange,
    Filter,
    Join,
    Lateral,
    Limit,
    Node,
    Scan,
    SetOperation,
    Sort,
    Unnest,
    Window,
)

_WORDS = {
    Filter: "filter",
    Join: "join",
    Window: "window",
    Distinct: "distinct",
    Sort: "sort",
    Limit: "limit",
    Clause: "sample",
    Unnest: "unnest",
    Lateral: "unnest",
}
_LARGE_TABLE_ROWS = 100_000
_WHOLE_TABLE_FRACTION = 0.9


def steps(nodes: Sequence[Node]) -> str:
    """Return EXPLAIN's summary of the kinds of work that these operators do, such as `filter, join, sort`."""
    return ", ".join(dict.fromkeys(filter(None, map(_step, nodes))))


def _step(node: Node) -> str:
    """Return EXPLAIN's word for an operator, such as `join` or `partial aggregate`, or "" if it is not shown."""
    if isinstance(node, Aggregate):
        return ("partial " if node.is_partial else "") + ("aggregate" if node.calls else "distinct")
    if isinstance(node, SetOperation):
        return "recursion" if node.recursion else fold(node.operation)
    return _WORDS.get(type(node), "")


def hint(exchange: Exchange, nodes: Sequence[Node], estimator: Estimator) -> str | None:
    """Return advice if an exchange moves nearly all of a large table. `nodes` are its fragment's operators."""
    scans = [node for node in nodes if isinstance(node, Scan)]
    scan = max(scans, key=estimator.rows, default=None)
    if any(isinstance(node, Aggregate) for node in nodes):
        return None  # Aggregated rows are not a table's rows.
    if (
        scan is None
        or not _LARGE_TABLE_ROWS <= estimator.rows(scan) <= estimator.rows(exchange) / _WHOLE_TABLE_FRACTION
    ):
        return None
    used: frozenset[Column] = frozenset() if exchange.destination is None else exchange.destination.columns
    if keys := [name for column, name in scan.names.items() if column in used]:
        advice = f"sharding it by ({', '.join(keys)}) would keep them in place"
    elif exchange.kind.copies and "join" in exchange.reason:
        advice = "as a reference table it would not move"
    else:
        advice = "a filter, an aggregate or a LIMIT would move fewer"
    return (
        f"about all {estimator.rows(scan):,.0f} rows of {scan.table.name} move ({exchange.reason}); {advice}"
    )
