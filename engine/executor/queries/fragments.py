"""Runs the fragments of a distributed query in a group, with less overhead than a user's statement.

The coordinator has already checked and planned them, which it signals with hints (`engine/node_requests.py`). They take
the general statement path if the transaction has written or memory is short.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING

from ...adapter import duck
from ...gateway.participants.markers import (
    NUMBERED,
)
from ...gateway.results.query_start import QueryStart, exact_arrow, unchecked_arrow
from ...gateway.results.result import Result
from ...gateway.shards.binding import projection_sql
from ...lazy import regex
from ...node_requests import Hint, LastScans
from ...parser.isolation import Isolation
from ...parser.statement import Statement
from ...types import Column
from ...wal.rows import INPUT_ROWS
from ..admission import wait_for_slot
from ..context import Context
from ..layout_changes import MovedError
from ..used_tables import lock_queried
from .index_scans import run_index_scan
from .memory import limit_bytes, needs_single_stream
from .row_numbers import with_rowids
from .table_bindings import bind_views

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.model import Catalog
    from ...catalog.objects import Table
    from ...gateway.connections.pending_overlay import PendingOverlay

_BOUND_PLAN_HINTS = Hint.BOUND | Hint.MOVED_ROWS
_QUERY, _CREATE = Statement("SELECT 1"), Statement("CREATE OR REPLACE TEMP TABLE moved AS SELECT 1")

_NAME = '(?:"[^"]*")+'
_PROJECTION = regex(rf"\(SELECT (true|{_NAME}(?:, {_NAME})*) FROM ({_NAME})\.({_NAME})\)|'[^']*'|{_NAME}")
"""This also matches strings and quoted names, to skip projections inside them. A bound plan has no other quotes."""
_UNCHANGED_ROWS = regex(rf'CREATE OR REPLACE TEMP TABLE temp\."([^"]*)" AS SELECT \* FROM "{INPUT_ROWS}"')
_BROADCAST_SHARE = 1 / 16
"""A broadcast reports this fraction of its row count, so that DuckDB makes it the build side of a hash join.

DuckDB underestimates a fact table joined to a filtered dimension, and would hash that instead. TPC-DS query 7 then
takes twice as long.
"""


def classify_fragment(context: Context, statement: Statement) -> Statement:
    """Return the statement, with its kind preset if it is a fragment of a bound plan, so that it needs no lexing."""
    sql = statement.written
    if not (hints := context.call.hints_for(sql)) & _BOUND_PLAN_HINTS:
        return statement
    return (_CREATE if Hint.MOVED_ROWS in hints else _QUERY).with_text(sql)


def run_fragment(context: Context, sql: str) -> Result | None:
    """Run this group's fragment of a distributed query on the session's snapshot, and return its result.

    Return None if it must take the general statement path. Raises errors.Error.
    """
    if isinstance(context.call.request, LastScans):
        return _last_scans(context)
    if not (hints := context.call.hints_for(sql)) & _BOUND_PLAN_HINTS or not _enter_snapshot(context, sql):
        return None
    if context.session.activity.pass_admission():
        with suppress(MovedError):  # Its tables are locked.
            wait_for_slot(context, context.gateway.catalog.version, 0, 0)
    context.connections.set_profiling(is_wanted=Hint.PROFILED in hints)
    connection = context.connections.gateway
    overlay = context.connections.snapshots.overlay
    text = over_shards(
        with_rowids(context, sql) if NUMBERED in sql else sql, context.gateway.catalog, overlay
    )
    if Hint.MOVED_ROWS in hints:
        # The table ends with the snapshot. Tracking it as a temporary table would take four catalog listings.
        ((count,),) = duck.rows(connection, text)
        return _create_table_result(count)
    if needs_single_stream(context, sql):
        context.connections.set_profiling(is_wanted=False)
        return None
    is_plain = context.call.wants_arrow == exact_arrow and Hint.PLAIN_TYPES in hints
    context.connections.watch(connection)

    def start(query: str) -> Result:
        query_start = QueryStart(
            connection, query, wants_arrow=unchecked_arrow if is_plain else context.call.wants_arrow
        )
        query_start.run()
        return query_start.result()

    narrowed = (
        None
        if NUMBERED in sql
        else run_index_scan(context, sql, None, None, lambda found: start(bind_views(sql, found, overlay)))
    )
    return start(text) if narrowed is None else narrowed


def receive_rows(context: Context, sql: str, rows: pa.RecordBatchReader) -> Result | pa.RecordBatchReader:
    """Keep shuffled or broadcast rows in memory as a relation until the snapshot ends, and return a row count result.

    If they must go into a table instead, return a reader of the rows. Raises errors.Error.
    """
    hints = context.call.hints_for(sql)
    if (
        Hint.MOVED_ROWS not in hints
        or (found := _UNCHANGED_ROWS.fullmatch(sql)) is None
        or not _enter_snapshot(context, sql)
    ):
        return rows
    from ...adapter.row_buffer import BufferedRows, RowBuffer  # Imported lazily: it needs Arrow.

    transaction = context.connections.transactions.explicit
    buffer = context.transaction.moved_rows(transaction, lambda: RowBuffer(limit_bytes(context.connections)))
    buffered = buffer.read(rows)
    if not isinstance(buffered, BufferedRows):
        return buffered
    if Hint.BROADCAST in hints:
        buffered.reported_share = _BROADCAST_SHARE
    duck.register(context.connections.gateway, found[1], buffered)
    return _create_table_result(buffered.obj.num_rows)


def over_shards(sql: str, catalog: Catalog, overlay: PendingOverlay | None = None) -> str:
    """Rewrite each `(SELECT "a", "b" FROM "schema"."table")` in a bound fragment to read the shards directly.

    Through the table's view, DuckDB would bind every column of every shard, which takes longer than many fragments run.
    """

    project = projection_sql if overlay is None else overlay.query

    def table_of(found: re.Match[str]) -> Table | None:
        return (
            catalog.table(*(name[1:-1].replace('""', '"') for name in found.group(2, 3)))
            if found[1]
            else None
        )

    def expanded(found: re.Match[str]) -> str:
        return found[0] if (table := table_of(found)) is None else f"({project(table, found[1])})"

    if overlay is not None:  # A table may also be read in another form.
        overlay.shadow(_PROJECTION.sub(lambda found: " " if table_of(found) else found[0], sql))

    return _PROJECTION.sub(expanded, sql)


def _enter_snapshot(context: Context, sql: str) -> bool:
    """Lock a fragment's tables and begin its statement on the transaction's snapshot, and return True.

    Return False, and do nothing, if the transaction has written or has no lasting snapshot.
    """
    transactions = context.connections.transactions
    transaction = transactions.explicit
    if transaction is None or transaction.has_written:
        return False
    if not transactions.snapshots.is_held and transaction.isolation is not Isolation.REPEATABLE_READ:
        return False
    transactions.check_usable()
    lock_queried(context, sql)
    transactions.snapshots.start_statement()
    return True


def _last_scans(context: Context) -> Result:
    """Return the scan counts of the last profiled fragment for EXPLAIN ANALYZE, and turn profiling off."""
    from .scan_counts import last_scans_json  # Imported lazily: only EXPLAIN ANALYZE needs it.

    rows = [(text,) for text in last_scans_json(context.connections.gateway)]
    context.connections.set_profiling(is_wanted=False)
    return Result([Column("scans", "VARCHAR")], "SELECT", rows=rows, rowcount=len(rows))


def _create_table_result(count: int) -> Result:
    """Return the result of a CREATE TABLE AS that stored `count` rows."""
    return Result((), f"SELECT {count}", rowcount=count)
