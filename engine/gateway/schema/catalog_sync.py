"""When the catalog is replaced as a whole, the gateway's objects are synchronized with it.

After `sync_with_catalog`, the gateway has exactly the tables, views, macros, types, schemas, sequences and comments of
the current catalog. The contents of shards and the positions of sequences are out of scope.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from ...adapter import duck
from ...catalog.model import Catalog
from ...catalog.objects import Definition, Table
from ...errors import Error
from ...types import fold, quote_identifier
from ..default_database import HOME
from ..gateway import Gateway
from .names import REPLACEMENT


def sync_with_catalog(gateway: Gateway, before: Catalog) -> None:
    """Drop and create the views, macros, types and sequences in DuckDB that differ since the catalog `before`.

    Raises errors.Error.
    """
    drop_removed_objects(gateway, before, gateway.catalog)
    _create_new_objects(gateway, before, gateway.catalog)
    after = gateway.catalog.grouped
    gateway.views.create_stubs(
        grouped for key, grouped in after.items() if before.grouped.get(key) != grouped
    )


def drop_removed_objects(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    """Drop from DuckDB the views, macros, types, sequences and schemas that a new catalog removes or replaces.

    Their dependents may disappear with them.
    """
    kept = set(after.definitions)
    for definition in reversed([each for each in before.definitions if each not in kept]):
        gateway.views.discard_deferred(definition.key)
        if definition.kind != "SCHEMA":
            _drop(gateway, definition)
    ready = {table.key for table in after.ready_tables()}
    for table in before.ready_tables():
        # A table that is being replaced keeps its view if that will find all rows of the renamed replacement.
        other = after.table(table.schema, table.name + REPLACEMENT)
        if table.key not in ready and (other is None or other.shard_numbers != table.shard_numbers):
            gateway.views.drop_views(table)
    for key, grouped in before.grouped.items():
        if key not in after.grouped:
            gateway.views.drop_stub(grouped)
    sequences = {each.key: each.sql for each in after.sequences}
    for sequence in before.sequences:
        if sequences.get(sequence.key) != sequence.sql:
            gateway.sequences.drop(sequence)
    schemas = _schemas(after)
    for schema in _schemas(before) - schemas:
        with suppress(Error):
            duck.execute(gateway.instance, f"DROP SCHEMA IF EXISTS {HOME}.{quote_identifier(schema)} CASCADE")


def _create_new_objects(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    """Create in DuckDB the schemas, types, sequences, views, macros and comments that are new in a catalog."""
    create_schemas(gateway, after)
    known = set(before.definitions)
    new = [each for each in after.definitions if each not in known]
    gateway.views.create_or_defer(each for each in new if each.kind == "TYPE")
    sequences = {each.key: each.sql for each in before.sequences}
    for sequence in after.sequences:
        if sequences.get(sequence.key) != sequence.sql:
            gateway.sequences.make(sequence)
    shown = set(_versions(before.ready_tables()))
    gateway.views.show(
        *(table for table in tables_with_views(after) if (table.key, table.version) not in shown)
    )
    gateway.views.create_or_defer(each for each in new if each.kind not in ("TYPE", "SCHEMA"))
    _sync_comments(gateway, before, after)


def tables_with_views(catalog: Catalog) -> list[Table]:
    """Return the ready tables, except those being built to replace another, which the shards may have renamed."""
    return [table for table in catalog.ready_tables() if not table.name.endswith(REPLACEMENT)]


def _sync_comments(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    """Apply the comments that were added, changed or removed between two catalogs to the gateway."""
    old_comments, kept = set(before.comments), {comment.key for comment in after.comments}
    texts = [comment.undo_sql for comment in before.comments if comment.key not in kept]
    texts += [comment.sql for comment in after.comments if comment not in old_comments]
    for text in texts:
        with suppress(Error):  # The object may be gone, or still waiting to be created with its comment.
            duck.execute(gateway.instance, text)


def _versions(tables: Iterable[Table]) -> Iterable[tuple[tuple[str, str], int]]:
    """Yield the key and schema version of each table."""
    return ((table.key, table.version) for table in tables)


def _schemas(catalog: Catalog) -> set[str]:
    """Return the names of a catalog's schemas, in their original spelling."""
    named = {definition.name for definition in catalog.definitions if definition.kind == "SCHEMA"} | {"main"}
    folded = {fold(name) for name in named}
    return named | {fold(table.schema) for table in catalog.ready_tables()} - folded


def create_schemas(gateway: Gateway, catalog: Catalog) -> None:
    """Create the missing schemas of a catalog. Raises errors.Error."""
    for schema in _schemas(catalog):
        duck.execute(gateway.instance, f"CREATE SCHEMA IF NOT EXISTS {HOME}.{quote_identifier(schema)}")


def _drop(gateway: Gateway, definition: Definition) -> None:
    """Drop a view, macro or type from the gateway's DuckDB, ignoring errors."""
    name = f"{HOME}.{quote_identifier(definition.schema)}.{quote_identifier(definition.name)}"
    with suppress(Error):
        duck.execute(gateway.instance, f"DROP {definition.kind} IF EXISTS {name}")
