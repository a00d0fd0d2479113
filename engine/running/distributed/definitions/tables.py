"""CREATE TABLE … ON GROUPS (a, b) or ON NODES (n1, n2), and DROP TABLE: a table whose shards are groups.

Each group gets a table of that name, sharded there by the same key over the shards of the group.
What a group may have while the catalog does not name it is noted before it is made, and before it is dropped
(`Catalog.strays`). Where that is left, since somebody died in between, `sweep` drops it. So the rows of a query need
no transaction: each group commits its own, in a table that nobody sees.
Promises: the catalog names a table only when all its groups have it, with its rows. Until then one that it replaces
stays as it is.
Leaves to others: which groups those are (`placing.py`), columns, keys and the strategy (`defining/shape.py`), a
query that reads tables over groups (`queries/feeding.py`), taking the name of one (`replacing.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from math import ceil
from typing import TYPE_CHECKING

from ....catalog.grouped import placed
from ....catalog.model import GroupedTable, Stray, Table, TableState
from ....errors import Error, NotSupportedError, ProgrammingError, QueryCanceledError
from ....gateway.composed import at_position, numbered_from, shown_as
from ....participants.lookup import participant_of
from ....results.result import Result
from ....sharding import Strategy
from ....sql.clauses import CreateTable, parse_create_table
from ....sql.constraints import without_timing
from ....sql.declared_types import as_duckdb
from ....sql.fingerprint import number_parameters
from ....sql.lexer import significant
from ....sql.sequences import in_groups
from ....sql.several import dropped_names
from ....sql.statement import Statement
from ....storage import interruption
from ....system_tables.filling import fill_system_tables
from ....types import Parameters, quote_identifier
from ...context import Context
from ...defining.declaring import copied_columns, with_declared
from ...defining.definitions import define
from ...defining.foreign_keys import check_is_not_parent
from ...defining.kept_keys import with_declared_keys, without_keys, without_keys_to
from ...defining.over_groups import aside_name, given_up, is_wanted
from ...defining.shape import column_list, shape_of, strategy_of
from ...defining.tables import created
from ...defining.tables import sweep as sweep_shards
from ...defining.triggers import following_triggers
from ...dml.job import Load
from ...dml.load import load
from ..connections.asking import DECISIONS
from ..connections.sessions import GroupSessions, sessions_of
from ..names.naming import find
from ..names.own_types import written_out
from .placing import groups_for, parts_in
from .replacing import finish_replacement, renaming
from .showing import made_by
from .taking_part import defining_in, take_part

if TYPE_CHECKING:
    from ....gateway.gateway import Gateway

PARTS = 64
"""Of all hashes, each group gets so many parts that lie between those of others. With one part, all its rows would have
hashes that its own sharding puts on one shard."""


def create(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a CREATE TABLE in a database that has groups, whether it is over them or not. Raises errors.Error."""
    sql, gateway = statement.text, context.gateway
    with numbered_from(sql):
        text, declared = as_duckdb(number_parameters(sql))
        made = parse_create_table(text)
        if gateway.is_elsewhere(made.name):
            groups: tuple[str, ...] = ()
        elif made.temporary or is_wanted(gateway, made):
            groups = groups_for(context, made)
        else:
            return created(None)
        existing = None if made.temporary else gateway.find_grouped(made.name)
        replaced = () if existing is None else existing.groups
        if groups:
            is_pinned = made.clause.is_placed
            made = replace(made, clause=replace(made.clause, groups=groups))
            _check(made)
            fill_system_tables(gateway, sql)
            with (
                defining_in(context, statement, (*groups, *replaced)),
                following_triggers(gateway, statement),
            ):
                # Another session may have taken the name while this one waited.
                return created(
                    _create(context, made, declared, parameters, is_pinned=is_pinned)
                    if is_wanted(gateway, made)
                    else None
                )
    if replaced:
        take_part(context, replaced)
    strays = gateway.catalog.strays
    result = define(context, statement, parameters)
    if made.or_replace and not made.temporary and gateway.catalog.strays - strays:
        with gateway.write_lock:
            sweep(gateway, sessions_of(context))
    return result


def _check(made: CreateTable) -> None:
    groups, position = made.clause.groups, made.clause.position
    if len(set(groups)) < len(groups):
        raise ProgrammingError(
            "replication group specified more than once", sqlstate="42701", position=position
        )
    if made.clause.shards is not None and made.clause.shards < len(groups):
        raise ProgrammingError(
            f"SHARDS {made.clause.shards} is too few for {len(groups)} replication groups: each group needs "
            "at least one shard",
            sqlstate="42P17",
            position=position,
        )
    if made.temporary:
        raise NotSupportedError(
            "a temporary table cannot be distributed", hint="Omit TEMPORARY.", position=position
        )


def _create(
    context: Context,
    made: CreateTable,
    declared: Mapping[str, str],
    parameters: Parameters,
    *,
    is_pinned: bool,
) -> int | None:
    """Make the table, and fill it if there is a query: the number of rows then. declared: see `with_declared`."""
    gateway, groups = context.gateway, made.clause.groups
    schema, name = gateway.schema_and_name(made.name)
    if (here := gateway.catalog.listed_table(schema, name)) is not None:
        check_is_not_parent(gateway, [here])
    made, clauses = without_keys(made)
    shape = shape_of(
        context.connections, replace(made, columns_sql=without_timing(made.columns_sql)), parameters
    )
    shards = None if made.clause.shards is None else ceil(made.clause.shards / len(groups))
    made = replace(made, clause=replace(made.clause, shards=_count(made, has_key=bool(shape.primary_key))))
    strategy = strategy_of(gateway, context.connections.gateway, made, replace(shape, keys=()))
    if strategy.kind != "reference" and strategy.shard_count < len(groups):
        raise ProgrammingError(
            f"the clause defines {strategy.shard_count} shards, too few for {len(groups)} replication groups",
            sqlstate="42P17",
            position=made.clause.position,
        )
    table = Table(
        schema,
        name,
        with_declared(shape.columns, copied_columns(gateway, made.query), declared),
        shape.primary_key,
        strategy,
        (),
        TableState.CREATING,
        gateway.catalog.version + 1,
        is_pinned=is_pinned,
    )
    table, columns = with_declared_keys(gateway, table, made.columns_sql, shape.keys, clauses)
    table = replace(table, state=TableState.READY)
    places = groups
    if strategy.kind != "reference":
        beside = gateway.find_grouped(made.clause.colocate_with) if made.clause.colocate_with else None
        others = () if is_pinned else gateway.catalog.grouped.values()
        places = parts_in(strategy, groups, others if beside is None else [beside])
    columns = columns if made.query is None else column_list(shape.columns, shape.collations)
    definition = f"{in_groups(written_out(gateway, columns, is_columns=True))} {_within(strategy, shards)}"
    return _build(context, GroupedTable(table, places), definition, made, parameters)


def _build(
    context: Context, one: GroupedTable, definition: str, made: CreateTable, parameters: Parameters
) -> int | None:
    """Have the groups make and fill a table, then the catalog name it. definition: what follows its name there."""
    gateway, sessions, table = context.gateway, sessions_of(context), one.table
    replaces = table.key in gateway.catalog.grouped
    there = replace(table, name=aside_name(table)) if replaces else table
    new = {Stray(group, there.schema, there.name) for group in one.groups}
    gateway.catalogs.publish(gateway.catalog.with_strays(gateway.catalog.strays | new))
    try:
        with shown_as(there.name, table.name):
            for group in made.clause.groups:
                _make_in(sessions, group, there, definition)
            count = _fill(context, replace(one, table=there), made, parameters)
        if replaces:
            one = replace(one, change=renaming(table))
        else:
            one = replace(one, made_by=made_by(sessions, one.groups[0], table))
    except Error:
        with interruption.undisturbed():
            sweep(gateway, sessions)
        raise
    # Nothing is swept if this fails: the catalog may have been saved all the same.
    _name(gateway, sessions, one, new)
    return count


def _make_in(sessions: GroupSessions, group: str, table: Table, definition: str) -> None:
    target = ".".join(map(quote_identifier, (table.schema, table.name)))
    for sql in (
        DECISIONS,
        f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(table.schema)}",
        f"DROP TABLE IF EXISTS {target}",  # A DROP may have missed this group.
        f"CREATE TABLE {target} {definition}",
    ):
        sessions.execute(group, sql).close()


def _fill(context: Context, one: GroupedTable, made: CreateTable, parameters: Parameters) -> int | None:
    """Deal the rows of the query out; how many. None if there is no query."""
    if made.query is None:
        return None
    if not made.with_data:
        return 0
    interruption.go_on()
    names = [quote_identifier(column.name) for column in one.table.columns]
    casts = (
        f"CAST({name} AS {column.type}) AS {name}"
        for name, column in zip(names, one.table.columns, strict=True)
    )
    query = f"SELECT {', '.join(casts)} FROM ({made.query}\n) AS source({', '.join(names)})"
    table, connections = placed(one, sorted(set(one.groups))), context.connections
    job = Load(table, tuple(column.name for column in table.columns), query, parameters)
    with at_position(None):
        done = load(connections, participant_of(context.gateway, connections, table), job)
    if context.gateway.sequences.may_draw(made.query):
        context.gateway.sequences.settle()  # Before the values are out.
    return done.count


def _name(gateway: Gateway, sessions: GroupSessions, one: GroupedTable, made: set[Stray]) -> None:
    """Have the catalog name a table that its groups have as `made`, in the place of any other of that name."""
    catalog, table = gateway.catalog, one.table
    here, over_groups = catalog.table(table.schema, table.name), catalog.grouped.get(table.key)
    if here is not None:
        catalog = catalog.with_table(replace(here, state=TableState.DROPPING))
    if over_groups is not None:
        catalog = given_up(catalog, over_groups)
    left = {
        stray
        for stray in catalog.strays - made
        if stray.group not in one.groups or (stray.schema.lower(), stray.name.lower()) != table.key
    }
    gateway.catalogs.publish(catalog.with_grouped(one).with_strays(left))
    if here is not None:
        gateway.views.hide(here)
    gateway.views.show_over_groups([one])
    if here is not None:
        sweep_shards(gateway, [here])
    if over_groups is not None:
        finish_replacement(gateway, sessions, one)
        sweep(gateway, sessions)


def drop(context: Context, statement: Statement, found: Sequence[GroupedTable]) -> Result:
    """DROP TABLE, which may name others as well, and what DROP SCHEMA takes along. Raises errors.Error."""
    cascade = significant(statement.text)[-1].upper == "CASCADE"
    if statement.object_kind == "TABLE":
        others = [name for name in dropped_names(statement.text) or () if find(context, name) is None]
        if others:  # They go first, since there may be none of that name.
            listed = ", ".join(".".join(map(quote_identifier, name)) for name in others)
            named = [table for name in others if (table := context.gateway.find_table(name)) is not None]
            with context.gateway.write_lock:
                check_is_not_parent(context.gateway, [*named, *(one.table for one in found)], cascade=cascade)
            has_children = any(
                key.parent_key == table.key
                for one in found
                for key in one.table.foreign_keys
                for table in named
            )
            behind = " CASCADE" * (cascade or has_children)
            context.run(f"DROP TABLE {'IF EXISTS ' * statement.if_exists}{listed}{behind}").close()
    gateway, sessions = context.gateway, sessions_of(context)
    with (
        defining_in(context, statement, (group for one in found for group in one.groups)),
        following_triggers(gateway, statement),
    ):
        check_is_not_parent(gateway, [one.table for one in found], cascade=cascade)
        for group in sorted({group for one in found for group in one.groups}):
            sessions.open(group)  # Nothing is dropped while one of them cannot be reached.
        catalog = without_keys_to(gateway.catalog, (one.table for one in found))
        for one in found:
            catalog = given_up(catalog, catalog.grouped.get(one.table.key, one))
        # A table that has come from the home database may own some.
        names = {one.table.key for one in found}
        owned = [sequence for sequence in catalog.sequences if sequence.owner in names]
        for sequence in owned:
            catalog = catalog.without_sequence(sequence.schema, sequence.name)
        gateway.views.publish(catalog)
        for sequence in owned:
            gateway.sequences.hide(sequence)
        for one in found:
            gateway.views.hide_over_groups(one)
        sweep(gateway, sessions)
    return Result((), f"DROP {statement.object_kind}")


def sweep(gateway: Gateway, sessions: GroupSessions) -> None:
    """Have groups drop what the catalog does not name. What cannot be reached does so another time."""
    sessions.planned.forget()  # The statement may have read what it drops.
    left = set(gateway.catalog.strays)
    for stray in sorted(left, key=lambda one: (one.group, one.schema, one.name)):
        target = ".".join(map(quote_identifier, (stray.schema, stray.name)))
        try:
            sessions.execute(stray.group, f"DROP TABLE IF EXISTS {target}").close()
        except QueryCanceledError:
            break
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
    return count * PARTS if is_hashed else count


def _within(strategy: Strategy, shards: int | None) -> str:
    """How a group shards its part. shards: so many; None for the default."""
    count = "" if shards is None else f" SHARDS {shards}"
    if strategy.kind == "reference":
        return "REFERENCE"
    if not strategy.key:
        return f"SHARD BY EVENLY{count}"
    return f"SHARD BY HASH ({', '.join(quote_identifier(column.name) for column in strategy.key)}){count}"
