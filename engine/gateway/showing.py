"""What sessions see at the gateway follows a catalog that was put in force as a whole.

Promises: after `show_change` the gateway has the tables, views, macros, types, schemas, sequences and comments of the
catalog in force, and no others.
Leaves to others: what the shards hold, and how far sequences have come.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from ..catalog.model import Catalog, Definition, Table
from ..errors import Error
from ..storage import duck
from ..types import quote_identifier
from .gateway import Gateway
from .home import HOME
from .names import REPLACEMENT


def show_change(gateway: Gateway, before: Catalog) -> None:
    """Show what the catalog in force has, where so far that of `before` was shown. Raises errors.Error."""
    hide_gone(gateway, before, gateway.catalog)
    _show(gateway, before, gateway.catalog)
    after = gateway.catalog.grouped
    gateway.views.show_over_groups(one for key, one in after.items() if before.grouped.get(key) != one)


def hide_gone(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    """Take away what is no more, or is another now. What hangs on it may have gone with it."""
    kept = set(after.definitions)
    for definition in reversed([each for each in before.definitions if each not in kept]):
        gateway.views.forget_waiting(definition.key)
        if definition.kind != "SCHEMA":
            _drop(gateway, definition)
    ready = {table.key for table in after.ready_tables()}
    for table in before.ready_tables():
        # The view of one that is being replaced stays, if it will find all rows of the other once that has its name.
        other = after.table(table.schema, table.name + REPLACEMENT)
        if table.key not in ready and (other is None or other.homes != table.homes):
            gateway.views.hide(table)
    for key, one in before.grouped.items():
        if key not in after.grouped:
            gateway.views.hide_over_groups(one)
    sequences = {each.key: each.sql for each in after.sequences}
    for sequence in before.sequences:
        if sequences.get(sequence.key) != sequence.sql:
            gateway.sequences.hide(sequence)
    schemas = _schemas(after)
    for schema in _schemas(before) - schemas:
        with suppress(Error):
            duck.execute(gateway.instance, f"DROP SCHEMA IF EXISTS {HOME}.{quote_identifier(schema)} CASCADE")


def _show(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    """Make what is new, in an order in which each thing finds what it names."""
    make_schemas(gateway, after)
    known = set(before.definitions)
    new = [each for each in after.definitions if each not in known]
    gateway.views.await_definitions(each for each in new if each.kind == "TYPE")
    sequences = {each.key: each.sql for each in before.sequences}
    for sequence in after.sequences:
        if sequences.get(sequence.key) != sequence.sql:
            gateway.sequences.make(sequence)
    shown = set(_versions(before.ready_tables()))
    gateway.views.show(*(table for table in shown_tables(after) if (table.key, table.version) not in shown))
    gateway.views.await_definitions(each for each in new if each.kind not in ("TYPE", "SCHEMA"))
    _show_comments(gateway, before, after)


def shown_tables(catalog: Catalog) -> list[Table]:
    """Those that have views. A replacement has none: the shards may call it otherwise by now."""
    return [table for table in catalog.ready_tables() if not table.name.endswith(REPLACEMENT)]


def _show_comments(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    said, kept = set(before.comments), {comment.key for comment in after.comments}
    texts = [comment.undoing_sql for comment in before.comments if comment.key not in kept]
    texts += [comment.sql for comment in after.comments if comment not in said]
    for text in texts:
        with suppress(Error):  # What it is about may be gone, or it waits with that.
            duck.execute(gateway.instance, text)


def _versions(tables: Iterable[Table]) -> Iterable[tuple[tuple[str, str], int]]:
    return ((table.key, table.version) for table in tables)


def _schemas(catalog: Catalog) -> set[str]:
    """Their names, each spelt as when it was made."""
    named = {definition.name for definition in catalog.definitions if definition.kind == "SCHEMA"} | {"main"}
    folded = {name.lower() for name in named}
    return named | {table.schema.lower() for table in catalog.ready_tables()} - folded


def make_schemas(gateway: Gateway, catalog: Catalog) -> None:
    """Make those of a catalog that are not there. Raises errors.Error."""
    for schema in _schemas(catalog):
        duck.execute(gateway.instance, f"CREATE SCHEMA IF NOT EXISTS {HOME}.{quote_identifier(schema)}")


def _drop(gateway: Gateway, definition: Definition) -> None:
    name = f"{HOME}.{quote_identifier(definition.schema)}.{quote_identifier(definition.name)}"
    with suppress(Error):
        duck.execute(gateway.instance, f"DROP {definition.kind} IF EXISTS {name}")
