"""A site creates shadows, swaps them with their tables, and drops them.

A shadow has its table's name, in other files. So its indexes keep their names, its foreign keys find their parents, and
the switch renames nothing: it is a single catalog change.

The catalog lists a shadow for as long as any file may contain it. Live tables are never dropped here. All functions can
be retried after an error or a crash. `requests.py` validates the requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from ....catalog.definition import placements_for
from ....catalog.model import Catalog
from ....catalog.objects import REFERENCE_SHARD, Table
from ....catalog.resharding import Resharding, Shadow
from ....errors import Error
from ....gateway.schema import table_format
from ....gateway.schema.names import full_type_names
from ....gateway.shards.names import schema_on, table_on
from ....parser.sequences import mask_group_nextval, mask_nextval
from ....storage.operations import Operation
from .copies import apply_operations, writing

if TYPE_CHECKING:
    from ....ddl.blueprints import Blueprint
    from ....executor.context import Context
    from ....gateway.gateway import Gateway


@contextmanager
def changing_catalog(gateway: Gateway) -> Iterator[None]:
    """Hold the write lock for a catalog change that modifies no rows, so that statistics remain valid."""
    with gateway.write_lock, gateway.versions.changing(()):
        yield


def update_resharding(gateway: Gateway, amended: Callable[[Resharding], Resharding]) -> None:
    """Apply a function to the catalog's resharding state under the write lock, and save any change.

    The function may raise. Raises errors.Error.
    """
    with changing_catalog(gateway):
        after = amended(gateway.catalog.resharding)
        if after != gateway.catalog.resharding:
            gateway.catalogs.publish(gateway.catalog.with_resharding(after))


def live_tables(catalog: Catalog, shadow: Shadow) -> list[Table]:
    """Return the catalog entries of the tables that a task reshards, or [] if this database does not store them."""
    return [table for name in shadow.names if (table := catalog.table(*name)) is not None]


def own_files(catalog: Catalog, table: Table) -> dict[int, int]:
    """Map the shards of a table's resharded copy to their files, omitting files that the live table uses."""
    live = catalog.tables.get(table.key)
    return {
        shard: file
        for shard, file in enumerate(table.placements)
        if live is None or file not in live.placements
    }


def choose_files(catalog: Catalog, tables: Sequence[Table], kept: Mapping[int, int]) -> tuple[int, ...]:
    """Return a file number for each shard of resharded copies of tables, avoiding the live tables' files.

    The exception is `kept`, which maps a new shard to the live shard whose file it retains.
    """
    strategy = tables[0].strategy
    live = [found for table in tables if (found := catalog.tables.get(table.key)) is not None]
    taken = {file for table in live for file in table.placements} | catalog.reference_shadow_files
    if any(table.is_reference for table in live):
        taken |= {0, *(file for table in catalog.tables.values() for file in table.placements)}
        taken |= {
            file
            for shadow in catalog.resharding.shadows
            for table in shadow.tables
            for file in table.placements
        }
    free = iter(placements_for(strategy, None if kept else catalog, avoided=taken))
    return tuple(
        live[0].placements[kept[shard]] if shard in kept else next(free)
        for shard in range(strategy.shard_count)
    )


def as_stored(gateway: Gateway, declared: Sequence[Blueprint], *, keeps_shards: bool) -> list[Blueprint]:
    """Return new shadow tables' definitions, with keys and indexes moved from DuckDB to the catalog if possible."""
    parents = {(blueprint.table.key[0], name) for blueprint in declared for name in blueprint.parents}

    def is_bare(blueprint: Blueprint) -> bool:
        if keeps_shards:
            return gateway.catalog.tables.get(blueprint.table.key, blueprint.table).has_bare_shards
        # DuckDB's foreign keys need DuckDB's indexes.
        return not (blueprint.parents or blueprint.table.key in parents) and table_format.allows_bare_shards(
            gateway
        )

    return [blueprint.for_bare_shards() if is_bare(blueprint) else blueprint for blueprint in declared]


def make(context: Context, shadow: Shadow, blueprints: Sequence[Blueprint], *, is_group: bool) -> None:
    """Record a resharding task's shadow tables in the catalog, and create them empty in their shard files.

    The caller holds the write lock. Raises errors.Error.
    """
    gateway = context.gateway
    files = sorted(own_files(gateway.catalog, shadow.tables[0]).values()) if shadow.tables else []
    for file in files:
        # Create them one at a time, since a replica pauses replay meanwhile.
        gateway.shard_files.ensure([file])
    update_resharding(gateway, lambda resharding: resharding.with_shadow(shadow))
    operations = []
    for file in files:
        for blueprint in blueprints:
            schema = schema_on(file, blueprint.table.schema)
            for sql in (f"CREATE SCHEMA IF NOT EXISTS {schema}", *blueprint.statements(schema)):
                text = mask_group_nextval(sql) if is_group else full_type_names(gateway, mask_nextval(sql))
                operations.append((file, Operation(text)))
    with writing(context, files) as writers:
        apply_operations(context, writers, operations)
    gateway.expression_indexes.forget()


def swapped(catalog: Catalog, shadow: Shadow, switch: int, *, is_closed: bool) -> Catalog:
    """Return the catalog after a cutover: the resharded copies are live, and the old tables are their shadows."""
    before, live = catalog, live_tables(catalog, shadow)
    resharding = catalog.resharding.with_shadow(
        replace(shadow, tables=tuple(live), switch=switch, is_closed=is_closed)
    )
    for table in live:
        catalog = catalog.without_table(table)
    for table in shadow.tables:
        # Global and foreign keys are in no blueprint, and may have changed since the shadow was made.
        now = before.listed_table(*table.key) or table
        keys = (*table.declared_local_keys, *now.declared_global_keys)
        kept = replace(table, foreign_keys=now.foreign_keys, unique_keys=keys)
        if now.declared_global_keys != table.declared_global_keys:
            kept = replace(kept, primary_key=now.primary_key)
        catalog = catalog.with_table(replace(kept, layout=resharding.layout))
    return catalog.next_version().with_resharding(replace(resharding, switch=max(switch, resharding.switch)))


def update_views(gateway: Gateway, before: Catalog, shadow: Shadow) -> None:
    """Recreate the DuckDB views through which queries read tables, after a resharding cutover.

    Raises errors.Error.
    """
    after = gateway.catalog
    for name in shadow.names:
        if name in before.tables and name not in after.tables:
            gateway.views.drop_views(before.tables[name])
        if name in before.grouped and name not in after.grouped:
            gateway.views.drop_stub(before.grouped[name])
    gateway.views.show(*live_tables(after, shadow))
    gateway.views.create_stubs(after.grouped[name] for name in shadow.names if name in after.grouped)
    gateway.expression_indexes.forget()


def open_swapped(context: Context, task: int, trims: Sequence[tuple[int | None, Sequence[str]]]) -> None:
    """After a resharding cutover, delete the rows that have moved away, and let statements use the tables again.

    `trims` pairs each retained shard (None for all) with a condition per table for those rows. Raises errors.Error.
    """
    gateway = context.gateway
    shadow = gateway.catalog.resharding.shadow(task)
    if shadow is None:
        return
    live = live_tables(gateway.catalog, shadow)
    for number, table in reversed(list(enumerate(live)) if trims else []):
        deletes = [
            (file, Operation(f"DELETE FROM {table_on(file, table.schema, table.name)} WHERE {left[number]}"))
            for shard, left in trims
            for file in (table.placements if shard is None else table.placements[shard : shard + 1])
        ]
        with writing(context, sorted(file for file, _ in deletes)) as writers:
            apply_operations(context, writers, deletes)
    with changing_catalog(gateway):
        if live and live[0].placements == (REFERENCE_SHARD,):
            _drop_from_files(
                context, shadow
            )  # On its shards, the old table would come first in the search path.
        catalog = gateway.catalog
        resharding = catalog.resharding.with_shadow(replace(shadow, is_closed=False))
        for table in live:
            catalog = catalog.with_table(replace(table, layout=resharding.layout))
        gateway.catalogs.publish(catalog.with_resharding(resharding))


def drop(context: Context, task: int, epoch: int) -> None:
    """Drop a resharding task's shadow tables, if any, from the files and the catalog, and unblock its tables.

    Raises errors.Error.
    """
    gateway = context.gateway
    with changing_catalog(gateway):
        shadow = gateway.catalog.resharding.shadow(task)
        if shadow is not None:
            _drop_from_files(context, shadow)
        update_resharding(gateway, lambda resharding: resharding.without_shadow(task, epoch))
    used = {file for table in gateway.catalog.tables.values() for file in table.placements}
    for file in {file for table in (shadow.tables if shadow else ()) for file in table.placements} - used:
        with suppress(Error):  # Nothing else would checkpoint this file and free its disk space.
            gateway.transactions.stores[file].checkpoint()


def _drop_from_files(context: Context, shadow: Shadow) -> None:
    """Drop a task's shadow tables from the shard files that their live tables do not use."""
    for table in reversed(shadow.tables):
        files = sorted(own_files(context.gateway.catalog, table).values())
        with writing(context, files) as writers:
            for file, writer in writers.items():
                writer.execute(f"DROP TABLE IF EXISTS {table_on(file, table.schema, table.name)}")
    context.gateway.expression_indexes.forget()
