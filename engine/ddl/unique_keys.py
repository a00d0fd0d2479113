"""New unique keys are validated and added to their table in the catalog.

In a legacy table these are only the global keys, and a global unique index is an ordinary one on the shards. A key is
accepted only if DuckDB would accept it for an unsharded table, and if it means the same in all sessions.
`gateway/constraints/` checks the rows.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from itertools import count

from ..adapter import duck
from ..adapter.composed_sql import at_position, shown_as
from ..catalog.declarations import LocalDeclaration
from ..catalog.objects import KeyKind, Table, UniqueKey
from ..catalog.store import FORMAT_WITH_EQUAL_NULLS
from ..dml.volatility import volatile_call
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import unstable_column_in
from ..gateway.schema.table_format import check_upgraded
from ..gateway.shards.definitions import default_name, nullable_columns
from ..parser.constraints import IndexClause, UniqueClause, substitute_columns
from ..parser.lexer import significant
from ..types import fold, quote_identifier
from .local_keys import local_key, spelled

_SCRATCH = "__duckraft_keyed"


def belongs_in_catalog(table: Table, clause: UniqueClause) -> bool:
    """Return whether a new constraint belongs in the catalog, and not in the DDL for the shards or groups."""
    return table.has_bare_shards or is_global(table, clause)


def is_global(table: Table, clause: UniqueClause) -> bool:
    """Return whether a unique constraint needs value locks: it is deferrable, compares NULLs or lacks the shard key."""
    return clause.deferrable or clause.nulls_equal or not table.colocates(clause.columns)


def is_global_index(table: Table, clause: IndexClause) -> bool:
    """Return whether a unique index needs value locks: it is partial, compares NULLs or lacks the shard key."""
    return bool(clause.condition) or clause.nulls_equal or not table.colocates(clause.columns)


def with_constraints(
    gateway: Gateway, table: Table, clauses: Iterable[UniqueClause], taken: Collection[str] = ()
) -> Table:
    """Return a table with unique keys added. `taken` holds the names of DuckDB's constraints. Raises errors.Error."""
    for clause in clauses:
        _check_format(gateway, clause)
        kind = KeyKind.PRIMARY if clause.is_primary else KeyKind.UNIQUE
        with at_position(clause.start + 1):
            check_constraint(gateway, table, kind, clause.columns)
        columns = spelled(table, clause.columns)
        if is_global(table, clause):
            name = free_name(table, clause.name, default_name(table.name, kind, columns), taken)
            key = UniqueKey(
                name,
                kind,
                columns,
                deferrable=clause.deferrable,
                deferred=clause.deferred,
                nulls_equal=clause.nulls_equal,
            )
        else:
            required = {fold(column.name) for column in table.columns} - nullable_columns(
                gateway.instance, table
            )
            last = LocalDeclaration(checks_before=len(taken), not_nulls_before=len(required))
            key = local_key(table, clause, last, required)
        table = replace(table, unique_keys=(*table.unique_keys, key))
        if clause.is_primary:
            table = replace(table, primary_key=columns)
    return table


def check_constraint(gateway: Gateway, table: Table, kind: KeyKind, columns: Sequence[str]) -> None:
    """Try a primary or unique key on an empty copy of a table, and raise DuckDB's error if it is refused."""
    with empty_copy(gateway, table, f", {kind} ({', '.join(map(quote_identifier, columns))})"):
        pass


def key_of_index(gateway: Gateway, table: Table, name: str, clause: IndexClause) -> UniqueKey:
    """Validate a cross-shard or partial unique index, and return its catalog entry. Raises errors.Error."""
    for text in (*clause.parts, clause.condition):
        _check_deterministic(gateway, table, text)
    _check_format(gateway, clause)
    check_index(gateway, table, clause)
    columns = spelled(table, clause.columns)
    parts = () if all(columns) else clause.parts
    return UniqueKey(name, KeyKind.INDEX, columns, parts, clause.condition, nulls_equal=clause.nulls_equal)


def index_sql(target: str, table_name: str, clause: UniqueClause) -> str:
    """Return the CREATE UNIQUE INDEX that stands for a constraint. `target` is the table's name as SQL."""
    name = quote_identifier(clause.name or default_name(table_name, KeyKind.UNIQUE, clause.columns))
    columns = ", ".join(map(quote_identifier, clause.columns))
    return f"CREATE UNIQUE INDEX {name} ON {target} ({columns}){' NULLS NOT DISTINCT' * clause.nulls_equal}"


def check_index(gateway: Gateway, table: Table, clause: IndexClause) -> None:
    """Raise DuckDB's error if it would refuse an index on these expressions plus the partial index's condition."""
    parts = ", ".join([*clause.parts, f"({clause.condition} AND true)"] if clause.condition else clause.parts)
    # The catalog keeps these texts as they are, so they must not depend on the table's name.
    with (
        at_position(None),
        shown_as(_SCRATCH, table.name),
        empty_copy(gateway, replace(table, name=_SCRATCH)) as own,
    ):
        duck.execute(own, f"CREATE INDEX trial ON {_SCRATCH} ({parts})")


def check_stable(gateway: Gateway, table: Table, parts: Iterable[str]) -> None:
    """Refuse a key or index on a generated column whose value is not the same for every session."""
    if (column := unstable_column_in(gateway, table, ", ".join(parts))) is not None:
        raise ProgrammingError(
            f'cannot index generated column "{column}": its value is volatile or depends on a setting such as TimeZone',
            sqlstate="42P17",
            hint="Store the value in an ordinary column, and index that column.",
        )


def free_name(table: Table, given: str | None, default: str, taken: Collection[str] = ()) -> str:
    """Return a new constraint's name: `given` or, as in PostgreSQL, `default` with a number if necessary.

    `taken` holds the names of DuckDB's constraints. Raises ProgrammingError.
    """
    known = {fold(name) for name in (*taken, *(key.name for key in table.enforced_keys))}
    if given is None:
        return next(name for number in count() if fold(name := f"{default}{number or ''}") not in known)
    if fold(given) in known:
        raise ProgrammingError(
            f'constraint "{given}" for relation "{table.name}" already exists', sqlstate="42710"
        )
    return given


def without_key(table: Table, key: UniqueKey) -> Table:
    """Return a table without one of its unique keys."""
    left = tuple(other for other in table.unique_keys if other != key)
    return replace(
        table, unique_keys=left, primary_key=() if key.kind is KeyKind.PRIMARY else table.primary_key
    )


def with_renamed(key: UniqueKey, before: str, after: str) -> UniqueKey:
    """Return a key updated for a renamed column."""
    written = {fold(before): quote_identifier(after)}
    return replace(
        key,
        columns=tuple(after if fold(name) == fold(before) else name for name in key.columns),
        expressions=tuple(substitute_columns(part, written) for part in key.expressions),
        condition=substitute_columns(key.condition, written),
    )


@contextmanager
def empty_copy(gateway: Gateway, table: Table, constraint: str = "") -> Iterator[duck.Connection]:
    """Yield a connection with an empty temporary table of the same name and columns, on which DuckDB validates DDL."""
    columns = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in table.columns)
    with gateway.internal_connection() as connection:
        duck.execute(connection, f"CREATE TEMP TABLE {quote_identifier(table.name)} ({columns}{constraint})")
        yield connection


def _check_format(gateway: Gateway, clause: UniqueClause | IndexClause) -> None:
    """Refuse a key that a node of an earlier release could not read."""
    if clause.nulls_equal:
        check_upgraded(gateway, "use", "NULLS NOT DISTINCT", FORMAT_WITH_EQUAL_NULLS)


def _check_deterministic(gateway: Gateway, table: Table, text: str) -> None:
    """Refuse an expression that may have another value for another session, or later."""
    lexemes = significant(text)
    zoned = {fold(column.name) for column in table.columns if column.type.endswith("WITH TIME ZONE")}
    why = None
    if (call := volatile_call(lexemes)) is not None:
        why = f"call {call.text}"
    elif gateway.calls_macro(text):
        why = "call a macro, because macros can be replaced"
    else:
        for at, lexeme in enumerate(lexemes[:-1]):
            asks_null = [lexeme.upper for lexeme in lexemes[at + 1 : at + 4] if lexeme.upper != "NOT"][
                :2
            ] == [
                "IS",
                "NULL",
            ]
            if fold(lexeme.identifier) in zoned and not asks_null:
                why = f"use {lexeme.text}, whose values depend on the session's time zone"
    if why is not None:
        raise NotSupportedError(
            f"a cross-shard or partial unique index cannot {why}",
            hint="Store the value in a separate column, and index that column.",
        )
