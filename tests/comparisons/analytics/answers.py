"""A query's results from two databases are compared for equality.

Column names, row counts and all values are compared. Floating-point values may have a relative error of 1e-9, since
they depend on the order of summation. Rows are compared as a multiset, but the ORDER BY columns must be in the same
order.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from .workload import Query

RELATIVE_TOLERANCE = 1e-9

Row = tuple[Any, ...]


@dataclass(frozen=True, slots=True)
class Answer:
    """This is a query's result: its column names, and its rows in order."""

    names: tuple[str, ...]
    rows: tuple[Row, ...]


def plain_answer(plain: Any, query: Query) -> Answer:
    """Run a query on a connection of plain DuckDB."""
    rows = plain.execute(query.sql, query.parameters).fetchall()
    return Answer(tuple(column[0] for column in plain.description or ()), tuple(rows))


def sharded_answer(session: Any, query: Query) -> Answer:
    """Run a query in a session of duckraft."""
    result = session.execute(query.sql, query.parameters)
    return Answer(tuple(column.name for column in result.columns), tuple(result.fetchall()))


def check(reference: Callable[[Query], Answer], query: Query, got: Answer) -> str | None:
    """Describe how a query's result differs from that of a reference database, or return None if it is correct."""
    expected = reference(query)
    ordered_by = ordering(query.sql, expected.names)
    wrong = difference(expected, got, ordered_by)
    unlimited = without_limit(query.sql, expected.names) if wrong and not query.parameters else None
    if unlimited and differs_only_in_ties(expected, got, reference(Query(unlimited)), ordered_by):
        return None
    return wrong


def ordering(sql: str, names: Sequence[str]) -> tuple[int, ...]:
    """Return the 0-based indexes of the result columns that a query's ORDER BY starts with."""
    import sqlglot
    from sqlglot import exp

    order = sqlglot.parse_one(sql, read="duckdb").args.get("order")
    columns: list[int] = []
    for term in order.expressions if order is not None else ():
        if not isinstance(term.this, exp.Column) or term.this.name not in names:
            break
        columns.append(names.index(term.this.name))
    return tuple(columns)


def difference(expected: Answer, got: Answer, ordered_by: Sequence[int] = ()) -> str | None:
    """Describe the first difference between two query results in one line, or return None if they match.

    `ordered_by` has the 0-based indexes of the columns whose order must match too.
    """
    if expected.names != got.names:
        return f"columns {', '.join(got.names)} instead of {', '.join(expected.names)}"
    if len(expected.rows) != len(got.rows):
        return f"{len(got.rows)} rows instead of {len(expected.rows)}"
    for number, (left, right) in enumerate(zip(expected.rows, got.rows, strict=True), start=1):
        for column in ordered_by:
            if not _same_value(left[column], right[column]):
                return f"row {number} has {right[column]!r} in the order instead of {left[column]!r}"
    pairs = zip(sorted(expected.rows, key=_sort_key), sorted(got.rows, key=_sort_key), strict=True)
    for left, right in pairs:
        if not all(map(_same_value, left, right, strict=True)):
            return f"{right!r} instead of {left!r}"
    return None


def without_limit(sql: str, names: Sequence[str]) -> str | None:
    """Return a query without its LIMIT and OFFSET.

    Return None if it has no LIMIT, or sorts by anything other than named result columns.
    """
    import sqlglot

    query = sqlglot.parse_one(sql, read="duckdb")
    order = query.args.get("order")
    if not query.args.get("limit") or len(order.expressions if order else ()) != len(ordering(sql, names)):
        return None
    query.set("limit", None)
    query.set("offset", None)
    return query.sql(dialect="duckdb")


def differs_only_in_ties(expected: Answer, got: Answer, unlimited: Answer, ordered_by: Sequence[int]) -> bool:
    """Return whether two results differ only in which of several tied rows a LIMIT has kept.

    The sort keys must match, and each actual row must be in `unlimited`, the result without the LIMIT.
    """
    if expected.names != got.names or len(expected.rows) != len(got.rows):
        return False
    candidates = list(unlimited.rows)
    for left, right in zip(expected.rows, got.rows, strict=True):
        found = next(
            (at for at, row in enumerate(candidates) if all(map(_same_value, row, right, strict=True))), None
        )
        if found is None or not all(_same_value(left[column], right[column]) for column in ordered_by):
            return False
        del candidates[found]
    return True


def _same_value(left: object, right: object) -> bool:
    if isinstance(left, float) and isinstance(right, float):
        return math.isclose(left, right, rel_tol=RELATIVE_TOLERANCE) or (
            math.isnan(left) and math.isnan(right)
        )
    return type(left) is type(right) and left == right


def _sort_key(row: Row) -> tuple[tuple[str, ...], tuple[float, ...]]:
    """Return a row's sort key with its floats last, so that rounding errors hardly affect the order."""
    exact = tuple(repr(value) for value in row if not isinstance(value, float))
    return exact, tuple(value for value in row if isinstance(value, float))
