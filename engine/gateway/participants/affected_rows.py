"""Finds the rows that a WAL operation may update or delete, before it runs.

It never misses a row. Extra rows only cost time, since unchanged rows cancel out, so an unrecognized statement is
assumed to affect all rows. `row_changes.py` runs the resulting queries.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...lazy import dataclass
from ...parser.dml import Match, parse_dml
from ...parser.insert import InsertParts, parse_insert
from ...parser.lexer import significant
from ...parser.reader import Reader
from ...storage.operations import Operation
from ...types import fold, quote_identifier

_VERBS = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE")


@dataclass(frozen=True, slots=True)
class AffectedRows:
    """This describes the existing rows of a table that an operation may change.

    `rows` is the SQL after FROM in a query for them, or None if the operation only inserts. `prefix` is the WITH clause
    that the query needs. `are_gone` means that the operation deletes them all, and does nothing else.
    """

    rows: str | None
    prefix: str = ""
    are_gone: bool = False


@dataclass(frozen=True, slots=True)
class Conflicts:
    """This has the information needed to find the rows that an upsert may conflict with.

    `keys` are the unique keys of a shard, and `with_defaults` the folded names of their columns that have defaults.
    `trial` is an empty table with the insertable columns, or None if a key has any other part.
    """

    keys: Sequence[tuple[str, ...]]
    with_defaults: frozenset[str]
    trial: str | None


def verb_of(sql: str) -> str | None:
    """Return the DML verb of a statement, or None for any other statement, such as DDL."""
    first = sql[:9].partition(" ")[0].upper()
    if first in _VERBS:
        return first
    reader = Reader(sql)
    at = reader.find(0, *_VERBS) if reader.word(0) in ("WITH", *_VERBS) else None
    return None if at is None else reader.word(at)


def values_row_count(operation: Operation) -> int:
    """Return the number of rows in the VALUES list of a logged INSERT, which must be of the mergeable form."""
    reader = Reader(operation.sql[operation.head :])
    return len(reader.listed(0, reader.end))


def of_change(sql: str, table: str) -> AffectedRows:
    """Return SQL clauses that select the rows an UPDATE, DELETE, MERGE or TRUNCATE may affect, or in doubt all rows.

    `table` is its qualified target.
    """
    parts = parse_dml(sql)
    if parts is None or parts.using or any(clause.match is Match.BY_SOURCE for clause in parts.clauses):
        return all_rows(table)
    name = quote_identifier(parts.alias or parts.target[-1])
    target = sql[parts.target_start : parts.target_end] + (f" AS {name}" if parts.alias else "")
    condition = "" if parts.condition is None else f" WHERE {parts.condition.text}"
    if parts.source is None:
        return AffectedRows(target + condition, parts.prefix.text, are_gone=parts.verb == "DELETE")
    matched = f"SELECT {name}.rowid FROM {target}, {parts.source.text}{condition}"
    return AffectedRows(f"{table} WHERE rowid IN ({matched})", parts.prefix.text)


def only_inserts(sql: str) -> bool:
    """Return whether an INSERT leaves all existing rows unchanged."""
    parts = parse_insert(sql)
    return parts is not None and (not parts.handles_conflicts or parts.ignores)


def of_upsert(sql: str, table: str, conflicts: Conflicts) -> AffectedRows:
    """Return SQL clauses that select the existing rows an upsert may update, or in doubt all rows.

    Its input is cast and aligned by inserting it into an empty table.
    """
    parts = parse_insert(sql)
    if parts is None or parts.prefix or conflicts.trial is None or _may_default(parts, conflicts):
        return all_rows(table)
    given = quote_identifier("duckraft given")
    conflicting = [
        f"SELECT here.rowid FROM {table} here SEMI JOIN {given} USING ({', '.join(map(quote_identifier, key))})"
        for key in conflicts.keys
    ]
    prefix = f"WITH {given} AS (INSERT INTO {conflicts.trial} {parts.body} RETURNING *)"
    return (
        AffectedRows(f"{table} WHERE rowid IN ({' UNION ALL '.join(conflicting)})", prefix)
        if conflicting
        else AffectedRows(None)
    )


def all_rows(table: str) -> AffectedRows:
    """Return an `AffectedRows` that covers all rows of a table."""
    return AffectedRows(table)


def _may_default(parts: InsertParts, conflicts: Conflicts) -> bool:
    """Return whether a key column may get its default, which the empty table does not have."""
    if not conflicts.with_defaults:
        return False
    if parts.by_name or any(lexeme.upper == "DEFAULT" for lexeme in significant(parts.body)):
        return True
    return parts.columns is not None and not conflicts.with_defaults <= {*map(fold, parts.columns)}
