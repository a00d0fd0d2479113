"""This module inlines views into a query, so that shards can run it."""

from __future__ import annotations

from dataclasses import replace

from ...catalog.objects import Table, TableState
from ...executor.context import Context
from ...gateway.fixed_names import query_of_view
from ...parser.fingerprint import number_parameters
from ...parser.statement import Statement
from ...planner.analysis import analyse
from ...sharding import SpreadStrategy
from ...types import quote_identifier

_MAX_DEPTH = 32
"""Views are inlined up to this nesting depth."""


def inline_all_views(context: Context, query: Statement) -> Statement:
    """Return a query with all permanent views inlined."""
    catalog = context.gateway.catalog
    views = {
        one.key[1:]: one
        for one in catalog.definitions
        if one.kind == "VIEW" and one.key[2] not in context.temporaries.names
    }
    tables = {
        key: Table(one.schema, one.name, (), (), SpreadStrategy(1), (0,), TableState.READY, 0)
        for key, one in views.items()
    }
    for _ in range(_MAX_DEPTH if views else 0):
        text = number_parameters(query.text)
        analysis = analyse(text, replace(catalog, tables=tables, grouped={}))
        if analysis is None or not analysis.refs:
            break
        for ref in sorted(analysis.refs, key=lambda ref: -ref.start):
            alias = "" if ref.has_alias else f" AS {quote_identifier(ref.table.name)}"
            text = (
                f"{text[: ref.start]}({query_of_view(catalog, views[ref.table.key])}){alias}{text[ref.end :]}"
            )
        query = query.with_text(text)
    return query
