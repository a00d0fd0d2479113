"""Which rows an operation of the log may take away or change, told before it runs.

Promises: never too few. Too many only cost time, since rows that stay as they were cancel out; so a form
that is not understood may reach all rows.
Leaves to others: running any of it (`row_changes.py`).
"""

from __future__ import annotations

from collections.abc import Sequence

from ...lazy import dataclass
from ...parser.dml import Match, parse_change
from ...parser.insert import InsertParts, parse_insert
from ...parser.lexer import significant
from ...parser.reader import Reader
from ...storage.operations import Operation
from ...types import quote_identifier

_VERBS = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE")


@dataclass(frozen=True, slots=True)
class Reach:
    """The rows of a table that an operation may change.

    rows: what stands behind the FROM of a query for them; None if it only adds rows. prefix: the WITH that the query
    needs before it. are_gone: it deletes all of them, and does nothing else.
    """

    rows: str | None
    prefix: str = ""
    are_gone: bool = False


@dataclass(frozen=True, slots=True)
class Conflicts:
    """What tells which rows of a table those of an upsert may meet.

    keys: all that are unique on a shard. with_defaults: the folded names of those of their columns that have one.
    trial: an empty table with the columns that an INSERT fills; None if a key is not made of these.
    """

    keys: Sequence[tuple[str, ...]]
    with_defaults: frozenset[str]
    trial: str | None


def verb_of(sql: str) -> str | None:
    """What a statement does to rows; None for one that defines something."""
    first = sql[:9].partition(" ")[0].upper()
    if first in _VERBS:
        return first
    reader = Reader(sql)
    at = reader.find(0, *_VERBS) if reader.word(0) in ("WITH", *_VERBS) else None
    return None if at is None else reader.word(at)


def listed_rows(operation: Operation) -> int:
    """How many rows an INSERT has that can be joined with others."""
    reader = Reader(operation.sql[operation.head :])
    return len(reader.listed(0, reader.end))


def of_change(sql: str, table: str) -> Reach:
    """That of an UPDATE, DELETE, MERGE or TRUNCATE. table: the full name of its target."""
    parts = parse_change(sql)
    if parts is None or parts.using or any(one.match is Match.BY_SOURCE for one in parts.clauses):
        return everything(table)
    name = quote_identifier(parts.alias or parts.target[-1])
    target = sql[parts.target_start : parts.target_end] + (f" AS {name}" if parts.alias else "")
    condition = "" if parts.condition is None else f" WHERE {parts.condition.text}"
    if parts.source is None:
        return Reach(target + condition, parts.prefix.text, are_gone=parts.verb == "DELETE")
    matched = f"SELECT {name}.rowid FROM {target}, {parts.source.text}{condition}"
    return Reach(f"{table} WHERE rowid IN ({matched})", parts.prefix.text)


def only_adds(sql: str) -> bool:
    """Whether an INSERT leaves all rows as they are that were there."""
    parts = parse_insert(sql)
    return parts is not None and (not parts.resolves or parts.ignores)


def of_upsert(sql: str, table: str, conflicts: Conflicts) -> Reach:
    """That of an INSERT which updates. Its rows get their types, and their places, by going into an empty table."""
    parts = parse_insert(sql)
    if parts is None or parts.prefix or conflicts.trial is None or _may_default(parts, conflicts):
        return everything(table)
    given = quote_identifier("duckraft given")
    met = [
        f"SELECT here.rowid FROM {table} here SEMI JOIN {given} USING ({', '.join(map(quote_identifier, key))})"
        for key in conflicts.keys
    ]
    prefix = f"WITH {given} AS (INSERT INTO {conflicts.trial} {parts.body} RETURNING *)"
    return Reach(f"{table} WHERE rowid IN ({' UNION ALL '.join(met)})", prefix) if met else Reach(None)


def everything(table: str) -> Reach:
    """All rows."""
    return Reach(table)


def _may_default(parts: InsertParts, conflicts: Conflicts) -> bool:
    """Whether a key may get a default, which the empty table does not know."""
    if not conflicts.with_defaults:
        return False
    if parts.by_name or any(lexeme.upper == "DEFAULT" for lexeme in significant(parts.body)):
        return True
    return parts.columns is not None and not conflicts.with_defaults <= {*map(str.lower, parts.columns)}
