"""Before-images of tables allow a transaction's DDL to be rolled back.

An image is a blueprint plus, once the table is about to lose rows or values, a copy of its rows on each shard. Taking
an image fails if the table could not be restored from it. A copy exists on the shards before the catalog refers to it,
and unreferenced copies are dropped when the transaction ends.

`changed_tables.py` finds the tables that a statement changes, and `rollback.py` restores them.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import replace
from functools import partial
from graphlib import TopologicalSorter

from ...adapter import duck
from ...catalog.model import Image, Key, Uncommitted
from ...catalog.objects import Table
from ...errors import DataError, NotSupportedError, ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.schema.names import full_type_names
from ...gateway.shards.definitions import referencing_tables, tables_with_prefix
from ...gateway.shards.names import schema_on, table_on, use_shard
from ...parser.constraints import items_of
from ...parser.lexer import significant
from ...types import fold, quote_identifier
from ..blueprints import Blueprint, blueprint_of

_FORCE_EVALUATION = "system.main.hash({0}) = system.main.hash([{0}][1])"
"""This is true for any value, but forces DuckDB to evaluate it."""

log = logging.getLogger("duckraft.recovery")

_SCHEMA, _COPY = "duckraft", "before_"
_TRIAL = "duckraft_trial"


def with_images(
    gateway: Gateway, uncommitted: Uncommitted, tables: Iterable[Table], *, with_rows: bool
) -> Uncommitted:
    """Return a transaction's DDL undo record with these tables' current definitions added, for ROLLBACK.

    `with_rows` means that they are about to lose rows or values, so their rows are copied too. The caller holds the
    write lock. Raises errors.Error.
    """
    waiting, seen = [(table, with_rows) for table in tables], set()
    while waiting:
        table, needs_copy = waiting.pop()
        level = uncommitted.levels[-1]
        if table.key in seen or level.before.table(*table.key) is None:
            continue
        seen.add(table.key)
        if all(image.key != table.key for image in level.images):
            blueprint, linked = _capture_definition(gateway, table)
            image = Image(table.schema, table.name, json.dumps(blueprint.packed()))
            uncommitted = uncommitted.with_last(replace(level, images=(*level.images, image)))
            # DuckDB cannot drop a table that its own foreign keys reference, so linked tables are restored together.
            waiting += [(other, True) for other in linked]
            needs_copy = needs_copy or bool(linked)
        if needs_copy:
            uncommitted = with_copy(gateway, uncommitted, table)
    return uncommitted


def with_copy(gateway: Gateway, uncommitted: Uncommitted, table: Table) -> Uncommitted:
    """Back up a table's rows on its shards if a DDL rollback needs them, and return the updated undo record."""
    images = list(uncommitted.all_images())
    relying = [image for image in images if image.key == table.key and not image.copy]
    if not relying:
        return uncommitted
    names = ", ".join(quote_identifier(column.name) for column in _blueprint(relying[-1]).table.columns)
    copy = 1 + max(image.copy for image in images)
    with gateway.writing() as transactions, transactions.atomic(table.shard_numbers) as writers:
        for home, writer in writers.items():
            rows = table_on(home, table.schema, table.name)
            writer.execute(f"CREATE OR REPLACE TABLE {_copy_on(home, copy)} AS SELECT {names} FROM {rows}")
    return uncommitted.with_copy(table.key, copy)


def matches_image(gateway: Gateway, image: Image, table: Table) -> bool:
    """Return whether a table is as it was saved before a transaction's DDL, so that ROLLBACK can leave it."""
    if image.copy:
        return False
    with gateway.internal_connection() as connection:
        return blueprint_of(connection, table).statements("") == _blueprint(image).statements("")


def restore_statements(gateway: Gateway, images: Collection[Image]) -> Iterator[tuple[int, str]]:
    """Yield (shard, SQL) pairs that recreate and refill tables as they were saved before a transaction's DDL."""
    blueprints = {image.key: (_blueprint(image), image.copy) for image in images}
    parents: dict[Key, set[Key]] = {
        key: {(key[0], parent) for parent in blueprint.parents} & blueprints.keys()
        for key, (blueprint, _) in blueprints.items()
    }
    for key in TopologicalSorter(parents).static_order():
        blueprint, copy = blueprints[key]
        blueprint = _without_failing_checks(gateway, blueprint, copy)
        table, generated = blueprint.table, {fold(name) for name in blueprint.generated}
        names = ", ".join(
            quote_identifier(column.name) for column in table.columns if fold(column.name) not in generated
        )
        for home in table.shard_numbers:
            schema, create, *rest = _create_statements(gateway, blueprint, schema_on(home, table.schema))
            target = table_on(home, table.schema, table.name)
            fill = f"INSERT INTO {target} ({names}) SELECT {names} FROM {_copy_on(home, copy)}"
            yield from ((home, sql) for sql in (schema, create, fill, *rest))


def _without_failing_checks(gateway: Gateway, blueprint: Blueprint, copy: int) -> Blueprint:
    """Return the definition of a table to restore, with each CHECK that its saved rows now fail disabled.

    That can happen after a time zone change, and the rows matter more. A warning is logged.
    """
    for check in _failing_checks(gateway, blueprint, lambda home: _copy_on(home, copy)):
        log.warning(
            'restored table "%s" without %s because some of its rows violate it', blueprint.table.name, check
        )
        blueprint = replace(blueprint, columns_sql=blueprint.columns_sql.replace(check, "CHECK(true)"))
    return blueprint


def drop_copy_statements(gateway: Gateway, kept: Uncommitted | None) -> list[tuple[int, str]]:
    """Return (shard, SQL) pairs that drop the backup tables for DDL rollback, except those that `kept` needs."""
    needed = set() if kept is None else {f"{_COPY}{image.copy}" for image in kept.all_images()}
    with gateway.internal_connection() as connection:
        found = tables_with_prefix(connection, _SCHEMA, _COPY)
    return [
        (home, f"DROP TABLE IF EXISTS {table_on(home, _SCHEMA, name)}")
        for home, name in found
        if name not in needed
    ]


def _capture_definition(gateway: Gateway, table: Table) -> tuple[Blueprint, list[Table]]:
    """Check that ROLLBACK could recreate a table; return its definition and the tables to restore with it.

    These are the tables linked by DuckDB's own foreign keys. Raises errors.Error.
    """
    with gateway.internal_connection() as connection:
        blueprint = blueprint_of(connection, table)
        if fold(table.name) in blueprint.parents:
            raise _not_restorable_error(
                table, "The table has a self-referencing foreign key that DuckDB enforces."
            )
        if not blueprint.parents:
            _check_can_recreate(gateway, connection, blueprint)
        rows_on = partial(table_on, schema=table.schema, name=table.name)
        for what in (
            *_failing_checks(gateway, blueprint, rows_on),
            *_failing_columns(gateway, blueprint, rows_on),
        ):
            raise _not_restorable_error(table, f"Some of its rows could not be reinserted because of {what}.")
        names = [*blueprint.parents, *referencing_tables(connection, table)]
    return blueprint, [found for name in names if (found := gateway.catalog.table(table.schema, name))]


def _check_can_recreate(gateway: Gateway, connection: duck.Connection, blueprint: Blueprint) -> None:
    """Create a table from its saved definition on trial, and raise NotSupportedError if that fails.

    The definition may call a dropped macro, for example.
    """
    home = blueprint.table.placements[0]
    use_shard(connection, home)
    duck.begin(connection)
    try:
        for sql in _create_statements(gateway, blueprint, schema_on(home, _TRIAL)):
            duck.execute(connection, sql)
    except ProgrammingError as error:
        raise _not_restorable_error(blueprint.table, error.message) from None
    finally:
        duck.clean_up(connection, "ROLLBACK")


def _not_restorable_error(table: Table, why: str) -> NotSupportedError:
    """Return the error that refuses DDL in a transaction because ROLLBACK could not restore the table."""
    return NotSupportedError(
        f'cannot run DDL in this transaction because ROLLBACK could not restore table "{table.name}"',
        sqlstate="25001",
        detail=why,
        hint="Run the statement outside a transaction block.",
    )


def _create_statements(gateway: Gateway, blueprint: Blueprint, schema: str) -> list[str]:
    """Return the statements that create a shard's schema, then the table, and then its indexes and comments."""
    statements = (full_type_names(gateway, sql) for sql in blueprint.statements(schema))
    return [f"CREATE SCHEMA IF NOT EXISTS {schema}", *statements]


def _blueprint(image: Image) -> Blueprint:
    """Decode the table definition that a before-image stores as JSON."""
    return Blueprint.unpacked(json.loads(image.blueprint))


def _copy_on(home: int, copy: int) -> str:
    """Return the qualified name of the numbered table on a shard that keeps rows for a DDL rollback."""
    return table_on(home, _SCHEMA, f"{_COPY}{copy}")


def _failing_checks(gateway: Gateway, blueprint: Blueprint, rows_on: Callable[[int], str]) -> list[str]:
    """Return the SQL of a table's CHECK constraints that some existing row fails now. Raises errors.Error.

    `rows_on` gives the name of the table that has a shard's rows.
    """
    text, homes = blueprint.columns_sql.removesuffix(")"), blueprint.table.shard_numbers
    items = (item for item in items_of(significant(text)) if item[0].upper == "CHECK")
    checks = (text[item[0].start : item[-1].end] for item in items)
    return [check for check in checks if any(_fails(gateway, check, home, rows_on(home)) for home in homes)]


def _failing_columns(gateway: Gateway, blueprint: Blueprint, rows_on: Callable[[int], str]) -> list[str]:
    """Return the generated columns that cannot be evaluated for some row.

    An UPDATE does not evaluate generated columns, whereas the INSERT that restores a table does.
    """
    homes = blueprint.table.shard_numbers
    return [
        name
        for name in blueprint.generated
        if any(
            _fails(gateway, _FORCE_EVALUATION.format(quote_identifier(name)), home, rows_on(home))
            for home in homes
        )
    ]


def _fails(gateway: Gateway, check: str, home: int, rows: str) -> bool:
    """Return whether a CHECK condition is false, or cannot be evaluated, for some row of a shard's table."""
    condition = full_type_names(gateway, check.removeprefix("CHECK"))
    with gateway.internal_connection() as connection:
        use_shard(connection, home)
        try:
            return bool(
                duck.rows(connection, f"SELECT 1 FROM {rows} WHERE NOT CAST({condition} AS BOOLEAN) LIMIT 1")
            )
        except DataError, ProgrammingError:
            return True
