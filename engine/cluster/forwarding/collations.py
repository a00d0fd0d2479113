"""The receiver's SQL restores the collations that rows lose when they are sent as Arrow."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from ...ddl.shape import shape_of
from ...gateway.connections.referenced_names import name_matcher
from ...gateway.settings.setting_macros import rewrite_current_setting
from ...parser.clauses import parse_create_table
from ...types import Parameters, quote_identifier

if TYPE_CHECKING:
    from ...executor.context import Context


def collations_of(context: Context, query: str, parameters: Parameters) -> dict[str, str]:
    """Return the collations of a query's columns by name, without running it. Raises errors.Error."""
    if not _may_have_any(context, query):
        return {}
    made = parse_create_table(f"CREATE TABLE result AS {rewrite_current_setting(query)}")
    return dict(shape_of(context.connections, made, parameters).collations)


def _may_have_any(context: Context, query: str) -> bool:
    """Return whether a query's columns may have collations, judging only by the names in its text."""
    catalog = context.gateway.catalog
    mentions = name_matcher(query, catalog)
    return (
        mentions("collate")
        or context.gateway.has_foreign_functions  # An attached database may have collations.
        or any(map(mentions, context.temporaries.names))
        or any(
            mentions(table.name) and context.session.collations.has(table)
            for table in catalog.listed_tables()
        )
    )


def with_collations(query: str, collations: Mapping[str, str]) -> str:
    """Wrap a query so that its columns have these collations."""
    replaced = ", ".join(
        f"{quote_identifier(name)} COLLATE {collation} AS {quote_identifier(name)}"
        for name, collation in collations.items()
    )
    return f"SELECT * REPLACE ({replaced}) FROM ({query})" if replaced else query
