"""Inlines fragments as SQL over the shard files attached to the gateway's DuckDB instance.

The SQL returns each of a fragment's rows from all its shards exactly once, in no particular order.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...errors import invariant
from ...storage.shard import PREFIX
from ...types import quote_identifier
from .names import shard_table

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...planner.plan import Fragment, Plan, PlannedExchange

MAX_UNION_BRANCHES = 16
"""Above this many shards, a fragment that reads most shards uses the gateway's views, not one branch per shard.

With 256 shards and two million rows, a join then takes a quarter of the time, and a top-ten query a fifth. DuckDB
parses, plans and starts each branch separately, whereas a view is not even parsed.

The view's own branches still cost about 0.2 ms each per run. DuckDB has no single scan for them: `read_duckdb` rejects
attached files, and a prepared statement that reads a table is bound and optimized again on every run.
"""


ROWS_PREFIX = "duckraft_rows "
"""This prefix marks the internal views that are hidden from users."""

PLACEMENTS_SQL = f"""
    SELECT view_name,
        unnest(regexp_extract_all(regexp_replace(sql, '"[^"]*"', '', 'g'), ' FROM ({PREFIX}[a-z0-9]+)[.]', 1)) AS home
    FROM system.main.duckdb_views() WHERE database_name = 'memory' AND starts_with(view_name, '{ROWS_PREFIX}')
"""
"""This query lists each table's row view with each attached shard that it reads.

It inspects the view's SQL, so the result changes together with the view. Quoted names are removed first, so that a
user's name cannot be mistaken for a shard's.
"""


def attached_sql(plan: Plan) -> str:
    """Return the whole plan as one query over attached shards."""
    if "attached" not in plan.bound:
        plan.bound["attached"] = plan.merge_sql(lambda fragment: f"({union_of(fragment)})")
    return plan.bound["attached"]


def overlaid_sql(plan: Plan, on_shard: Callable[[Table, int], str], whole: Callable[[Table], str]) -> str:
    """Return what `attached_sql` does for a plan without exchanges, over other relations than the shards' tables.

    `on_shard` returns a table's relation on a database shard, and `whole` a query of all its shards.
    """

    def branch(fragment: Fragment, shard: int) -> str:
        return fragment.sql(
            lambda table: on_shard(table, table.placements[0 if table.is_reference else shard])
        )

    def union(fragment: Fragment) -> str:
        invariant(not fragment.row_type, "a plan with exchanges is streamed")
        if _should_use_views(fragment):
            return fragment.sql(lambda table: f"({whole(table)})")
        return " UNION ALL ".join(branch(fragment, shard) for shard in fragment.shards)

    return plan.merge_sql(lambda fragment: f"({union(fragment)})")


def union_of(fragment: Fragment) -> str:
    """Return a fragment's SQL for all its shards: one branch per shard or, for many shards, one over the views.

    Whole co-located tables behave like one large shard, because matching rows are together in both. Any extra shards in
    a view have no rows that pass the fragment's conditions.
    """
    if _should_use_views(fragment):
        return fragment.sql(lambda table: shard_table(table, 0) if table.is_reference else view_name(table))

    return " UNION ALL ".join(attached_text(fragment, shard) for shard in fragment.shards)


def attached_text(
    fragment: Fragment, shard: int, stored: Callable[[PlannedExchange, int], str] | None = None
) -> str:
    """Return a fragment's SQL for one shard, on a connection that has all shards attached.

    `stored` returns the relation that an exchange has delivered to a shard. Without it, the SQL computes those rows
    inline.
    """
    if not fragment.row_type:
        return fragment.sql(lambda table: shard_table(table, shard))
    text = fragment.sql(
        lambda table: shard_table(table, 0 if table.is_reference else table.placements.index(shard)),
        lambda move: (stored or _inline_exchange_sql)(move, shard),
        shard,
    )
    return f"({text})"  # Its ORDER BY or LIMIT must not apply to a union around it.


def _inline_exchange_sql(move: PlannedExchange, shard: int) -> str:
    """Return a subquery that computes inline the rows that a shuffle or broadcast would deliver to a shard."""
    where = "" if move.number_sql is None else f" WHERE {move.number_sql} = {shard}"
    return f"(SELECT * FROM ({union_of(move.source)}){where})"


def _should_use_views(fragment: Fragment) -> bool:
    """Return whether a fragment reads over `MAX_UNION_BRANCHES` shards, and at least half of each table's shards.

    Reference tables are ignored. A fragment with a `row_type` never qualifies.
    """
    count = len(fragment.shards)
    if count <= MAX_UNION_BRANCHES or fragment.row_type:
        return False
    return all(
        route.table.is_reference or route.table.strategy.shard_count <= 2 * count for route in fragment.routes
    )


def view_sql(table: Table, query: str = "") -> tuple[str, str]:
    """Return the statements that create the gateway's two views of a table.

    The first view unions all shards, or runs `query` for a table without local shards. The second has the user's table
    name and reads the first by its unqualified name, so a temporary view of that name can replace the table's rows on
    one connection.
    """
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    rows = quote_identifier(row_view_name(table))
    query = query or projection_sql(table, columns)
    return (
        f"CREATE OR REPLACE VIEW memory.{quote_identifier(table.schema)}.{rows} AS {query}",
        f"CREATE OR REPLACE VIEW {view_name(table)} AS SELECT {columns} FROM {rows}",
    )


def projection_sql(table: Table, columns: str) -> str:
    """Return a query that selects `columns` from all shards of a table."""
    shards = range(table.strategy.shard_count)
    return " UNION ALL ".join(f"SELECT {columns} FROM {shard_table(table, shard)}" for shard in shards)


def row_view_name(table: Table) -> str:
    """Return the name of the hidden view that unions a table's shards. The name is unique across schemas."""
    return f"{ROWS_PREFIX}{quote_identifier(table.schema)}.{quote_identifier(table.name)}"


def row_view_name_sql(schema: str, name: str) -> str:
    """Return SQL that computes the name of the hidden view over a table's shards from the SQL `schema` and `name`."""
    quoted = [f"""'"' || replace({part}, '"', '""') || '"'""" for part in (schema, name)]
    return f"'{ROWS_PREFIX}' || {quoted[0]} || '.' || {quoted[1]}"


def view_name(table: Table) -> str:
    """Return the qualified name of the gateway's view of a table."""
    return f"memory.{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
