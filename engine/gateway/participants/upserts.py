"""Rewrites INSERT … ON CONFLICT as a MERGE, for shards that have no DuckDB key to detect conflicts.

It behaves as in DuckDB: the first of several new rows with the same key wins, and a bare name means a column of the
target. The WAL records the MERGE. An invalid statement gets the error that DuckDB reports for the user's text.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql, check, numbered_from
from ...catalog.objects import Table, UniqueKey
from ...errors import NotSupportedError
from ...lazy import dataclass
from ...parser.constraints import substitute_columns
from ...parser.dml import without_schema
from ...parser.fingerprint import number_parameters
from ...parser.insert import InsertParts
from ...parser.reader import Reader
from ...parser.target import find_target
from ...parser.xmax import with_merge_xmax
from ...storage.mapped_keys import bytewise, mapped_key
from ...types import Parameters, fold, quote_identifier
from ..schema.columns import TableColumns, described_columns, stand_in
from ..schema.generated_columns import with_generated
from ..shards.names import user_table

if TYPE_CHECKING:
    from ..gateway import Gateway

_POSITION, _IS_FIRST, _ROUNDS = '"duckraft position"', '"duckraft is first"', '"duckraft rounds"'
WHOLE_ROW = "system.main.struct_pack(*COLUMNS(*))"
"""This is qualified because `SELECT t FROM t` would call a user's macro named `struct_pack`."""


@dataclass(frozen=True, slots=True)
class Resolution:
    """These clauses follow the rows of an upsert. `sets` is empty for DO NOTHING, and `returning` has no keyword."""

    sets: str = ""
    condition: str | None = None
    returning: str | None = None


def merge_sql(
    table: Table, parts: InsertParts, columns: Sequence[str], rows: str, on: str, resolution: Resolution
) -> str:
    """Return the MERGE for an upsert of the complete rows in the relation `rows`, into the quoted `columns`.

    The new row is one column, `excluded`, so that a bare name means a column of the target.
    """
    whole = ", ".join(quote_identifier(column.name) for column in table.columns)
    condition = f" AND ({resolution.condition}\n)" if resolution.condition else ""
    matched = f"WHEN MATCHED{condition} THEN UPDATE SET {resolution.sets}\n" if resolution.sets else ""
    values = ", ".join(f"excluded.{name}" for name in columns)
    returning = f" RETURNING {with_merge_xmax(resolution.returning)}" if resolution.returning else ""
    clauses = f"{matched}WHEN NOT MATCHED THEN INSERT ({', '.join(columns)}) VALUES ({values}){returning}"
    rest, new = f"ON {on} {without_schema(clauses, table.schema, table.name)}", "excluded"
    if any(fold(column.name) == new for column in table.columns):
        new = '"duckraft excluded"'
        rest = _requalified(rest, new)
    return (
        f"{parts.prefix}MERGE INTO {user_table(table)} AS {quote_identifier(parts.alias or table.name)}"
        f' USING (SELECT {WHOLE_ROW} AS {new} FROM (SELECT {whole} FROM {rows})) AS "duckraft new" {rest}'
    )


def _requalified(sql: str, name: str) -> str:
    """Return a text with another name in place of the qualifier `excluded`."""
    reader = Reader(sql)
    for at, lexeme in reversed(list(enumerate(reader.lexemes))):
        if fold(lexeme.identifier) == "excluded" and reader.symbol(at + 1) == "." != reader.symbol(at - 1):
            sql = sql[: lexeme.start] + name + sql[lexeme.end :]
    return sql


def same_key(
    table: Table,
    alias: str,
    parts: Sequence[str],
    condition: str = "",
    compared: Callable[[int, str], str] = lambda _, part: part,
    equals: str = "=",
) -> str:
    """Return the condition that a row of the table and `excluded` have the same value of a key."""
    sides = [
        {fold(column.name): f"{side}.{quote_identifier(column.name)}" for column in table.columns}
        for side in (quote_identifier(alias), "excluded")
    ]
    terms = [
        f" {equals} ".join(compared(at, substitute_columns(part, side)) for side in sides)
        for at, part in enumerate(parts)
    ]
    return " AND ".join(terms + [substitute_columns(condition, side) for side in sides if condition])


def replace_assignments(columns: Sequence[str], key: Sequence[str]) -> str:
    """Return the assignments of an INSERT OR REPLACE of these columns, on a table with this unique key."""
    unique = {fold(name) for name in key}
    quoted = [quote_identifier(name) for name in columns if fold(name) not in unique]
    return ", ".join(f"{name} = excluded.{name}" for name in quoted)


def as_merge(
    gateway: Gateway, table: Table, sql: str, parts: InsertParts, parameters: Parameters
) -> tuple[str, Sequence[UniqueKey]]:
    """Rewrite an upsert as a MERGE, and return it with the keys whose conflicts it resolves. Raises errors.Error."""
    described = described_columns(gateway, table)
    names = [entry.column.name for entry in described.insertable]
    keys, resolution = _clauses(table, parts, parts.columns or names)
    rows = _complete_rows(table, described, parts)
    if not keys or rows is None:
        check_upsert(gateway, table, sql, parameters)
        raise NotSupportedError(
            f'this form of ON CONFLICT is not supported for table "{table.name}"',
            hint="Name the columns of one unique key after ON CONFLICT.",
        )
    compared = [_compared_parts(table, key) for key in keys]
    if len(keys) > 1:  # A row that conflicts with a stored one must not displace a later row.
        for key in compared:
            taken = f"FROM {user_table(table)} AS stored WHERE {same_key(table, 'stored', key)}"
            rows = f"(FROM {rows} AS excluded WHERE NOT EXISTS ({taken}))"
    if parts.listed_rows != 1:
        rows = _first_rows(rows, compared)
    on = same_key(table, parts.alias or table.name, compared[0])
    return merge_sql(table, parts, list(map(quote_identifier, names)), rows, on, resolution), keys


def _compared_parts(table: Table, key: UniqueKey) -> list[str]:
    """Return expressions that are all equal only for the same value of a key, whatever the collation.

    They include the plain parts, by which the key map and zone maps narrow the scan.
    """
    exact = [
        f"({part} COLLATE C)" if kind else f"({bytewise(part, kind)})"
        for part, kind in zip(key.parts, mapped_key(table, key).types, strict=True)
        if kind in ("VARCHAR", "")
    ]
    return [*key.parts, *exact]


def _first_rows(rows: str, keys: Sequence[Sequence[str]]) -> str:
    """Return a relation of the rows that share no key with an earlier row that is itself returned."""

    def for_all_keys(test: Callable[[str], str]) -> str:
        """Return the condition that each key has a NULL, or passes a test over the rows with the same value."""
        terms = (
            [test(f"PARTITION BY {', '.join(key)}"), *(f"{part} IS NULL" for part in key)] for key in keys
        )
        return " AND ".join(f"({' OR '.join(alternatives)})" for alternatives in terms)

    is_first = for_all_keys(
        lambda same: f"system.main.row_number() OVER ({same} ORDER BY {_POSITION} ASC) = 1"
    )
    if len(keys) == 1:
        return f"(FROM {rows} QUALIFY {is_first})"
    # Each round accepts the rows that come first for all keys, and drops their duplicates. That makes others first.
    is_free = for_all_keys(lambda same: f"NOT system.main.bool_or({_IS_FIRST}) OVER ({same})")
    return (
        f"(WITH RECURSIVE {_ROUNDS} AS (SELECT *, {is_first} AS {_IS_FIRST} FROM {rows} UNION ALL"
        f" SELECT * REPLACE ({is_first} AS {_IS_FIRST}) FROM (FROM {_ROUNDS} QUALIFY NOT {_IS_FIRST} AND {is_free}))"
        f" FROM {_ROUNDS} WHERE {_IS_FIRST})"
    )


def check_upsert(gateway: Gateway, table: Table, sql: str, parameters: Parameters) -> None:
    """Raise what DuckDB finds wrong with an upsert, by binding it to an empty table that has the keys."""
    text, name = number_parameters(sql), quote_identifier(table.name)
    _, start, end = find_target(text) or ((), 0, 0)
    bound = ComposedSql(((text[:start], 0), (f"temp.{name}", None), (text[end:], end)))
    described = described_columns(gateway, table)
    with (
        gateway.internal_connection() as connection,
        stand_in(connection, table, described, name),
    ):
        for at, key in enumerate(table.local_keys):
            duck.execute(connection, f"CREATE UNIQUE INDEX key_{at} ON temp.{name} ({', '.join(key.parts)})")
        with numbered_from(sql):
            check(connection, bound, parameters)


def listed_values(parts: InsertParts) -> list[list[str | None]] | None:
    """Return the expressions of an INSERT's rows, with None for DEFAULT; or None unless it has a plain VALUES list."""
    reader = Reader(parts.query)
    return None if parts.by_name or reader.word(0) != "VALUES" else reader.rows(1)


def _clauses(
    table: Table, parts: InsertParts, given: Sequence[str]
) -> tuple[Sequence[UniqueKey], Resolution]:
    """Return the conflict keys of an upsert, or no keys if it is invalid, and its conflict action."""
    reader, keys = Reader(parts.tail), table.local_keys

    def text(start: int, end: int) -> str:
        return "" if (piece := reader.piece(start, end)) is None else piece.text

    end = reader.end if (returning := reader.find(0, "RETURNING")) is None else returning
    resolution, do = Resolution(returning=text(end + 1, reader.end)), reader.find(0, "DO", end=end)
    if (do is None) == (parts.verb == "INSERT INTO"):
        return (), resolution
    if do is not None and do > 2:
        named = set(map(fold, reader.names(3, do - 1) or ()))
        keys = tuple(key for key in keys if set(map(fold, key.columns)) == named)[:1]
    if parts.ignores:
        return keys if do in (None, end - 2) else (), resolution
    if len(keys) != 1:
        return (), resolution
    if do is None:
        return keys, replace(
            resolution, sets=replace_assignments(given, keys[0].columns) or replace_assignments(given, ())
        )
    where = reader.find(do, "WHERE", end=end) or end
    resolution = replace(resolution, sets=text(do + 3, where), condition=text(where + 1, end))
    is_whole = (
        resolution.sets
        and (reader.word(do + 1), reader.word(do + 2)) == ("UPDATE", "SET")
        and where != end - 1
    )
    return keys if is_whole else (), resolution


def _complete_rows(table: Table, described: TableColumns, parts: InsertParts) -> str | None:
    """Return a subquery of an INSERT's rows with defaults filled in and values cast, or None if they do not fit."""
    known = {fold(entry.column.name): entry for entry in described.insertable}
    given = list(map(fold, parts.columns or known))
    if len(known.keys() & given) != len(given):
        return None

    def typed(name: str, value: str | None) -> str:
        value, column = value or known[name].default or "NULL", known[name].column
        if described.like:  # SQL cannot spell the type of an aggregate state.
            like = f"(SELECT {quote_identifier(column.name)} FROM {user_table(table)} LIMIT 0)"
            return f"system.main.cast_to_type({value}, {like})"
        return f"CAST({value} AS {column.type})"

    query = parts.query
    if parts.is_values:
        rows = listed_values(parts)
        if not rows or any(len(row) != len(given) for row in rows):
            return None
        query = "VALUES " + ", ".join(f"({', '.join(map(typed, given, row, strict=False))})" for row in rows)
    values = {name: f"given.c{at}" for at, name in enumerate(given)}
    columns = [
        f"{typed(name, values.get(name))} AS {quote_identifier(known[name].column.name)}" for name in known
    ]
    columns += [f"system.main.row_number() OVER () AS {_POSITION}"] * (parts.listed_rows != 1)
    aliases = ", ".join(f"c{at}" for at in range(len(given)))
    return proposed_rows(
        table, described, f"SELECT {', '.join(columns)} FROM ({query}\n) AS given({aliases})"
    )


def proposed_rows(table: Table, described: TableColumns, query: str) -> str:
    """Return a relation of new rows with their generated columns, given a query of their stored ones."""
    return f"({with_generated(table, described.generated, query)})"
