"""Lets a view keep counting the rows that a TTL has deleted.

Such a view is made of ordinary objects. For each core there is a *rollup table*, to which the TTL job adds the partial
aggregates of the rows that it deletes (`commands/ttl.py`). The view is redefined to merge that table with the same
aggregates of the remaining rows, and those are maintained like any others. The history is thus user data: nothing
rebuilds it, and every way of reading or copying the view includes it.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import TYPE_CHECKING

from ..access.roles import RELATION
from ..adapter.settings import Settings, without_time
from ..catalog.capture import Key
from ..catalog.table_options import TableOptions, set_clause
from ..errors import NotSupportedError
from ..gateway.shards.names import user_table
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..types import fold, quote_identifier
from .analysis import analyze
from .definition import Core, Source, fill_slots
from .delta_merge import full_compute_sql, merge_select_list
from .inlining import view_of
from .maintenance import placement

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..catalog.objects import Definition, Table
    from ..gateway.gateway import Gateway


def statements_to_keep_expired(gateway: Gateway, view: Definition, settings: Settings) -> Iterator[str]:
    """Yield the DDL that makes a new view keep counting the rows that a TTL deletes.

    It creates rollup tables for their aggregates, and redefines the view to include those. Raises errors.Error.
    """
    if changed := without_time(settings):
        raise _refusal(f"the setting {changed[0][0]}", f"Run RESET {changed[0][0]} first.")
    definition, queries = analyze(gateway, view, settings, is_rollup=True), {}
    if _rollup_tables_in(gateway, definition.sql):
        raise _refusal(
            "another such view", "Leave the option out: that view counts its expired rows already."
        )
    for core, name in zip(definition.cores, _unused_names(gateway.catalog, view), strict=False):
        source = _expiring_source(gateway.catalog, core)
        if source.table in _tables_in(gateway, definition.sql):
            raise _refusal(
                f'"{source.table.name}" outside of an aggregation', "Move that into the queries of the view."
            )
        columns = ", ".join(f"{column.name} {column.type}" for column in core.columns)
        options = TableOptions(
            rollup_of=source.name, rollup_query=full_compute_sql(core), rollup_merge=merge_select_list(core)
        )
        yield f"CREATE TABLE {name} ({columns}) {placement(gateway, source.table)}"
        yield f"ALTER TABLE {name} {set_clause(options.settings)}"
        if owner := gateway.catalog.access.owners.get((RELATION, *source.table.key)):
            yield f"ALTER TABLE {name} OWNER TO {quote_identifier(owner)}"
        queries[core.slot] = f"{options.rollup_query} UNION ALL SELECT * FROM {name}"
    target = f"{quote_identifier(view.schema)}.{quote_identifier(view.name)}"
    yield f"CREATE OR REPLACE VIEW {target} AS {fill_slots(definition.sql, queries)}"


def rollup_tables(gateway: Gateway, key: Key) -> list[str]:
    """Return the names of the tables in which a view keeps the aggregates of rows that a TTL has deleted."""
    catalog, view = gateway.catalog, view_of(gateway.catalog, key)
    if view is None or not catalog.options[key].keeps_expired:
        return []
    return _rollup_tables_in(gateway, view.sql)


def _rollup_tables_in(gateway: Gateway, sql: str) -> list[str]:
    """Return the sorted, qualified names of the rollup tables that the SQL refers to."""
    rollups = {key for key, options in gateway.catalog.options.items() if options.rollup_of}
    return sorted({user_table(table) for table in _tables_in(gateway, sql) if table.key in rollups})


def _tables_in(gateway: Gateway, sql: str) -> list[Table]:
    """Return the catalog's tables that the SQL names directly, without following views."""
    relations = (
        reference.name for reference in references_in(sql).names if reference.sort is ReferenceKind.RELATION
    )
    return [table for table in map(gateway.find_listed, relations) if table is not None]


def _expiring_source(catalog: Catalog, core: Core) -> Source:
    """Return the table whose expired rows stay counted: the one with a TTL, or else the first."""
    if not core.is_grouped:
        raise _refusal("a query without aggregates", "Add GROUP BY, or give the table a longer TTL.")
    if core.is_zoned:
        raise _refusal(
            "the session's time zone, since expired rows cannot be grouped again",
            "Name a zone, as in date_trunc('day', created AT TIME ZONE 'UTC').",
        )
    source, *others = [
        source for source in core.sources if catalog.options.get(source.table.key, TableOptions()).ttl
    ] or core.sources[:1]
    if others or source.is_left_joined or [source.name for source in core.sources].count(source.name) > 1:
        raise _refusal(
            "this join",
            "Only one of its tables may have a TTL. Join that table once, and not to the right of LEFT JOIN.",
        )
    return source


def _unused_names(catalog: Catalog, view: Definition) -> Iterator[str]:
    """Yield the free, qualified names for a view's rollup tables: `<view>_expired`, `<view>_expired1`, …."""
    for name in (f"{view.name}_expired{at or ''}" for at in count()):
        if (RELATION, fold(view.schema), fold(name)) not in catalog.objects():
            yield f"{quote_identifier(view.schema)}.{quote_identifier(name)}"


def _refusal(construct: str, hint: str) -> NotSupportedError:
    """Return the error for a construct that a view with `keep_expired` cannot use."""
    return NotSupportedError(f"a view with keep_expired cannot use {construct}", hint=hint)
