"""Runs the fragments of a distributed query in a group, with less work than a user's statement needs.

The coordinator has checked and planned them, and says so by hints (`engine/node_requests.py`). They take the path of
any statement where the transaction has written or memory is short.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from ...gateway.participants.markers import (
    NUMBERED,
)
from ...gateway.results.query_start import Opening, exactly, plainly
from ...gateway.results.result import Result
from ...gateway.shards.binding import projection_sql
from ...lazy import regex
from ...node_requests import Hint, LastScans
from ...parser.isolation import Isolation
from ...parser.statement import Statement
from ...storage import duck
from ...storage.rows import HANDED_IN
from ...types import Column
from ..context import Context
from ..used_tables import lock_queried
from .index_scans import run_narrowed
from .memory import limit_bytes, needs_funnels
from .row_numbers import with_rowids

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.model import Catalog

_OF_BOUND_PLAN = Hint.BOUND | Hint.MOVED_ROWS
_QUERY, _CREATE = Statement("SELECT 1"), Statement("CREATE OR REPLACE TEMP TABLE moved AS SELECT 1")

_NAME = '(?:"[^"]*")+'
_PROJECTION = regex(rf"\(SELECT (true|{_NAME}(?:, {_NAME})*) FROM ({_NAME})\.({_NAME})\)|'[^']*'|{_NAME}")
"""Or a string or a name, which may contain the text of one. A bound plan has no other kind of quotes."""
_UNCHANGED_ROWS = regex(rf'CREATE OR REPLACE TEMP TABLE temp\."([^"]*)" AS SELECT \* FROM "{HANDED_IN}"')
_BROADCAST_SHARE = 1 / 16
"""Of its rows, what DuckDB is told that a broadcast has, so that it builds the hash table of a join from them.

It underrates a fact table behind a filtered dimension, and would hash that: TPC-DS query 7 then takes twice as long."""


def recognized(context: Context, statement: Statement) -> Statement:
    """The same statement, which need not be lexed to tell its kind if it is a fragment of a bound plan."""
    sql = statement.written
    if not (hints := context.hints_for(sql)) & _OF_BOUND_PLAN:
        return statement
    return (_CREATE if Hint.MOVED_ROWS in hints else _QUERY).in_words(sql)


def run_fragment(context: Context, sql: str) -> Result | None:
    """Run a fragment of a bound plan on the session's snapshot; None if it needs the path of any statement.

    Raises errors.Error.
    """
    if isinstance(context.request, LastScans):
        return _last_scans(context)
    if not (hints := context.hints_for(sql)) & _OF_BOUND_PLAN or not _enter_snapshot(context, sql):
        return None
    context.connections.keep_profile(is_wanted=Hint.PROFILED in hints)
    connection = context.connections.gateway
    if (overlay := context.connections.snapshots.overlay) is not None:
        overlay.show(sql)
        text = sql
    else:
        text = over_shards(with_rowids(context, sql) if NUMBERED in sql else sql, context.gateway.catalog)
    if Hint.MOVED_ROWS in hints:
        # It goes with the snapshot. Tracking a temporary table would take four listings of the catalog.
        ((count,),) = duck.rows(connection, text)
        return _created(count)
    if needs_funnels(context, sql):
        context.connections.keep_profile(is_wanted=False)
        return None
    is_plain = context.wants_arrow == exactly and Hint.PLAIN_TYPES in hints
    context.connections.watch(connection)

    def start(query: str) -> Result:
        opening = Opening(connection, query, wants_arrow=plainly if is_plain else context.wants_arrow)
        opening.run()
        return opening.result()

    narrowed = None if NUMBERED in sql else run_narrowed(context, sql, None, None, start)
    return start(text) if narrowed is None else narrowed


def receive_rows(context: Context, sql: str, rows: pa.RecordBatchReader) -> Result | pa.RecordBatchReader:
    """Keep the rows of a move in memory until the snapshot ends. If they need a table after all, they are returned.

    Raises errors.Error.
    """
    hints = context.hints_for(sql)
    if (
        Hint.MOVED_ROWS not in hints
        or (found := _UNCHANGED_ROWS.fullmatch(sql)) is None
        or not _enter_snapshot(context, sql)
    ):
        return rows
    from ...storage.buffered import BufferedRows, RowBuffer  # Late: it needs Arrow.

    transaction = context.connections.transactions.explicit
    if context.moved_rows is None or context.moved_rows[0] is not transaction:
        context.moved_rows = transaction, RowBuffer(limit_bytes(context.connections))
    kept = context.moved_rows[1].read(rows)
    if not isinstance(kept, BufferedRows):
        return kept
    if Hint.BROADCAST in hints:
        kept.reported_share = _BROADCAST_SHARE
    duck.register(context.connections.gateway, found[1], kept)
    return _created(kept.obj.num_rows)


def over_shards(sql: str, catalog: Catalog) -> str:
    """A bound fragment in which each `(SELECT "a", "b" FROM "schema"."table")` reads the table's shards directly.

    Through the table's view DuckDB would bind every column of every shard, which takes longer than many fragments run.
    """

    def expanded(found: re.Match[str]) -> str:
        table = found[1] and catalog.table(*(name[1:-1].replace('""', '"') for name in found.group(2, 3)))
        return f"({projection_sql(table, found[1])})" if table else found[0]

    return _PROJECTION.sub(expanded, sql)


def _enter_snapshot(context: Context, sql: str) -> bool:
    """Begin a statement if a coordinator's transaction reads a snapshot and has not written; whether it does."""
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
    from .scan_counts import scans_answer  # Late: only EXPLAIN ANALYZE needs it.

    rows = [(text,) for text in scans_answer(context.connections.gateway)]
    context.connections.keep_profile(is_wanted=False)
    return Result([Column("scans", "VARCHAR")], "SELECT", rows=rows, rowcount=len(rows))


def _created(count: int) -> Result:
    return Result((), f"SELECT {count}", rowcount=count)
