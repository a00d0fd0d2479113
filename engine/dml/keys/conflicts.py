"""Implements ON CONFLICT for the unique keys that duckraft enforces, whose conflicts no shard can detect.

Such a statement locks its table exclusively, unless `lock_scope.py` can narrow that to rows. Its rows are staged at the
gateway, where those to skip are deleted. DO UPDATE becomes a MERGE (`conflict.py`).

As in PostgreSQL, rows are considered in order, and a skipped row does not block a later one.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql, at_position
from ...cache import BoundedCache
from ...catalog.objects import Table, UniqueKey
from ...errors import ProgrammingError
from ...gateway.connections import SessionConnections
from ...gateway.constraints.enforced_keys import Key, bind_unique_key, enforced_keys, key_of
from ...gateway.constraints.finder import numbered
from ...gateway.gateway import Gateway
from ...gateway.participants.interface import Participant
from ...gateway.participants.unique_checks import keys_on_shards
from ...gateway.participants.upserts import WHOLE_ROW
from ...gateway.schema.columns import described_columns
from ...gateway.shards.binding import view_name
from ...gateway.shards.definitions import Constraint, find_constraint
from ...gateway.shards.names import user_table
from ...gateway.shards.stub_tables import stub_name
from ...parser.constraints import IndexClause, index_clause
from ...parser.dml import without_schema
from ...parser.insert import InsertParts, parse_conflict, parse_insert
from ...parser.lexer import significant
from ...types import fold, quote_identifier
from ..staged_change import staging_table

_NOT_ONLY_COLUMNS = re.compile(r"(?i)constraint|conflict\s*\([^)]*(?:[(:]|\)\s*where\b)")
_normalized: dict[str, str] = BoundedCache(256)
_NORMALIZED = "SELECT system.main.json_deserialize_sql(system.main.json_serialize_sql($1::VARCHAR))"


def arbiter_keys(gateway: Gateway, table: Table, parts: InsertParts) -> Sequence[Key]:
    """Return the unique keys whose conflicts an upsert resolves, or none if the shards can detect those themselves.

    They cannot if a key spans shards, or is given by name, expression or generated column. Raises ProgrammingError.
    """
    if not parts.handles_conflicts:
        return ()
    generated = {*map(fold, described_columns(gateway, table).generated)}
    if not (table.global_keys or generated or _NOT_ONLY_COLUMNS.search(parts.tail)):
        return ()
    uniques = enforced_keys(gateway, table).uniques
    lexemes = significant(parts.tail)
    words = [lexeme.upper for lexeme in lexemes]
    named = lexemes[2 : words.index("DO")] if words[:1] == ["ON"] and "DO" in words else []
    if words[2:4] == ["ON", "CONSTRAINT"] and len(named) == 3:
        found = [unique for unique in uniques if fold(unique.definition.name) == fold(named[2].identifier)]
        if not found:
            return [_key_by_name(gateway, table, named[2].identifier)]
    elif named:
        target = index_clause(parts.tail, named)
        found = [
            unique
            for unique in uniques
            if target is not None and _matches_target(gateway, table, unique.definition, target)
        ]
        if not found and target and (target.condition or {"", *generated} & {*map(fold, target.columns)}):
            return [_indexed_key(gateway, table, target)]
        found = sorted(
            found, key=lambda unique: (unique.definition.deferrable, bool(unique.definition.condition))
        )[:1]
    elif not (found := list(uniques)):
        return ()
    if any(unique.definition.deferrable for unique in found):
        raise ProgrammingError(
            "ON CONFLICT does not support deferrable unique constraints as arbiters", sqlstate="55000"
        )
    keys = [unique.key for unique in found]
    if not named:
        local = (key for key in keys_on_shards(gateway, table) if parts.ignores or all(key.columns))
        keys += [bind_unique_key(gateway, table, key).key for key in local]
    if len(keys) > 1 and not parts.ignores:
        raise ProgrammingError(
            "Conflict target has to be provided for a DO UPDATE operation when the table has multiple"
            " UNIQUE/PRIMARY KEY constraints",
            sqlstate="42000",
            hint="Specify the columns of one constraint after ON CONFLICT.",
        )
    return keys


def as_bindable(gateway: Gateway, sql: str) -> str:
    """Rewrite an upsert so that a shard without its arbiter key binds the same names, types and result.

    The returned SQL must not be run. Raises ProgrammingError.
    """
    parts = parse_insert(sql) if "INSERT" in sql.upper() else None
    table = None if parts is None or not parts.handles_conflicts else gateway.find_placed(parts.name)
    if parts is None or table is None:
        return sql
    # An expression is not looked up, since a caller that infers types has replaced its literals.
    if not (_NOT_ONLY_COLUMNS.search(parts.tail) or arbiter_keys(gateway, table, parts) or table.local_keys):
        return sql
    name = stub_name(table) if table.is_distributed else user_table(table)
    target = f"{name} AS {quote_identifier(parts.alias or table.name)}"
    parts = replace(parts, tail=without_schema(parts.tail, table.schema, table.name))
    prefix, conflict = parts.prefix, parse_conflict(parts.tail)
    if conflict is not None:
        update = (
            f"UPDATE {target} SET {conflict.sets}\nFROM (SELECT {WHOLE_ROW} AS excluded FROM {name})"
            f" WHERE {conflict.condition or 'true'}\nRETURNING 1"
        )
        prefix = f'{prefix + "," if prefix.strip() else "WITH"} "duckraft conflict" AS ({update}) '
    return f"{prefix}INSERT INTO {target} {parts.body}\n{_returning(parts)}"


def without_conflicts(
    connections: SessionConnections,
    participant: Participant,
    keys: Sequence[Key],
    parts: InsertParts,
    rows: str,
) -> InsertParts:
    """Delete the staged rows that DO NOTHING skips, and return the INSERT for the rest. Raises errors.Error."""
    connection, table = connections.gateway, view_name(keys[0].table)
    with staging_table(connection) as numbers:
        for key in keys:
            # The row numbers of the staged rows become a column, which any plan can move.
            new = f"SELECT rowid AS number, {numbered(key.texts)} FROM {rows}"
            duck.execute(connection, f"CREATE OR REPLACE TABLE {numbers} AS {new}")
            same = " AND ".join(f"new.v{at} = old.v{at}" for at in range(len(key.texts)))
            old = f"SELECT {numbered(key.texts)} FROM {table}"
            taken = f"SELECT number FROM {numbers} AS new JOIN ({old}) AS old ON {same}"
            with participant.reading(ComposedSql(((taken, None),)), None, table) as source:
                duck.execute(connection, f"DELETE FROM {rows} WHERE rowid IN ({source.sql})")
    delete_duplicates(connection, keys, rows)
    return replace(parts, verb="INSERT INTO", tail=_returning(parts))


def delete_duplicates(connection: duck.Connection, keys: Sequence[Key], rows: str) -> int:
    """Delete the staged rows that conflict with an earlier surviving row, and count them. Raises errors.Error."""
    firsts = ", ".join(
        f"CASE WHEN {key.present} THEN system.main.min(rowid) OVER (PARTITION BY {', '.join(key.texts)})"
        f" ELSE rowid END"
        for key in keys
    )
    # A row that comes first for every key survives. Deleting its duplicates makes other rows first, so repeat.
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


def _returning(parts: InsertParts) -> str:
    """Return the INSERT's RETURNING clause, or "" if it has none."""
    return parts.tail[len(parts.on_conflict) :].lstrip()


def _key_by_name(gateway: Gateway, table: Table, name: str) -> Key:
    """Return the shard-local primary key or unique constraint of this name. Raises ProgrammingError."""
    found: UniqueKey | Constraint | None = next(
        (key for key in keys_on_shards(gateway, table) if fold(key.name) == fold(name)), None
    )
    if found is None:
        with gateway.internal_connection() as connection:
            found = find_constraint(connection, table, name)
    # A constraint that DuckDB cannot add is stored as an index of its name.
    if found is None or found.kind not in ("PRIMARY KEY", "UNIQUE", "INDEX") or not all(found.columns):
        raise ProgrammingError(f'table "{table.name}" has no unique constraint "{name}"', sqlstate="42704")
    return key_of(gateway, table, found.columns)


def _indexed_key(gateway: Gateway, table: Table, target: IndexClause) -> Key:
    """Return the per-shard unique expression index that an ON CONFLICT target names. Raises ProgrammingError."""
    for key in keys_on_shards(gateway, table):
        if _matches_target(gateway, table, key, target):
            return bind_unique_key(gateway, table, key).key
    raise ProgrammingError(
        "there is no unique or exclusion constraint matching the ON CONFLICT specification",
        sqlstate="42P10",
        hint=f'Use the columns, expressions and condition of a unique index on "{table.name}".',
    )


def _matches_target(gateway: Gateway, table: Table, key: UniqueKey, target: IndexClause) -> bool:
    """Return whether an ON CONFLICT target matches a key, including the condition of a partial key."""
    tokens = partial(_normalized_tokens, gateway, table)
    if key.condition and (not target.condition or tokens(key.condition) != tokens(target.condition)):
        return False
    return {*map(tokens, key.parts)} == {*map(tokens, target.parts)}


def _normalized_tokens(gateway: Gateway, table: Table, expression: str) -> tuple[str, ...]:
    """Return the words of an expression as DuckDB writes it, without quotes, qualifiers and casts of strings to text.

    pg_dump writes such a cast for each use of a varchar column.
    """
    if (text := _normalized.get(expression)) is None:
        with gateway.internal_connection() as connection, at_position(None):
            duck.parse(connection, query := f"SELECT {expression}")
            text = _normalized[expression] = duck.rows(connection, _NORMALIZED, [query])[0][0]
    strings = {fold(column.name) for column in table.columns if column.type == "VARCHAR"}
    words, opened = list[str](), list[int]()
    for lexeme in significant(text):
        if lexeme.text == "." and words[-1] in table.key:
            words.pop()
            continue
        word = lexeme.text if lexeme.string is not None else fold(lexeme.identifier)
        words.append("varchar" if word == "text" and words[-1] == "as" else word)
        if lexeme.text == "(":
            opened.append(len(words))
        elif lexeme.text == ")" and words[(start := opened.pop()) - 2] == "cast" and words[-2] == "varchar":
            last = next(word for word in reversed(words[start:-3]) if word != ")")
            if last in strings or last.endswith("'"):
                words[start - 2 :] = words[start:-3]
    return tuple(words)
