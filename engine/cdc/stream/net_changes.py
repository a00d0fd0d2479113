"""From rows that came and went to the changes that a subscriber is told, as SQL.

Rows wait in a table with the number of their commit and a sign. What a commit has both brought and taken away cancels
out; a row that goes and one that comes with the same primary key are an update.
Promises: values that are equal and not the same, such as 0.0 and -0.0, differ here. The order of the rows depends on
nothing but their values, so that who reads a transaction again can pass over those that he has had.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ...catalog.model import Table
from ...parser.subscribe import RowKind
from ...types import quote_string


def values_of(table: Table) -> list[str]:
    """What the columns of a table are called where its rows wait, beside `change`, `sign` and `number`."""
    return [f"v{at}" for at in range(len(table.columns))]


def changes(table: Table, caught: str) -> str:
    """A query for `change`, `kind`, `place` and the values. caught: where the rows wait.

    Deletes come first, then updates, then inserts: so a unique value is given up before another row takes it.
    """
    values = values_of(table)
    listed = ", ".join(values)
    net = (
        f"SELECT *, {_identity(table)} AS identity FROM (SELECT change, system.main.sum(sign) AS times, {listed}"
        f" FROM {caught} GROUP BY change, {listed}, {_digest(values)} HAVING times <> 0)"
    )
    # A window would tell the same, but needs more memory than a copy has.
    twice = "SELECT change, identity FROM net GROUP BY ALL HAVING system.main.count(*) = 2"
    updated = f"SELECT *, true AS is_update FROM ({twice}) WHERE {bool(table.primary_key)}"
    kind = (
        f"CASE WHEN is_update THEN {_by_sign(RowKind.UPDATE_OLD, RowKind.UPDATE_NEW)}"
        f" ELSE {_by_sign(RowKind.DELETE, RowKind.INSERT)} END"
    )
    place = _sort_key(
        ["CASE WHEN is_update THEN 0 ELSE system.main.sign(times) END", "identity", "times > 0"]
    )
    copies = "unnest(system.main.range(CAST(system.main.abs(times) AS BIGINT)))"
    return (
        f"WITH net AS MATERIALIZED ({net}) SELECT change, {kind} AS kind, {place} AS place, {listed}"
        f" FROM (SELECT *, {copies} FROM net LEFT JOIN ({updated}) USING (change, identity))"
    )


def snapshot(table: Table, rows: str) -> str:
    """As `changes`, for all rows of a query, which are those of the table."""
    listed = ", ".join(values_of(table))
    return f"SELECT 0, {quote_string(RowKind.SNAPSHOT)}, {_identity(table)}, {listed} FROM ({rows}) present({listed})"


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


def _identity(table: Table) -> str:
    """Bytes that tell rows apart, and order them: by their primary key, or else by their first column."""
    values = values_of(table)
    if not table.primary_key:
        return _sort_key([values[0], _digest(values)])
    places = {column.name.lower(): at for at, column in enumerate(table.columns)}
    key = [values[places[name.lower()]] for name in table.primary_key]
    return _sort_key([*key, _digest(key)])


def _sort_key(values: Iterable[str]) -> str:
    ordered = ", ".join(f"{value}, 'ASC NULLS LAST'" for value in values)
    return f"system.main.create_sort_key({ordered})"


def _digest(values: Iterable[str]) -> str:
    """Of their texts, which no collation takes for equal, and which no version of DuckDB hashes otherwise."""
    texts = ", ".join(f"CAST({value} AS VARCHAR)" for value in values)
    return f"system.main.md5_number(CAST([{texts}] AS VARCHAR))"


def _by_sign(gone: RowKind, come: RowKind) -> str:
    return f"CASE WHEN times < 0 THEN {quote_string(gone)} ELSE {quote_string(come)} END"
