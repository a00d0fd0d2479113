"""The unique keys that no shard could keep, and that duckraft keeps itself: how they come into the catalog.

The shards do not have such a constraint, nor an index for it: feeding one makes a load take three times as long. A
unique index of that kind is an ordinary one there.
Promises: a key is taken only if DuckDB would take it for a table in one file, and if it means the same to all sessions.
Leaves to others: checking rows (`constraints/`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from itertools import count

from ...catalog.model import KeyKind, Table, UniqueKey
from ...errors import NotSupportedError, ProgrammingError
from ...gateway.composed import at_position, shown_as
from ...gateway.gateway import Gateway
from ...shards.definitions import default_name
from ...sql.constraints import IndexClause, UniqueClause, with_columns
from ...sql.lexer import significant
from ...storage import duck
from ...types import quote_identifier
from ..dml.volatility import unsteady_call

_SCRATCH = "__duckraft_keyed"


def stays_on_shard(table: Table, columns: Iterable[str]) -> bool:
    """Whether rows that are equal in these columns are on one shard."""
    shard_key = {name.lower() for name in table.shard_key}
    return table.is_reference or (bool(shard_key) and shard_key <= {name.lower() for name in columns})


def is_kept(table: Table, clause: UniqueClause) -> bool:
    """Whether duckraft has to keep a constraint."""
    return clause.deferrable or not stays_on_shard(table, clause.columns)


def is_kept_index(table: Table, clause: IndexClause) -> bool:
    """The same for a unique index."""
    return bool(clause.condition) or not stays_on_shard(table, clause.columns)


def with_constraints(
    gateway: Gateway, table: Table, clauses: Iterable[UniqueClause], taken: Collection[str] = ()
) -> Table:
    """A table with more unique keys. taken: the names of the constraints that DuckDB keeps. Raises errors.Error."""
    for clause in clauses:
        kind = KeyKind.PRIMARY if clause.is_primary else KeyKind.UNIQUE
        listed = ", ".join(map(quote_identifier, clause.columns))
        with at_position(clause.start + 1):
            _try(gateway, table, f", {kind} ({listed})")
        columns = _spelled(table, clause.columns)
        name = free_name(table, clause.name, default_name(table.name, kind, columns), taken)
        key = UniqueKey(name, kind, columns, deferrable=clause.deferrable, deferred=clause.deferred)
        table = replace(table, unique_keys=(*table.unique_keys, key))
        if clause.is_primary:
            table = replace(table, primary_key=columns)
    return table


def key_of_index(gateway: Gateway, table: Table, name: str, clause: IndexClause) -> UniqueKey:
    """The key that a unique index means. Raises errors.Error."""
    for text in (*clause.parts, clause.condition):
        _check_steady(gateway, table, text)
    check_index(gateway, table, clause)
    columns = _spelled(table, clause.columns)
    return UniqueKey(name, KeyKind.INDEX, columns, () if all(columns) else clause.parts, clause.condition)


def check_index(gateway: Gateway, table: Table, clause: IndexClause) -> None:
    """Raise what DuckDB says to an index of these parts, and of the condition as one more."""
    parts = ", ".join([*clause.parts, f"({clause.condition} AND true)"] if clause.condition else clause.parts)
    with at_position(None):
        _try(gateway, table, "", f"CREATE INDEX {_SCRATCH}_index ON {_SCRATCH} ({parts})")


def free_name(table: Table, given: str | None, usual: str, taken: Collection[str] = ()) -> str:
    """The name of a new constraint: that given or, as in PostgreSQL, the usual one with a number if need be.

    taken: the names of those that DuckDB keeps. Raises ProgrammingError.
    """
    known = {name.lower() for name in (*taken, *(key.name for key in table.kept_keys))}
    if given is None:
        return next(name for number in count() if (name := f"{usual}{number or ''}").lower() not in known)
    if given.lower() in known:
        raise ProgrammingError(
            f'constraint "{given}" for relation "{table.name}" already exists', sqlstate="42710"
        )
    return given


def without_key(table: Table, key: UniqueKey) -> Table:
    """A table without one of its unique keys."""
    left = tuple(other for other in table.unique_keys if other != key)
    return replace(
        table, unique_keys=left, primary_key=() if key.kind is KeyKind.PRIMARY else table.primary_key
    )


def with_renamed(key: UniqueKey, before: str, after: str) -> UniqueKey:
    """A key that knows a column by its new name."""
    written = {before.lower(): quote_identifier(after)}
    return replace(
        key,
        columns=tuple(after if name.lower() == before.lower() else name for name in key.columns),
        expressions=tuple(with_columns(part, written) for part in key.expressions),
        condition=with_columns(key.condition, written),
    )


def _try(gateway: Gateway, table: Table, constraint: str, *statements: str) -> None:
    """Have DuckDB make an empty table with the same columns and a constraint, and run statements about it."""
    columns = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in table.columns)
    with gateway.asking(about_rows=False) as connection, shown_as(_SCRATCH, table.name):
        for sql in (f"CREATE TEMP TABLE {_SCRATCH} ({columns}{constraint})", *statements):
            duck.execute(connection, sql)


def _spelled(table: Table, columns: Sequence[str]) -> tuple[str, ...]:
    known = {column.name.lower(): column.name for column in table.columns}
    return tuple(known.get(name.lower(), "") for name in columns)


def _check_steady(gateway: Gateway, table: Table, text: str) -> None:
    """Refuse an expression that may have another value for another session, or later."""
    lexemes = significant(text)
    zoned = {column.name.lower() for column in table.columns if column.type.endswith("WITH TIME ZONE")}
    why = None
    if (call := unsteady_call(lexemes)) is not None:
        why = f"call {call.text}"
    elif gateway.calls_macro(text):
        why = "call a macro, because macros can be replaced"
    else:
        for at, lexeme in enumerate(lexemes[:-1]):
            asks_null = [one.upper for one in lexemes[at + 1 : at + 4] if one.upper != "NOT"][:2] == [
                "IS",
                "NULL",
            ]
            if lexeme.identifier.lower() in zoned and not asks_null:
                why = f"use {lexeme.text}, whose values depend on the session's time zone"
    if why is not None:
        raise NotSupportedError(
            f"a cross-shard or partial unique index cannot {why}",
            hint="Store the value in a separate column, and index that column.",
        )
