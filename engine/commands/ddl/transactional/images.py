"""Images of tables: what makes one again as it was, taken before a transaction changes it.

An image is a blueprint and, once the table is about to lose rows or values, a copy of them beside it on each shard.
Promises: of a table that could not be made again no image is taken. A copy is on the shards before the catalog names
it; one that the catalog does not name is dropped when the transaction ends.
Leaves to others: which tables a statement changes (`reach.py`), when they are restored (`rollback.py`).
"""

from __future__ import annotations

import json
import logging
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from functools import partial
from graphlib import TopologicalSorter

from ....catalog.model import Table
from ....catalog.uncommitted import Image, Key, Uncommitted
from ....errors import NotSupportedError, ProgrammingError
from ....gateway.gateway import Gateway
from ....gateway.names import full_type_names
from ....gateway.shards.definitions import children_of, tables_beginning
from ....gateway.shards.names import schema_on, table_on, use_shard
from ....storage import duck
from ....types import quote_identifier
from ..blueprints import Blueprint, blueprint_of
from .checks import failing_checks, failing_columns

log = logging.getLogger("duckraft.recovery")

_SCHEMA, _COPY = "duckraft", "before_"
_TRIAL = "duckraft_trial"


def with_images(
    gateway: Gateway, uncommitted: Uncommitted, tables: Iterable[Table], *, with_rows: bool
) -> Uncommitted:
    """What is uncommitted, with what it takes to restore these tables; copies are made for that.

    with_rows: they are about to lose rows or values. The caller holds the write lock. Raises errors.Error.
    """
    waiting, seen = [(table, with_rows) for table in tables], set()
    while waiting:
        table, needs_copy = waiting.pop()
        level = uncommitted.levels[-1]
        if table.key in seen or level.before.table(*table.key) is None:
            continue
        seen.add(table.key)
        if all(image.key != table.key for image in level.images):
            blueprint, linked = _taken(gateway, table)
            image = Image(table.schema, table.name, json.dumps(blueprint.packed()))
            uncommitted = uncommitted.with_last(replace(level, images=(*level.images, image)))
            # DuckDB drops no table to which its own foreign keys refer: these are restored together.
            waiting += [(other, True) for other in linked]
            needs_copy = needs_copy or bool(linked)
        if needs_copy:
            uncommitted = with_copy(gateway, uncommitted, table)
    return uncommitted


def with_copy(gateway: Gateway, uncommitted: Uncommitted, table: Table) -> Uncommitted:
    """The same, with the rows of a table copied if an image still relies on the table for them."""
    images = list(uncommitted.all_images())
    relying = [image for image in images if image.key == table.key and not image.copy]
    if not relying:
        return uncommitted
    names = ", ".join(quote_identifier(column.name) for column in _blueprint(relying[-1]).table.columns)
    copy = 1 + max(image.copy for image in images)
    with gateway.writing() as transactions, transactions.atomic(table.homes) as writers:
        for home, writer in writers.items():
            rows = table_on(home, table.schema, table.name)
            writer.execute(f"CREATE OR REPLACE TABLE {_copy_on(home, copy)} AS SELECT {names} FROM {rows}")
    return uncommitted.with_copy(table.key, copy)


def is_as_taken(gateway: Gateway, image: Image, table: Table) -> bool:
    """Whether a table is as its image shows it, so that nothing has to be restored."""
    if image.copy:
        return False
    with gateway.asking() as connection:
        return blueprint_of(connection, table).statements("") == _blueprint(image).statements("")


def restoring(gateway: Gateway, images: Collection[Image]) -> Iterator[tuple[int, str]]:
    """(shard, statement) pairs that make tables again, none of which is there, and fill them from their copies."""
    blueprints = {image.key: (_blueprint(image), image.copy) for image in images}
    parents: dict[Key, set[Key]] = {
        key: {(key[0], parent) for parent in blueprint.parents} & blueprints.keys()
        for key, (blueprint, _) in blueprints.items()
    }
    for key in TopologicalSorter(parents).static_order():
        blueprint, copy = blueprints[key]
        blueprint = _passed_by_copy(gateway, blueprint, copy)
        table, generated = blueprint.table, {name.lower() for name in blueprint.generated}
        names = ", ".join(
            quote_identifier(one.name) for one in table.columns if one.name.lower() not in generated
        )
        for home in table.homes:
            schema, create, *rest = _making(gateway, blueprint, schema_on(home, table.schema))
            target = table_on(home, table.schema, table.name)
            fill = f"INSERT INTO {target} ({names}) SELECT {names} FROM {_copy_on(home, copy)}"
            yield from ((home, sql) for sql in (schema, create, fill, *rest))


def _passed_by_copy(gateway: Gateway, blueprint: Blueprint, copy: int) -> Blueprint:
    """The rows count for more than a CHECK that they fail by now, as they may if the server has another time zone."""
    for check in failing_checks(gateway, blueprint, lambda home: _copy_on(home, copy)):
        log.warning(
            'restored table "%s" without %s because some of its rows violate it', blueprint.table.name, check
        )
        blueprint = replace(blueprint, columns_sql=blueprint.columns_sql.replace(check, "CHECK(true)"))
    return blueprint


def dropping_copies(gateway: Gateway, kept: Uncommitted | None) -> list[tuple[int, str]]:
    """(shard, statement) pairs that drop all copies but those that are still needed."""
    needed = set() if kept is None else {f"{_COPY}{image.copy}" for image in kept.all_images()}
    with gateway.asking(about_rows=False) as connection:
        found = tables_beginning(connection, _SCHEMA, _COPY)
    return [
        (home, f"DROP TABLE IF EXISTS {table_on(home, _SCHEMA, name)}")
        for home, name in found
        if name not in needed
    ]


def _taken(gateway: Gateway, table: Table) -> tuple[Blueprint, list[Table]]:
    """The blueprint of a table, and the tables to which foreign keys of DuckDB's link it. Raises errors.Error."""
    with gateway.asking() as connection:
        blueprint = blueprint_of(connection, table)
        if table.name.lower() in blueprint.parents:
            raise _no_way_back(table, "The table has a self-referencing foreign key that DuckDB enforces.")
        if not blueprint.parents:
            _try(gateway, connection, blueprint)
        rows_on = partial(table_on, schema=table.schema, name=table.name)
        for what in (
            *failing_checks(gateway, blueprint, rows_on),
            *failing_columns(gateway, blueprint, rows_on),
        ):
            raise _no_way_back(table, f"Some of its rows could not be reinserted because of {what}.")
        names = [*blueprint.parents, *children_of(connection, table)]
    return blueprint, [one for name in names if (one := gateway.catalog.table(table.schema, name))]


def _try(gateway: Gateway, connection: duck.Connection, blueprint: Blueprint) -> None:
    """Raise NotSupportedError if a table cannot be made of its blueprint: it may call a macro that was dropped."""
    home = blueprint.table.placements[0]
    use_shard(connection, home)
    duck.begin(connection)
    try:
        for sql in _making(gateway, blueprint, schema_on(home, _TRIAL)):
            duck.execute(connection, sql)
    except ProgrammingError as error:
        raise _no_way_back(blueprint.table, error.message) from None
    finally:
        duck.clean_up(connection, "ROLLBACK")


def _no_way_back(table: Table, why: str) -> NotSupportedError:
    return NotSupportedError(
        f'cannot run DDL in this transaction because ROLLBACK could not restore table "{table.name}"',
        sqlstate="25001",
        detail=why,
        hint="Run the statement outside a transaction block.",
    )


def _making(gateway: Gateway, blueprint: Blueprint, schema: str) -> list[str]:
    """What makes a schema of a shard, then the table in it, then all else of that."""
    statements = (full_type_names(gateway, sql) for sql in blueprint.statements(schema))
    return [f"CREATE SCHEMA IF NOT EXISTS {schema}", *statements]


def _blueprint(image: Image) -> Blueprint:
    return Blueprint.unpacked(json.loads(image.blueprint))


def _copy_on(home: int, copy: int) -> str:
    return table_on(home, _SCHEMA, f"{_COPY}{copy}")
