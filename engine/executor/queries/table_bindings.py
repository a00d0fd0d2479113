"""A binding gives the SQL that DuckDB runs for a query, with its table references bound to the committed rows.

Without an overlay of pending rows, those are the stored ones. Each form of query has its own way to its references:

- A plan has slots for them.
- The user's text for one shard is edited.
- The user's text at the gateway stays as it is, and the overlay shadows the views that it reads.

An index scan *narrows* some references to the candidates of a key map. The overlay applies on top of these.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from ...adapter.composed_sql import ComposedSql
from ...gateway.shards.binding import attached_sql, overlaid_sql
from ...lazy import dataclass
from ...parser.filtered_tables import ScannedTable, scanned_tables
from ...parser.fingerprint import number_parameters
from ...parser.top_n import top_n
from ...types import quote_identifier

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...gateway.connections.pending_overlay import PendingOverlay
    from ...gateway.gateway import Gateway
    from ...planner.plan import Plan
    from ...storage.row_writes import RowFilter

Binding = Callable[["PendingOverlay | None"], str]


@dataclass(frozen=True, slots=True)
class Reference:
    """A `Reference` names a table in a text with numbered parameters.

    `stored` has the relation of each database shard that it reads: the candidates, or "" for all stored rows.
    """

    span: ScannedTable
    table: Table
    stored: Mapping[int, str]


def bind_plan(plan: Plan, sql: str, overlay: PendingOverlay | None, *, reads_views: bool) -> str:
    """Return the SQL of a plan over attached shards. `reads_views` if it may read tables besides its slots."""
    if not plan.merge:
        return bind_views(sql, (), overlay)
    if overlay is None:
        return attached_sql(plan)
    if reads_views:
        overlay.shadow(sql)
    top = None if reads_views else top_n(number_parameters(sql))
    return overlaid_sql(plan, partial(overlay.relation, top=top), overlay.query)


def bind_views(sql: str, narrowed: Sequence[Reference], overlay: PendingOverlay | None) -> str:
    """Return the user's SQL for the gateway, where its other references read the views of all shards."""
    composed = with_references(sql, narrowed, overlay)
    if overlay is not None:
        overlay.shadow(" ".join(text for text, position in composed.pieces if position is not None))
    return composed.sql


def bind_shard(
    sql: str, references: Sequence[Reference], narrowed: Sequence[Reference], overlay: PendingOverlay | None
) -> str:
    """Return the user's SQL for the connection to one shard, given its `references_on_shard`."""
    affected = [
        reference
        for reference in references
        if overlay is not None and overlay.affects(reference.table, reference.stored)
    ]
    by_start = {reference.span.start: reference for reference in (*affected, *narrowed)}
    return with_references(sql, [by_start[start] for start in sorted(by_start)], overlay).sql


def references_on_shard(
    gateway: Gateway, sql: str, shard: int, filters: Sequence[RowFilter]
) -> list[Reference] | None:
    """Return the table references of a query for one shard, or None unless all of them can be edited.

    `filters` has one entry for each reference that the planner has found.
    """
    found = [
        Reference(span, table, {table.placements[0] if table.is_reference else shard: ""})
        for span in scanned_tables(number_parameters(sql))
        if (table := gateway.find_table(span.name)) is not None
    ]
    return (
        found
        if sorted(reference.table.key for reference in found) == sorted(read.table for read in filters)
        else None
    )


def with_references(sql: str, references: Sequence[Reference], overlay: PendingOverlay | None) -> ComposedSql:
    """Return SQL with subqueries for some of its references, which are in text order."""
    text = number_parameters(sql) if references else sql
    pieces, position = list[tuple[str, int | None]](), 0
    top = top_n(text) if references and overlay is not None else None
    for reference in references:
        span = reference.span
        relations = [
            stored if overlay is None else overlay.relation(reference.table, number, stored, top)
            for number, stored in reference.stored.items()
        ]
        rows = relations[0] if len(relations) == 1 else f"({' UNION ALL '.join(relations)})"
        alias = "" if span.has_alias else f" AS {quote_identifier(span.name[-1])}"
        pieces += [(text[position : span.start], position), (rows + alias, None)]
        position = span.end
    return ComposedSql((*pieces, (text[position:], position)))
