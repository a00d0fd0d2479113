"""The attached binding: fragments inlined over shard files that are attached to the gateway's own DuckDB.

Promises: the SQL it makes gives the rows of the fragment on all its shards, each once, whatever their order.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...storage.shard import PREFIX
from ...types import quote_identifier
from .names import shard_table

if TYPE_CHECKING:
    from ...catalog.model import Table
    from ...planner.plan import Fragment, Move, Plan

MOST_BRANCHES = 16
"""A fragment of more shards is not written once for each of them, if the gateway's views can stand for most of them.

Measured with 256 shards, two million rows: a join takes a quarter of the time, the top ten a fifth. DuckDB parses,
plans and starts every branch by itself, and a view is not even parsed.

The view's own branches remain, some 0.2 ms each at every run. DuckDB has no one scan for them: `read_duckdb` refuses
files that are attached, and a prepared statement that reads a table is bound and optimised anew each time."""


ROWS_PREFIX = "duckraft_rows "
"""How the names of the views begin that no user sees."""

PLACEMENTS_SQL = f"""
    SELECT view_name,
        unnest(regexp_extract_all(regexp_replace(sql, '"[^"]*"', '', 'g'), ' FROM ({PREFIX}[a-z0-9]+)[.]', 1)) AS home
    FROM system.main.duckdb_views() WHERE database_name = 'memory' AND starts_with(view_name, '{ROWS_PREFIX}')
"""
"""A query for each view with the rows of a table and each attached shard that it reads.

Its own text tells, so that the answer changes together with the view. Without what is quoted, no name of the user's can
be taken for that of a shard."""


def attached_sql(plan: Plan) -> str:
    """The whole plan as one query over attached shards."""
    if "attached" not in plan.bound:
        plan.bound["attached"] = plan.merge_sql(lambda fragment: f"({union_of(fragment)})")
    return plan.bound["attached"]


def union_of(fragment: Fragment) -> str:
    """The rows of the fragment on all its shards: its text once per shard or, if they are many, once over the views.

    Co-located tables as a whole are as good as one large shard: rows that belong together are in both. Shards that a
    view has besides those of the fragment have no row that its conditions let through.
    """
    if _reads_most_of_many(fragment):
        return fragment.sql(lambda table: shard_table(table, 0) if table.is_reference else view_name(table))

    return " UNION ALL ".join(attached_text(fragment, shard) for shard in fragment.shards)


def attached_text(fragment: Fragment, shard: int, stored: Callable[[Move, int], str] | None = None) -> str:
    """Return the fragment's text for one of its shards, where all are attached.

    stored: gives the relation that a move has brought to a shard. Without it, the text computes these rows itself.
    """
    if not fragment.row_type:
        return fragment.sql(lambda table: shard_table(table, shard))
    text = fragment.sql(
        lambda table: shard_table(table, 0 if table.is_reference else table.placements.index(shard)),
        lambda move: (stored or _computed)(move, shard),
        shard,
    )
    return f"({text})"  # Its ORDER BY or LIMIT must not apply to a union around it.


def _computed(move: Move, shard: int) -> str:
    where = "" if move.number_sql is None else f" WHERE {move.number_sql} = {shard}"
    return f"(SELECT * FROM ({union_of(move.source)}){where})"


def _reads_most_of_many(fragment: Fragment) -> bool:
    count = len(fragment.shards)
    if count <= MOST_BRANCHES or fragment.row_type:
        return False
    return all(
        route.table.is_reference or route.table.strategy.shard_count <= 2 * count for route in fragment.routes
    )


def view_sql(table: Table, query: str = "") -> tuple[str, str]:
    """The statements that make the gateway's two views of a table.

    The first has the rows of all its shards, the second bears the user's own name for the table and reads the first
    by its bare name: on a connection that has a temporary view of that name, the table is what that view says.
    query: that of the first view, for a table without local shards.
    """
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    rows = quote_identifier(rows_name(table))
    query = query or projection_sql(table, columns)
    return (
        f"CREATE OR REPLACE VIEW memory.{quote_identifier(table.schema)}.{rows} AS {query}",
        f"CREATE OR REPLACE VIEW {view_name(table)} AS SELECT {columns} FROM {rows}",
    )


def projection_sql(table: Table, columns: str) -> str:
    """A query for a select list over all shards of a table."""
    shards = range(table.strategy.shard_count)
    return " UNION ALL ".join(f"SELECT {columns} FROM {shard_table(table, shard)}" for shard in shards)


def rows_name(table: Table) -> str:
    """The name of the view with the rows of a table, which no other table's has in any schema."""
    return f"{ROWS_PREFIX}{quote_identifier(table.schema)}.{quote_identifier(table.name)}"


def rows_name_sql(schema: str, name: str) -> str:
    """As `rows_name`, in SQL. schema, name: expressions for those of the table."""
    quoted = [f"""'"' || replace({part}, '"', '""') || '"'""" for part in (schema, name)]
    return f"'{ROWS_PREFIX}' || {quoted[0]} || '.' || {quoted[1]}"


def view_name(table: Table) -> str:
    """The full name of the gateway's view of a table."""
    return f"memory.{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
