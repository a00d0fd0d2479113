"""CREATE TABLE … ON GROUPS (a, b) or ON NODES (n1, n2), and DROP TABLE: a table whose shards are groups.

Each group gets a table of that name, sharded there by the same key over the shards of the group.
What a group may have while the catalog does not name it is noted before it is made, and before it is dropped
(`Catalog.strays`). Where that is left, since somebody died in between, `sweep` drops it.
Promises: the catalog names a table only when all its groups have it.
Leaves to others: which groups those are (`placing.py`), columns, keys and the strategy (`defining/shape.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from math import ceil
from typing import TYPE_CHECKING

from ...catalog.model import GroupedTable, Stray, Table, TableState
from ...errors import Error, NotSupportedError, ProgrammingError
from ...gateway.composed import numbered_from
from ...gateway.names import check_name
from ...results.result import Result
from ...sharding import Strategy
from ...sql.clauses import CreateTable, parse_create_table
from ...sql.declared_types import as_duckdb
from ...sql.fingerprint import number_parameters
from ...sql.lexer import significant
from ...sql.sequences import in_groups
from ...sql.several import dropped_names
from ...sql.statement import Statement
from ...types import Parameters, quote_identifier
from ..changing.unsteady import unsteady_call
from ..context import Context
from ..defining.shape import shape_of, strategy_of
from .asking import DECISIONS
from .naming import find
from .own_types import written_out
from .placing import groups_for
from .sessions import GroupSessions, sessions_of
from .showing import made_by

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_PARTS = 64
"""Of all hashes, each group gets so many parts that lie between those of others. With one part, all its rows would have
hashes that its own sharding puts on one shard."""


def create(context: Context, statement: Statement, parameters: Parameters) -> Result | None:
    """Run the CREATE TABLE of one over groups; None for any other. Raises errors.Error."""
    sql, grouped = statement.text, context.gateway.catalog.grouped
    names_some = any(word in sql.upper() for word in ("GROUPS", "NODES"))
    if context.gateway.groups is None and not grouped and not names_some:
        return None
    with numbered_from(sql):
        text, _ = as_duckdb(number_parameters(sql))
        made = parse_create_table(text)
        if context.gateway.is_elsewhere(made.name):
            return None
        schema, name = context.gateway.schema_and_name(made.name)
        if (schema.lower(), name.lower()) in grouped and not made.temporary:
            if made.if_not_exists:
                return Result((), "CREATE TABLE")
            raise ProgrammingError(
                f'Table with name "{name}" already exists!', sqlstate="42P07", hint="DROP it first."
            )
        groups = groups_for(context, made)
        if not groups:
            return None
        made = replace(made, clause=replace(made.clause, groups=groups))
        _check(made)
        with context.connections.transactions.defining(temporary=False), context.gateway.write_lock:
            return _create(context, made, parameters)


def _check(made: CreateTable) -> None:
    groups, position = made.clause.groups, made.clause.position
    if len(set(groups)) < len(groups):
        raise ProgrammingError("a group is named twice", sqlstate="42701", position=position)
    if made.clause.shards is not None and made.clause.shards < len(groups):
        raise ProgrammingError(
            f"SHARDS {made.clause.shards} are too few for {len(groups)} groups: each has one at least",
            sqlstate="42P17",
            position=position,
        )
    if made.query is not None or made.or_replace or made.temporary:
        raise NotSupportedError(
            "a table over groups is made by CREATE TABLE with its columns",
            hint="Fill it by INSERT INTO … SELECT.",
            position=position,
        )


def _check_copies(made: CreateTable) -> None:
    """Each group works out the defaults of its copy."""
    call = unsteady_call(significant(made.columns_sql))
    if call is not None:
        raise NotSupportedError(
            f"{call.text} would give each group's copy of the table another value",
            hint="Leave that out, and give the value in each INSERT.",
        )


def _create(context: Context, made: CreateTable, parameters: Parameters) -> Result:
    gateway, groups = context.gateway, made.clause.groups
    schema, name = gateway.schema_and_name(made.name)
    check_name(gateway, schema, name, or_replace=False)
    shape = shape_of(gateway, context.connections, made, parameters)
    shards = None if made.clause.shards is None else ceil(made.clause.shards / len(groups))
    made = replace(made, clause=replace(made.clause, shards=_count(made, has_key=bool(shape.primary_key))))
    strategy = strategy_of(gateway, context.connections.gateway, made, shape)
    if strategy.kind == "reference":
        _check_copies(made)
    elif strategy.shard_count < len(groups):
        raise ProgrammingError(
            f"the clause makes {strategy.shard_count} shards, too few for {len(groups)} groups",
            sqlstate="42P17",
            position=made.clause.position,
        )
    table = Table(
        schema,
        name,
        shape.columns,
        shape.primary_key,
        strategy,
        (),
        TableState.READY,
        gateway.catalog.version + 1,
    )
    sessions = sessions_of(context)
    target = ".".join(map(quote_identifier, (schema, name)))
    columns = in_groups(written_out(gateway, made.columns_sql, is_columns=True))
    new = {Stray(group, schema, name) for group in groups}
    gateway.catalogs.publish(gateway.catalog.with_strays(gateway.catalog.strays | new))
    try:
        for group in groups:
            sessions.execute(group, DECISIONS).close()
            sessions.execute(group, f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(schema)}").close()
            sessions.execute(
                group, f"DROP TABLE IF EXISTS {target}"
            ).close()  # A DROP may have missed this group.
            sessions.execute(group, f"CREATE TABLE {target} {columns} {_within(strategy, shards)}").close()
        places = groups
        if strategy.kind != "reference":
            places = tuple(groups[part % len(groups)] for part in range(strategy.shard_count))
        one = GroupedTable(table, places, made_by(sessions, groups[0], table))
        known = gateway.catalog.with_grouped(one)
        gateway.catalogs.publish(known.with_strays(known.strays - new))
    except Error:
        sweep(gateway, sessions)
        raise
    gateway.views.show_over_groups([one])
    return Result((), "CREATE TABLE")


def drop(context: Context, statement: Statement, found: Sequence[GroupedTable]) -> Result:
    """DROP TABLE, which may name others as well, and what DROP SCHEMA takes along. Raises errors.Error."""
    if statement.object_kind == "TABLE":
        others = [name for name in dropped_names(statement.text) or () if find(context, name) is None]
        if others:  # They go first, since there may be none of that name.
            listed = ", ".join(".".join(map(quote_identifier, name)) for name in others)
            context.run(f"DROP TABLE {'IF EXISTS ' if statement.if_exists else ''}{listed}").close()
    gateway, sessions = context.gateway, sessions_of(context)
    with context.connections.transactions.defining(temporary=False), gateway.write_lock:
        left = {Stray(group, one.table.schema, one.table.name) for one in found for group in one.groups}
        for group in sorted({stray.group for stray in left}):
            sessions.open(group)  # Nothing is dropped while one of them cannot be reached.
        catalog = gateway.catalog.with_strays(gateway.catalog.strays | left)
        for one in found:
            catalog = catalog.without_grouped(one)
        gateway.catalogs.publish(catalog)
        for one in found:
            gateway.views.hide_over_groups(one)
        sweep(gateway, sessions)
    return Result((), f"DROP {statement.object_kind}")


def sweep(gateway: Gateway, sessions: GroupSessions) -> None:
    """Have groups drop what the catalog does not name. What cannot be reached does so another time."""
    left = set(gateway.catalog.strays)
    for stray in sorted(left, key=lambda one: (one.group, one.schema, one.name)):
        target = ".".join(map(quote_identifier, (stray.schema, stray.name)))
        try:
            sessions.execute(stray.group, f"DROP TABLE IF EXISTS {target}").close()
        except Error as error:
            if error.sqlstate != "42704":  # The group itself is gone.
                continue
        left.discard(stray)
    if left != gateway.catalog.strays:
        with suppress(Error):
            gateway.catalogs.publish(gateway.catalog.with_strays(left))


def _count(made: CreateTable, *, has_key: bool) -> int | None:
    """How many parts the rows fall into; None where bounds, entries or another table say it."""
    kind, count = made.clause.kind, len(made.clause.groups)
    if kind in ("range", "directory", "reference") or made.clause.colocate_with is not None:
        return None
    is_hashed = kind in ("hash", "consistent hash") or (kind is None and has_key)
    return count * _PARTS if is_hashed else count


def _within(strategy: Strategy, shards: int | None) -> str:
    """How a group shards its part. shards: so many; None for the default."""
    count = "" if shards is None else f" SHARDS {shards}"
    if strategy.kind == "reference":
        return "REFERENCE"
    if not strategy.key:
        return f"SHARD BY EVENLY{count}"
    return f"SHARD BY HASH ({', '.join(quote_identifier(column.name) for column in strategy.key)}){count}"
