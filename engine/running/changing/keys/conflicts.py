"""INSERT … ON CONFLICT about unique keys that duckraft keeps: no shard can tell whether a row is in conflict.

Such a statement has its table alone. Its rows are staged at the gateway; those that are to be left out are deleted
there, and DO UPDATE becomes a MERGE (`conflict.py`).
Promises: what PostgreSQL does: rows count in their order, and one that is left out keeps no other away.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ....catalog.model import Table, UniqueKey
from ....errors import ProgrammingError
from ....gateway.connections import SessionConnections
from ....gateway.gateway import Gateway
from ....gateway.keys.finder import numbered
from ....gateway.keys.kept import KeptKeys, Key, key_of
from ....shards.binding import view_name
from ....shards.definitions import unique_keys
from ....sql.constraints import IndexClause, index_clause
from ....sql.insert import InsertParts
from ....sql.lexer import significant
from ....storage import duck
from ..job import without_returning


def kept_conflict(gateway: Gateway, table: Table, parts: InsertParts) -> Sequence[Key]:
    """The keys by which rows of an INSERT are in conflict, if duckraft keeps one of them; else none.

    Raises ProgrammingError.
    """
    if not (table.unique_keys and parts.resolves):
        return ()
    uniques = gateway.shared(KeptKeys).of(table).uniques
    lexemes = significant(parts.tail)
    words = [lexeme.upper for lexeme in lexemes]
    named = lexemes[2 : words.index("DO")] if words[:1] == ["ON"] and "DO" in words else []
    if words[2:4] == ["ON", "CONSTRAINT"] and len(named) == 3:
        found = [one for one in uniques if one.definition.name.lower() == named[2].identifier.lower()]
    elif named:
        target = index_clause(parts.tail, named)
        found = [one for one in uniques if target is not None and _is_meant(one.definition, target)]
        found = sorted(found, key=lambda one: (one.definition.deferrable, bool(one.definition.condition)))[:1]
    else:
        found = list(uniques)
    if any(one.definition.deferrable for one in found):
        raise ProgrammingError(
            "ON CONFLICT does not support deferrable unique constraints as arbiters", sqlstate="55000"
        )
    keys = [one.key for one in found]
    if not named:
        with gateway.asking(about_rows=False) as connection:
            keys += [key_of(gateway, table, key) for key in unique_keys(connection, table) if all(key)]
    if len(keys) > 1 and not parts.ignores:
        raise ProgrammingError(
            "Conflict target has to be provided for a DO UPDATE operation when the table has multiple"
            " UNIQUE/PRIMARY KEY constraints",
            sqlstate="42000",
            hint="Name the columns of one behind ON CONFLICT.",
        )
    return keys


def without_conflicts(
    connections: SessionConnections, keys: Sequence[Key], parts: InsertParts, rows: str
) -> InsertParts:
    """Delete the staged rows that DO NOTHING leaves out; gives the INSERT for the others. Raises errors.Error."""
    connection, table = connections.gateway, view_name(keys[0].table)
    connections.transactions.show_own(table)
    with connections.snapshots.one_moment():
        for key in keys:
            same = " AND ".join(f"new.v{at} = old.v{at}" for at in range(len(key.texts)))
            duck.execute(
                connection,
                f"DELETE FROM {rows} WHERE rowid IN (SELECT new.number"
                f" FROM (SELECT rowid AS number, {numbered(key.texts)} FROM {rows}) AS new"
                f" SEMI JOIN (SELECT {numbered(key.texts)} FROM {table}) AS old ON {same})",
            )
    keep_first(connection, keys, rows)
    return replace(parts, verb="INSERT INTO", tail=parts.tail[len(without_returning(parts.tail)) :])


def keep_first(connection: duck.Connection, keys: Sequence[Key], rows: str) -> int:
    """Delete the staged rows that have a value of one before them which stays; how many. Raises errors.Error."""
    firsts = ", ".join(
        f"CASE WHEN {key.present} THEN system.main.min(rowid) OVER (PARTITION BY {', '.join(key.texts)})"
        f" ELSE rowid END"
        for key in keys
    )
    # A row that is the first by all keys stays for certain. Those behind it go, and then others are the first.
    sql = (
        f"WITH known AS (SELECT rowid AS number, [{firsts}] AS firsts FROM {rows}),"
        " staying AS (SELECT number FROM known WHERE system.main.list_min(firsts) = number)"
        f" DELETE FROM {rows} WHERE rowid IN (SELECT number FROM (SELECT number, unnest(firsts) AS first FROM known)"
        " WHERE first < number AND first IN (FROM staying))"
    )
    count = 0
    while deleted := duck.rows(connection, sql)[0][0]:
        count += deleted
    return count


def _is_meant(key: UniqueKey, target: IndexClause) -> bool:
    """Whether the target of an ON CONFLICT names a key; a partial one with its condition."""
    if key.condition and _bare(key.condition) != _bare(target.condition):
        return False
    return set(map(_bare, key.parts)) == set(map(_bare, target.parts))


def _bare(expression: str) -> tuple[str, ...]:
    """What is the same of an expression however its names are quoted, and wherever it has parentheses."""
    return tuple(
        one.text if one.string is not None else one.identifier.lower()
        for one in significant(expression)
        if one.text not in ("(", ")")
    )
