"""CREATE TABLE … ON GROUPS (a, b) or ON NODES (n1, n2) creates a distributed table.

Each group gets a table of the same name, sharded by the same key over the group's own shards. The catalog lists the
table only when all its groups have it, with its rows. Until then, a table that it replaces is unchanged.

A group's table is recorded in `Catalog.strays` before it is created or dropped, so that `sweep` can drop it after a
crash. CREATE TABLE AS therefore needs no transaction: each group commits its own rows into a still invisible table.

Other modules choose the groups (`placement.py`), define columns, keys and the strategy (`ddl/tables.py`), run
a distributed source query (`queries/query_sinks.py`) and swap in a replacement (`replacement.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import ceil
from typing import TYPE_CHECKING

from .... import interruption
from ....adapter.composed_sql import at_position, numbered_from, shown_as
from ....admin.system_tables.population import fill_system_tables
from ....catalog.definition import Shape
from ....catalog.distributed import executor_table
from ....catalog.objects import DistributedTable, Stray, Table, TableState
from ....ddl.definitions import define
from ....ddl.distributed_tables import staging_name, without_distributed_table
from ....ddl.tables import Creation, create_table_result, plan_table, should_create
from ....ddl.tables import sweep as sweep_shards
from ....ddl.triggers import maintaining_triggers
from ....dml.job import Load
from ....dml.load import load
from ....errors import Error, NotSupportedError, ProgrammingError, QueryCanceledError
from ....executor.context import Context
from ....executor.remote.group_sessions import GroupSessions
from ....gateway.participants.lookup import participant_of
from ....gateway.results.result import Result
from ....gateway.schema.user_types import inline_user_types
from ....gateway.shards.names import user_table
from ....parser.clauses import CreateTable, ShardClause, parse_create_table
from ....parser.declared_types import as_duckdb
from ....parser.sequences import mask_group_nextval
from ....parser.sort_keys import sort_clause
from ....parser.statement import Statement
from ....sharding import Strategy
from ....types import Parameters, fold, quote_identifier
from ..connections.step_requests import DECISIONS
from .catalog_sync import fetch_table_ddl, refresh
from .macros import share_macros
from .placement import assign_partitions, groups_for
from .replacement import finish_replacement, rename_change
from .transactional_ddl import ddl_in_groups, enlist_groups

if TYPE_CHECKING:
    from ....gateway.gateway import Gateway

PARTS = 64
"""Each group gets this many interleaved hash ranges.

With a single range, the group's own sharding would put all its rows on one shard.
"""


def create(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run CREATE TABLE, local or distributed, in a database that has groups. Raises errors.Error."""
    sql, gateway = statement.text, context.gateway
    with numbered_from(sql):
        text, declared = as_duckdb(statement.numbered.text)
        made = parse_create_table(text)
        if gateway.is_elsewhere(made.name):
            groups: tuple[str, ...] = ()
        elif made.temporary or should_create(gateway, made):
            groups = groups_for(context, made)
        else:
            return create_table_result(None)
        existing = None if made.temporary else gateway.find_distributed(made.name)
        replaced = () if existing is None else existing.groups
        if groups:
            _check(made, groups)
            fill_system_tables(gateway, sql)
            with (
                ddl_in_groups(context, statement, (*groups, *replaced)),
                maintaining_triggers(gateway, statement),
            ):
                # Another session may have taken the name while this one waited.
                if not should_create(gateway, made):
                    return create_table_result(None)
                creation = Creation(gateway, context.connections, made, parameters)
                return create_table_result(
                    _create(
                        context, *plan_table(creation, declared, partial(_with_partitions, groups)), groups
                    )
                )
    if replaced:
        enlist_groups(context, replaced)
    strays = gateway.catalog.strays
    result = define(context, statement, parameters)
    if made.or_replace and not made.temporary and gateway.catalog.strays - strays:
        with gateway.write_lock:
            drop_leftovers(gateway, context.nodes.in_groups())
    return result


def _check(made: CreateTable, groups: Sequence[str]) -> None:
    """Reject a new distributed table that repeats a group, has fewer shards than groups or is temporary."""
    position = made.clause.position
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


def _create(context: Context, creation: Creation, table: Table, groups: tuple[str, ...]) -> int | None:
    """Create and fill a distributed table. Return the number of rows, or None if there is no query."""
    gateway, made, strategy = context.gateway, creation.create, table.strategy
    if strategy.kind != "reference" and strategy.shard_count < len(groups):
        raise ProgrammingError(
            f"the clause defines {strategy.shard_count} shards, too few for {len(groups)} replication groups",
            sqlstate="42P17",
            position=made.clause.position,
        )
    places = groups
    if strategy.kind != "reference":
        colocated = gateway.find_distributed(made.clause.colocate_with) if made.clause.colocate_with else None
        others = () if table.is_pinned else gateway.catalog.grouped.values()
        places = assign_partitions(strategy, groups, others if colocated is None else [colocated])
    shards = None if made.clause.shards is None else ceil(made.clause.shards / len(groups))
    definition = sort_clause(table.sort_key) + _group_shard_clause(strategy, shards)
    if made.clause.replication:
        definition += f" REPLICATION {made.clause.replication}"
    if creation.pattern is None:
        definition = f"{mask_group_nextval(inline_user_types(gateway, made.columns_sql, is_columns=True))} {definition}"
    else:
        definition += f" AS {creation.pattern}"
    share_macros(context, groups, f"CREATE TABLE t {made.columns_sql}")
    version = gateway.catalog.version + 1
    table = replace(table, placements=(), state=TableState.READY, version=version, replication="")
    return _build(context, DistributedTable(table, places), definition, made, creation.parameters)


def _build(
    context: Context,
    distributed: DistributedTable,
    definition: str,
    made: CreateTable,
    parameters: Parameters,
) -> int | None:
    """Create and fill a table in the groups, add it to the catalog, and return its query's row count, if any.

    `definition` is the DDL after the table's name.
    """
    gateway, sessions, table = context.gateway, context.nodes.in_groups(), distributed.table
    replaces = table.key in gateway.catalog.grouped
    group_table = replace(table, name=staging_name(table)) if replaces else table
    new = {Stray(group, group_table.schema, group_table.name) for group in distributed.groups}
    gateway.catalogs.publish(gateway.catalog.with_strays(gateway.catalog.strays | new))
    try:
        with shown_as(group_table.name, table.name):
            # One at a time: waiting for the locks of two groups at once could deadlock with writers.
            for group in dict.fromkeys(distributed.groups):
                _create_in_group(sessions, group, group_table, definition)
            count = _fill(context, replace(distributed, table=group_table), made, parameters)
        if replaces:
            distributed = replace(distributed, change=rename_change(table))
        else:
            distributed = replace(
                distributed, made_by=fetch_table_ddl(sessions, distributed.groups[0], table)
            )
    except Error:
        with interruption.uninterruptible(), suppress(Error):
            drop_leftovers(gateway, sessions)
        raise
    # Nothing is swept if this fails: the catalog may have been saved all the same.
    _publish(gateway, sessions, distributed, new)
    if table.constraint_names:
        refresh(gateway, sessions, gateway.catalog.grouped[table.key])
    return count


def _create_in_group(sessions: GroupSessions, group: str, table: Table, definition: str) -> None:
    """Create a table in one group, replacing any leftover, along with its schema and `group_decisions`."""
    target = user_table(table)
    for sql in (
        DECISIONS,
        f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(table.schema)}",
        f"DROP TABLE IF EXISTS {target}",  # A DROP may have missed this group.
        f"CREATE TABLE {target} {definition}",
    ):
        sessions.execute(group, sql).close()


def _fill(
    context: Context, distributed: DistributedTable, made: CreateTable, parameters: Parameters
) -> int | None:
    """Distribute the query's rows to the groups and return their number, or None if there is no query."""
    if made.query is None:
        return None
    if not made.with_data:
        return 0
    interruption.allow_cancel()
    names = [quote_identifier(column.name) for column in distributed.table.columns]
    casts = (
        f"CAST({name} AS {column.type}) AS {name}"
        for name, column in zip(names, distributed.table.columns, strict=True)
    )
    query = f"SELECT {', '.join(casts)} FROM ({made.query}\n) AS source({', '.join(names)})"
    table, connections = executor_table(distributed, sorted(set(distributed.groups))), context.connections
    job = Load(table, tuple(column.name for column in table.columns), query, parameters)
    with at_position(None):
        done = load(connections, participant_of(context.gateway, connections, table), job)
    if context.gateway.sequences.may_advance(made.query):
        context.gateway.sequences.settle()  # Make the values durable before they are visible.
    return done.count


def _publish(
    gateway: Gateway, sessions: GroupSessions, distributed: DistributedTable, made: set[Stray]
) -> None:
    """Make a new distributed table visible in the catalog, and drop any table that it replaces.

    `made` holds its tables in the groups, which are taken off the list of leftovers to drop.
    """
    catalog, table = gateway.catalog, distributed.table
    old_local, old_distributed = catalog.table(table.schema, table.name), catalog.grouped.get(table.key)
    if old_local is not None:
        catalog = catalog.with_table(replace(old_local, state=TableState.DROPPING))
    if old_distributed is not None:
        catalog = without_distributed_table(catalog, old_distributed)
    left = {
        stray
        for stray in catalog.strays - made
        if stray.group not in distributed.groups or (fold(stray.schema), fold(stray.name)) != table.key
    }
    gateway.catalogs.publish(catalog.with_distributed(distributed).with_strays(left))
    if old_local is not None:
        gateway.views.drop_views(old_local)
    gateway.views.create_stubs([distributed])
    if old_local is not None:
        sweep_shards(gateway, [old_local])
    if old_distributed is not None:
        finish_replacement(gateway, sessions, distributed)
        drop_leftovers(gateway, sessions)


def drop_leftovers(gateway: Gateway, sessions: GroupSessions) -> None:
    """Drop in the groups the tables left over from a DROP or a failed CREATE, as listed in the catalog.

    Unreachable groups are left for a later sweep.
    """
    sessions.planned.forget()  # The statement may have read what it drops.
    left = set(gateway.catalog.strays)
    for stray in sorted(left, key=lambda table: (table.group, table.schema, table.name)):
        if gateway.catalog.uncommitted is not None and stray.group not in sessions.changed:
            continue  # ROLLBACK could not bring it back there.
        target = ".".join(map(quote_identifier, (stray.schema, stray.name)))
        try:
            sessions.execute(stray.group, f"DROP TABLE IF EXISTS {target}").close()
        except Error as error:
            if stray.group in sessions.begun:
                raise  # The transaction has failed there.
            if isinstance(error, QueryCanceledError):
                break
            if error.sqlstate != "42704":  # The group itself is gone.
                continue
        left.discard(stray)
    if left != gateway.catalog.strays:
        with suppress(Error):
            gateway.catalogs.publish(gateway.catalog.with_strays(left))


def _with_partitions(groups: tuple[str, ...], clause: ShardClause, shape: Shape) -> ShardClause:
    """Return a sharding clause with `groups` filled in, and the number of partitions to spread over them."""
    if clause.kind in ("range", "directory", "reference") or clause.colocate_with is not None:
        return replace(clause, groups=groups, shards=None)
    is_hashed = clause.kind in ("hash", "consistent hash") or (clause.kind is None and shape.primary_key)
    return replace(clause, groups=groups, shards=len(groups) * (PARTS if is_hashed else 1))


def _group_shard_clause(strategy: Strategy, shards: int | None) -> str:
    """Return the clause by which a group shards its part of a table. If `shards` is None, it uses the default."""
    count = "" if shards is None else f" SHARDS {shards}"
    if strategy.kind == "reference":
        return "REFERENCE"
    if not strategy.key:
        return f"SHARD BY EVENLY{count}"
    return f"SHARD BY HASH ({', '.join(quote_identifier(column.name) for column in strategy.key)}){count}"
