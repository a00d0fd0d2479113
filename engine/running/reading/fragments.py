"""Statements that a coordinator has generated for a group, which need less work there than a user's.

They have a comment behind their first word, which nodes of earlier versions ignore.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from ...participants.markers import NUMBERED
from ...results.result import Result
from ...shards.binding import projection_sql
from ...sql.isolation import Isolation
from ...sql.lexer import Kind, Lexeme, significant
from ...storage import duck
from ..context import Context
from .row_numbers import with_rowids

if TYPE_CHECKING:
    from ...catalog.model import Catalog

_PLANNED, _PLAIN = " /* planned */", " /* plain types */"
_MARKED = (f"SELECT{_PLANNED}", f"HOLD{_PLANNED}")
MOVED_ROWS = "CREATE /* moved rows */"
"""Begins a CREATE TEMP TABLE in a transaction that only reads, and that ends with ROLLBACK."""


def as_planned(sql: str, *, is_plain: bool = False) -> str:
    """A SELECT that is to run as it is over the group's shards, or a HOLD COMMITS that only such queries follow.

    is_plain: Arrow takes the types of its result as they are, so that the group need not bind it to check them.
    """
    return sql.replace(" ", f"{_PLANNED}{_PLAIN if is_plain else ''} ", 1)


def is_planned(context: Context, sql: str) -> bool:
    """Whether a coordinator has marked a statement with `as_planned`."""
    return sql.startswith(_MARKED) and bool(context.client.node)


def has_plain_types(context: Context, sql: str) -> bool:
    """Whether a coordinator has said so with `as_planned`."""
    return sql.startswith(f"SELECT{_PLANNED}{_PLAIN}") and bool(context.client.node)


def reads_moved_rows(sql: str) -> bool:
    """Whether a statement is a fragment that reads the temporary table of a move."""
    return sql.startswith(_MARKED) and 'temp."move_' in sql


def over_shards(sql: str, catalog: Catalog) -> str:
    """A fragment in which each `(SELECT "a", "b" FROM "schema"."table")` reads the table's shards directly.

    Through the table's view DuckDB would bind every column of every shard, which takes longer than many fragments run.
    """
    lexemes, parts, position = significant(sql), [], 0
    for first, last in _projections(lexemes):
        table = catalog.table(lexemes[last - 2].identifier, lexemes[last].identifier)
        if table is not None:
            columns = ", ".join(one.text for one in lexemes[first + 1 : last - 3 : 2])
            parts += [sql[position : lexemes[first].start], projection_sql(table, columns)]
            position = lexemes[last].end
    return "".join(parts) + sql[position:]


def _projections(lexemes: Sequence[Lexeme]) -> Iterator[tuple[int, int]]:
    """The first and the last lexeme of each subquery that only selects columns of a table, all quoted."""
    shape = ['"' if one.kind is Kind.QUOTED else one.text for one in lexemes]
    for first in range(1, len(shape)):
        if shape[first] == "SELECT" and shape[first - 1] == "(":
            at = first + 1
            while shape[at : at + 2] == ['"', ","]:
                at += 2
            if shape[at : at + 6] == ['"', "FROM", '"', ".", '"', ")"]:
                yield first, at + 4


def keep_moved_rows(context: Context, sql: str) -> Result | None:
    """Create a table that goes with the session's snapshot, and so need not be tracked; None if it has no snapshot.

    Tracking a temporary table takes four listings of the catalog, which is more than most moves take.
    """
    transactions = context.connections.transactions
    transaction = transactions.explicit
    is_reading = transaction is not None and transaction.isolation is Isolation.REPEATABLE_READ
    if not (is_reading and context.client.node and transactions.snapshots.is_held) or transactions.writers():
        return None
    transactions.check_usable()
    transactions.lock_catalog(reads=True)
    text = with_rowids(context, sql) if NUMBERED in sql else sql
    ((count,),) = duck.rows(context.connections.gateway, over_shards(text, context.gateway.catalog))
    return Result((), f"SELECT {count}", rowcount=count)
