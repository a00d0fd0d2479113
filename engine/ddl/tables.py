"""Tables are created and removed by CREATE TABLE, CREATE OR REPLACE TABLE and DROP TABLE.

A table is created in steps that a crash may interrupt anywhere: it enters the catalog as CREATING, its shards are
created and filled, and it becomes READY. Dropping goes the other way. A replacement is built under a temporary name
(`replacement`). The swap is decided once the catalog marks it READY and the old table DROPPING, and
`finish_replacement` completes it, also after a crash (`recovery.py`).

A failed statement leaves the catalog, the shards and the gateway's views unchanged. `shape.py` determines the columns,
keys and strategy.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import zip_longest

from ..adapter import duck
from ..adapter.composed_sql import numbered_from, shown_as
from ..admin.cluster_lookup import cluster_of
from ..admin.system_tables.protection import check_may_create_in
from ..catalog.capture import files_avoided
from ..catalog.definition import Shape, placements_for
from ..catalog.model import Catalog
from ..catalog.objects import DistributedTable, Table, TableState
from ..catalog.objects import Sequence as SequenceOfCatalog
from ..dml.job import Load
from ..dml.load import load
from ..errors import Error, ProgrammingError
from ..executor.queries.memory import single_stream_scans_for
from ..gateway.connections import SessionConnections
from ..gateway.default_database import HOME
from ..gateway.gateway import Gateway
from ..gateway.participants.lookup import participant_of
from ..gateway.results.result import Result
from ..gateway.schema import table_format
from ..gateway.schema.names import REPLACEMENT, check_name, full_type_names
from ..gateway.sequences.auto_increment import disown_shared_sequences
from ..gateway.shards.definitions import exists_on_shard
from ..gateway.shards.names import schema_on, shard_table, table_on
from ..lazy import dataclass
from ..parser.clauses import CreateTable, ShardClause, parse_create_table
from ..parser.constraints import constraint_names, without_check_qualifiers, without_key_options
from ..parser.declared_types import as_duckdb
from ..parser.fingerprint import number_parameters
from ..parser.sequences import mask_nextval
from ..sharding import Strategy
from ..storage.operations import Operation
from ..types import Parameters, fold, quote_identifier
from .catalog_foreign_keys import strip_foreign_keys, with_declared_keys, without_keys_to
from .constraint_names import stored_names
from .declared_types import copied_columns, with_declared, with_enum_names
from .distributed_tables import without_distributed_table
from .foreign_keys import check_is_not_parent
from .local_keys import with_bare_shards
from .replication_mode import checked_mode
from .shape import can_shard_by_primary_key, column_list, shape_of, strategy_of
from .sort_keys import check_sort_key


@dataclass(frozen=True, slots=True)
class Creation:
    """A `Creation` holds the statement and the session of a CREATE TABLE in progress. See `Shape` for `pattern`."""

    gateway: Gateway
    connections: SessionConnections
    create: CreateTable
    parameters: Parameters
    pattern: str | None = None


def create_table(
    gateway: Gateway, connections: SessionConnections, sql: str, parameters: Parameters
) -> Result:
    """Run a CREATE TABLE. The caller holds the write lock. Raises errors.Error."""
    with numbered_from(sql):
        text, declared = as_duckdb(number_parameters(sql))
        create = parse_create_table(text)
        if create.temporary or gateway.is_elsewhere(create.name):
            return _create_temporary_or_attached(gateway, connections, as_duckdb(sql)[0], create, parameters)
        if create.clause.groups or create.clause.nodes:
            cluster_of(gateway)  # This raises outside a cluster, where there are no groups or nodes.
        if not should_create(gateway, create):
            return create_table_result(None)
        creation, table = plan_table(Creation(gateway, connections, create, parameters), declared)
        if table_format.allows_bare_shards(gateway):
            table, columns_sql = with_bare_shards(table, creation.create.columns_sql)
            creation = replace(creation, create=replace(creation.create, columns_sql=columns_sql))
        gateway.shard_files.ensure(table.placements)
        if (distributed := gateway.catalog.grouped.get(table.key)) is not None:
            return _replace_distributed(creation, distributed, table)
        existing = gateway.catalog.table(*table.key)
        return _build(creation, table) if existing is None else _replace(creation, existing, table)


def check_create(gateway: Gateway, connections: SessionConnections, sql: str, parameters: Parameters) -> None:
    """Validate a CREATE TABLE's columns and constraints without running it. The caller holds the write lock."""
    with numbered_from(sql):
        text, declared = as_duckdb(number_parameters(sql))
        create = parse_create_table(text)
        if create.query is None and not gateway.is_elsewhere(create.name) and should_create(gateway, create):
            unsharded = replace(create, clause=ShardClause(kind="reference"))
            plan_table(Creation(gateway, connections, unsharded, parameters), declared)


def should_create(gateway: Gateway, create: CreateTable) -> bool:
    """Return whether CREATE TABLE must create its table: not if it has IF NOT EXISTS and the table exists.

    Raises errors.Error if the name is not available.
    """
    schema, name = gateway.schema_and_name(create.name)
    if create.if_not_exists and gateway.catalog.listed_table(schema, name) is not None:
        return False
    check_name(gateway, schema, name, or_replace=create.or_replace)
    return True


def plan_table(
    creation: Creation,
    declared: Mapping[str, str],
    placed: Callable[[ShardClause, Shape], ShardClause] = lambda clause, _: clause,
) -> tuple[Creation, Table]:
    """Validate a CREATE TABLE, and return the statement for the shards and the new table's catalog entry.

    Foreign and cross-shard unique keys move from the statement to the entry. `declared` is passed to `with_declared`.
    `placed` adapts the sharding clause to replication groups.
    """
    gateway, connections = creation.gateway, creation.connections
    if (replaced := gateway.find_listed(creation.create.name)) is not None:
        check_is_not_parent(gateway, [replaced])
    create, clauses = strip_foreign_keys(creation.create)
    written, clause = without_check_qualifiers(create.columns_sql, create.name[-1]), create.clause
    create = replace(create, columns_sql=without_key_options(written))
    shape = shape_of(connections, create, creation.parameters)
    columns = with_declared(shape.columns, copied_columns(gateway, create.query), declared)
    shape = replace(shape, columns=with_enum_names(gateway, columns, f"CREATE TABLE t {written}"))
    if clause.is_unspecified and (
        connections.prefers_reference or not can_shard_by_primary_key(create, shape)
    ):
        clause = replace(clause, kind="reference")
    sharded = replace(create, clause=placed(clause, shape))
    strategy = strategy_of(gateway, connections.gateway, sharded, replace(shape, keys=()))
    replication = checked_mode(gateway, clause.replication, clause.position)
    table = _new_table(gateway, create, shape, strategy, replication, [clause.parent for clause in clauses])
    table, columns_sql = with_declared_keys(gateway, table, written, shape.keys, clauses)
    check_sort_key(gateway, table, clause.sort_key)
    table = replace(
        table, constraint_names=stored_names(constraint_names(columns_sql)), sort_key=clause.sort_key
    )
    if create.query is not None:
        columns_sql = column_list(table.columns, shape.collations)
    return replace(creation, create=replace(create, columns_sql=columns_sql), pattern=shape.pattern), table


def rebuild_table(
    gateway: Gateway, connections: SessionConnections, existing: Table, columns_sql: str, clause: str
) -> None:
    """Recreate a table with other columns or another strategy, and copy its rows. Raises errors.Error.

    `columns_sql` is the parenthesized column list, and `clause` the text that follows it in CREATE TABLE.
    """
    name = ".".join(map(quote_identifier, (HOME, existing.schema, existing.name)))
    create = parse_create_table(f"CREATE OR REPLACE TABLE {name} {columns_sql} {clause}")
    shape = shape_of(connections, create, None)
    shape = replace(shape, columns=with_declared(shape.columns, existing.columns))
    strategy = strategy_of(gateway, connections.gateway, create, shape)
    table = _new_table(gateway, create, shape, strategy, existing.replication)
    names = zip_longest(existing.constraint_names, constraint_names(columns_sql), fillvalue="")
    table = replace(
        table,
        constraint_names=stored_names(old or new for old, new in names),
        foreign_keys=existing.foreign_keys,
        unique_keys=existing.unique_keys,
        sort_key=existing.sort_key,
    )
    if existing.has_bare_shards:
        table, columns_sql = with_bare_shards(table, columns_sql)
    gateway.shard_files.ensure(table.placements)
    filled = replace(create, columns_sql=columns_sql, query=f"SELECT * FROM {name}")
    _replace(Creation(gateway, connections, filled, None), existing, table)


def _new_table(
    gateway: Gateway,
    create: CreateTable,
    shape: Shape,
    strategy: Strategy,
    replication: str,
    parents: Sequence[tuple[str, ...]] = (),
) -> Table:
    """Return a new table's catalog entry, placed with its COLOCATE WITH table or its foreign key parents."""
    schema, name = gateway.schema_and_name(create.name)
    check_may_create_in(schema)
    partners = [
        create.clause.colocate_with,
        *(parent if parent[1:] else (schema, *parent) for parent in parents),
    ]
    colocated_tables = [table for partner in partners if partner and (table := gateway.find_table(partner))]
    # A table of this name that was dropped may have left its shadow.
    shadows = (table for shadow in gateway.catalog.resharding.shadows for table in shadow.tables)
    left = (table.placements for table in shadows if table.key == (fold(schema), fold(name)))
    avoided = gateway.catalog.reference_shadow_files.union(*left)
    return Table(
        schema,
        name,
        shape.columns,
        shape.primary_key,
        strategy,
        placements_for(
            strategy,
            gateway.catalog,
            colocated_tables=colocated_tables,
            avoided={*avoided, *files_avoided(gateway.catalog, schema)},
        ),
        TableState.CREATING,
        version=0,
        replication=replication,
        is_pinned=create.clause.is_placed,
    )


def drop_tables(
    gateway: Gateway, tables: Sequence[Table], catalog: Catalog | None = None, *, cascade: bool = False
) -> None:
    """Drop catalog tables and the sequences that they own. The caller holds the write lock.

    `catalog`, if given, already lacks other objects that are dropped in the same step. With `cascade`, other tables'
    foreign keys to them are dropped too; without it, these raise ProgrammingError.
    """
    check_is_not_parent(gateway, tables, cascade=cascade)
    before = gateway.catalog
    catalog = disown_shared_sequences(gateway, gateway.catalog if catalog is None else catalog, tables)
    catalog, owned = without_tables(catalog, tables)
    gateway.catalogs.publish(catalog)
    finish_drop(gateway, before, tables, owned)


def finish_drop(
    gateway: Gateway, before: Catalog, tables: Sequence[Table], owned: Sequence[SequenceOfCatalog]
) -> None:
    """Remove dropped tables' views, owned sequences and shard data here, once the catalog records the DROP."""
    for sequence in owned:
        gateway.sequences.drop(sequence)
    for table in tables:
        if table.is_distributed:
            gateway.views.drop_stub(before.grouped[table.key])
        else:
            gateway.views.drop_views(table)
    gateway.views.refresh_since(before.version)
    sweep(gateway, [table for table in tables if not table.is_distributed])


def without_tables(catalog: Catalog, tables: Sequence[Table]) -> tuple[Catalog, list[SequenceOfCatalog]]:
    """Return the catalog with `tables` marked for dropping, and the list of sequences that they owned.

    These sequences, and the foreign keys to the tables, are removed from the catalog.
    """
    keys = {table.key for table in tables}
    owned = [sequence for sequence in catalog.sequences if sequence.owner in keys]
    for sequence in owned:
        catalog = catalog.without_sequence(sequence.schema, sequence.name)
    catalog = without_keys_to(catalog, tables)
    for table in tables:
        if not table.is_distributed:
            catalog = catalog.with_table(replace(table, state=TableState.DROPPING))
        elif table.key in catalog.grouped:  # A statement may name it twice.
            catalog = without_distributed_table(catalog, catalog.grouped[table.key])
    return catalog, owned


def sweep(gateway: Gateway, tables: Sequence[Table]) -> None:
    """Remove half-created and dropped tables from the shards and the catalog. Raises errors.Error.

    A table is removed after the tables whose foreign keys reference it.
    """
    while tables:
        referred_to: list[Table] = []
        for table in tables:
            try:
                _drop_from_shards(gateway, table)
            except Error:
                if len(referred_to) == len(tables) - 1:
                    raise
                referred_to.append(table)
                continue
            gateway.catalogs.publish(gateway.catalog.without_table(table))
        tables = referred_to


def _drop_from_shards(gateway: Gateway, table: Table) -> None:
    """Drop a table on all shards that have it."""
    with gateway.writing() as transactions, transactions.atomic(table.shard_numbers) as writers:
        for number, writer in writers.items():
            writer.execute(f"DROP TABLE IF EXISTS {table_on(number, table.schema, table.name)}")


def replacement(gateway: Gateway, existing: Table) -> Table | None:
    """Return the finished table that CREATE OR REPLACE has built under a temporary name for this one, or None."""
    return gateway.catalog.table(existing.schema, existing.name + REPLACEMENT)


def finish_replacement(gateway: Gateway, existing: Table, staged: Table) -> Table:
    """Finish CREATE OR REPLACE: drop the old table, rename the new one on shards and catalog, and return it.

    This can resume after a crash: a shard that no longer has the temporary name is already done.
    """
    table = replace(staged, name=existing.name)
    with gateway.writing() as transactions:
        numbers = sorted({*existing.placements, *staged.placements})
        with transactions.atomic(numbers) as writers:
            for number, writer in writers.items():
                old = table_on(number, existing.schema, existing.name)
                if number not in staged.placements:
                    writer.execute(f"DROP TABLE IF EXISTS {old}")
                elif exists_on_shard(gateway.instance, staged, number):
                    new = table_on(number, staged.schema, staged.name)
                    writer.execute(f"DROP TABLE IF EXISTS {old}")
                    writer.execute(f"ALTER TABLE {new} RENAME TO {quote_identifier(table.name)}")
    gateway.views.drop_views(staged)
    gateway.views.show(table)
    gateway.catalogs.conclude(gateway.catalog.without_table(staged).with_table(table))
    return table


def _build(creation: Creation, table: Table) -> Result:
    """Create a table on its shards, fill it if there is a query, and make it visible."""
    gateway = creation.gateway
    gateway.catalogs.publish(gateway.catalog.with_table(table))
    try:
        count = _create_on_shards(creation, table)
        gateway.views.show(table)
        gateway.catalogs.publish(gateway.catalog.with_table(replace(table, state=TableState.READY)))
    except BaseException as error:
        gateway.views.drop_views(table)
        _undo_creation(gateway, table, error)
        raise
    return create_table_result(count)


def _replace(creation: Creation, existing: Table, table: Table) -> Result:
    """Run CREATE OR REPLACE by building the new table under a temporary name, and then swapping it in."""
    gateway = creation.gateway
    staged = replace(table, name=table.name + REPLACEMENT)
    gateway.catalogs.publish(gateway.catalog.with_table(staged))
    try:
        with shown_as(staged.name, table.name):
            count = _create_on_shards(creation, staged)
        staged = replace(staged, state=TableState.READY)
        decided = gateway.catalog.with_table(staged).with_table(replace(existing, state=TableState.DROPPING))
        gateway.catalogs.publish(decided)
    except BaseException as error:
        _undo_creation(gateway, staged, error)
        raise
    finish_replacement(gateway, existing, staged)
    return create_table_result(count)


def _replace_distributed(creation: Creation, existing: DistributedTable, table: Table) -> Result:
    """Run CREATE OR REPLACE that replaces a distributed table with a non-distributed one.

    No shard has its name, so one catalog change swaps them.
    """
    gateway = creation.gateway
    gateway.catalogs.publish(gateway.catalog.with_table(table))
    try:
        count = _create_on_shards(creation, table)
        ready = replace(table, state=TableState.READY)
        gateway.catalogs.publish(without_distributed_table(gateway.catalog, existing).with_table(ready))
    except BaseException as error:
        _undo_creation(gateway, table, error)
        raise
    gateway.views.drop_stub(existing)
    gateway.views.show(table)
    return create_table_result(count)


def _undo_creation(gateway: Gateway, table: Table, failure: BaseException) -> None:
    """Remove a table whose creation failed. If the disk refuses now, it is swept at the next startup."""
    if isinstance(failure, Error) and not failure.outcome_known:
        return  # The table may be complete on disk. The next startup finds out.
    with suppress(Error):
        sweep(gateway, [table])


def _create_on_shards(creation: Creation, table: Table) -> int | None:
    """Create and fill a table on its shards. Return the number of rows, or None if there is no query."""
    gateway, connections, create = creation.gateway, creation.connections, creation.create
    columns = full_type_names(gateway, mask_nextval(create.columns_sql))
    if creation.pattern is not None:
        columns = f"AS {creation.pattern}"
    settings = (
        connections.transactions.nondefault_settings()
    )  # Replay must bind the expressions in the same way.
    with connections.transactions.atomic(table.shard_numbers) as writers:
        for number in range(table.strategy.shard_count):
            home = table.placements[number]
            writers[home].execute(f"CREATE SCHEMA IF NOT EXISTS {schema_on(home, table.schema)}")
            sql = f"CREATE TABLE {shard_table(table, number)} {columns}"
            duck.execute(writers[home].connection, sql)
            writers[home].record(Operation(sql, settings=settings))
    if create.query is None:
        return None
    if not create.with_data:
        return 0
    names = ", ".join(quote_identifier(column.name) for column in table.columns)
    query = f"SELECT * FROM ({create.query}\n) AS source({names})"
    with connections.transactions.changing(""):
        job = Load(table, tuple(column.name for column in table.columns), query, creation.parameters)
        with single_stream_scans_for(gateway, connections, query, creation.parameters):
            return load(connections, participant_of(gateway, connections, table), job).count


def create_table_result(count: int | None) -> Result:
    """Return the result of CREATE TABLE. `count` is its query's row count, or None if it has no query."""
    if count is None:
        return Result((), "CREATE TABLE")
    return Result((), f"SELECT {count}", rowcount=count)


def _create_temporary_or_attached(
    gateway: Gateway,
    connections: SessionConnections,
    sql: str,
    create: CreateTable,
    parameters: Parameters,
) -> Result:
    """Let DuckDB create an unsharded table, which is temporary or in an attached database."""
    if create.clause != ShardClause(position=create.clause.position):
        raise ProgrammingError(
            f"cannot {'sort' if create.clause.sort_key else 'shard'} temporary tables or tables in attached databases",
            sqlstate="42P16",
            position=create.clause.position,
        )
    with single_stream_scans_for(gateway, connections, create.query or "", parameters):
        connection = duck.execute(connections.gateway, create.without_storage(sql), parameters)
        counted = duck.guarded(connection.fetchall) if create.query is not None else []
    return create_table_result(counted[0][0] if counted else None)
