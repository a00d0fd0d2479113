"""Generated SQL turns added and removed rows into a subscriber's changes.

Rows are buffered with the number of their commit and a sign. Rows that a commit both added and removed cancel out, and
a removed and an added row with the same primary key form an update.

Values that are equal but distinct, such as 0.0 and -0.0, count as different. Row order depends only on the values, so a
client that rereads a transaction can skip the rows that it already has.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ...catalog.objects import Table
from ...parser.subscribe import RowKind
from ...types import fold, quote_string


def value_columns(table: Table) -> list[str]:
    """Return the positional names `v0`, `v1`, … that a table's columns have in its change buffer."""
    return [f"v{at}" for at in range(len(table.columns))]


def changes(table: Table, buffer_name: str) -> str:
    """Return a query that reduces a table's buffered rows to each commit's net inserts, updates and deletes.

    Its columns are "change", "kind", "place" (a sort key) and the values. Deletes come first, then updates, then
    inserts, so a unique value is released before another row takes it.
    """
    values = value_columns(table)
    listed = ", ".join(values)
    net = (
        f"SELECT *, {_identity(table)} AS identity FROM (SELECT change, system.main.sum(sign) AS times, {listed}"
        f" FROM {buffer_name} GROUP BY change, {listed}, {_digest(values)} HAVING times <> 0)"
    )
    # A window function would also work, but needs more memory than a private copy has.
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
    """Wrap a query for a table's rows, so that it returns them as the initial snapshot rows of SUBSCRIBE.

    Its columns are the change number 0, the row kind, a sort key and the values.
    """
    listed = ", ".join(value_columns(table))
    return f"SELECT 0, {quote_string(RowKind.SNAPSHOT)}, {_identity(table)}, {listed} FROM ({rows}) present({listed})"


def combined_query(tables: Sequence[Table], queries: Sequence[str], types: Sequence[str]) -> str:
    """Combine several tables' queries into one ordered query for the commit, table number, kind and all columns.

    `types` has the type to cast each column to, or an empty string for no cast.
    """
    names = [[f"t{number}_{value}" for value in value_columns(table)] for number, table in enumerate(tables)]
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
    """Return SQL for a key that distinguishes rows, and orders them by primary key or else by their first column."""
    values = value_columns(table)
    if not table.primary_key:
        return _sort_key([values[0], _digest(values)])
    places = {fold(column.name): at for at, column in enumerate(table.columns)}
    key = [values[places[fold(name)]] for name in table.primary_key]
    return _sort_key([*key, _digest(key)])


def _sort_key(values: Iterable[str]) -> str:
    """Return SQL for one binary key that sorts by these expressions, ascending with NULLs last."""
    ordered = ", ".join(f"{value}, 'ASC NULLS LAST'" for value in values)
    return f"system.main.create_sort_key({ordered})"


def _digest(values: Iterable[str]) -> str:
    """Return SQL that hashes the values' texts, independently of collations and DuckDB versions."""
    texts = ", ".join(f"CAST({value} AS VARCHAR)" for value in values)
    return f"system.main.md5_number(CAST([{texts}] AS VARCHAR))"


def _by_sign(removed: RowKind, added: RowKind) -> str:
    """Return an SQL CASE that yields the first row kind for a removed row, and the second for an added one."""
    return f"CASE WHEN times < 0 THEN {quote_string(removed)} ELSE {quote_string(added)} END"
