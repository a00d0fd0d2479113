"""From rows that came and went to the changes that a subscriber is told, as SQL.

Rows wait in a table with the number of their commit and a sign. What a commit has both brought and taken away cancels
out; a row that goes and one that comes with the same primary key are an update.
Promises: values that are equal and not the same, such as 0.0 and -0.0, differ here. The order of the rows depends on
nothing but their values, so that who reads a transaction again can pass over those that he has had.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ...catalog.model import Table
from ...sql.subscribe import RowKind
from ...types import quote_string


def values_of(table: Table) -> list[str]:
    """What the columns of a table are called where its rows wait, beside `change`, `sign` and `number`."""
    return [f"v{at}" for at in range(len(table.columns))]


def changes(table: Table, caught: str) -> str:
    """A query for `change`, `kind`, `place` and the values. caught: where the rows wait.

    Deletes come first, then updates, then inserts: so a unique value is given up before another row takes it.
    """
    values = values_of(table)
    listed, key = ", ".join(values), _key(table)
    net = (
        f"SELECT change, system.main.sum(sign) AS times, {listed} FROM {caught}"
        f" GROUP BY change, {listed}, {_exactly(values)} HAVING times <> 0"
    )
    is_update = (
        f"system.main.count(*) OVER (PARTITION BY change, {key}) = 2" if table.primary_key else "false"
    )
    copies = "system.main.range(CAST(system.main.abs(times) AS BIGINT))"
    kind = (
        f"CASE WHEN is_update THEN {_by_sign(RowKind.UPDATE_OLD, RowKind.UPDATE_NEW)}"
        f" ELSE {_by_sign(RowKind.DELETE, RowKind.INSERT)} END"
    )
    order = f"CASE WHEN is_update THEN 0 ELSE system.main.sign(times) END, {key}, times"
    return (
        f"SELECT change, {kind} AS kind, system.main.row_number() OVER (ORDER BY {order}) AS place, {listed}"
        f" FROM (SELECT *, {is_update} AS is_update, unnest({copies}) FROM ({net}))"
    )


def snapshot(table: Table, rows: str) -> str:
    """As `changes`, for all rows of a query, which are those of the table."""
    listed = ", ".join(values_of(table))
    return (
        f"SELECT 0 AS change, {quote_string(RowKind.SNAPSHOT)} AS kind,"
        f" system.main.row_number() OVER (ORDER BY {_key(table)}) AS place, {listed} FROM ({rows}) present({listed})"
    )


def side_by_side(tables: Sequence[Table], queries: Sequence[str], types: Sequence[str]) -> str:
    """One query for those of several tables, in order: the commit, the table's number, the kind, then all columns.

    types: as which each of these is to come; an empty string for its own.
    """
    names = [[f"t{number}_{value}" for value in values_of(table)] for number, table in enumerate(tables)]
    parts = [
        f"SELECT {number} AS source, * FROM ({query}) one(change, kind, place, {', '.join(names[number])})"
        for number, query in enumerate(queries)
    ]
    every = [name for some in names for name in some]
    shown = [f"CAST({name} AS {kind})" if kind else name for name, kind in zip(every, types, strict=True)]
    return (
        f"SELECT change, source, kind, {', '.join(shown)} FROM ({' UNION ALL BY NAME '.join(parts)})"
        " ORDER BY change, source, place"
    )


def _key(table: Table) -> str:
    """What tells rows apart, and orders them."""
    values = values_of(table)
    if not table.primary_key:
        return _exactly(values)
    places = {column.name.lower(): at for at, column in enumerate(table.columns)}
    key = [values[places[name.lower()]] for name in table.primary_key]
    return f"{', '.join(key)}, {_exactly(key)}"


def _exactly(values: Iterable[str]) -> str:
    return ", ".join(f"system.main.encode(CAST({value} AS VARCHAR))" for value in values)


def _by_sign(gone: RowKind, come: RowKind) -> str:
    return f"CASE WHEN times < 0 THEN {quote_string(gone)} ELSE {quote_string(come)} END"
