"""Statements that a coordinator has generated for a group, which need less work there than a user's.

They have a comment behind their first word, which nodes of earlier versions ignore.
"""

from __future__ import annotations

from ...results.result import Result
from ...sql.isolation import Isolation
from ...storage import duck
from ..context import Context

_PLANNED = " /* planned */"
_MARKED = (f"SELECT{_PLANNED}", f"HOLD{_PLANNED}")
MOVED_ROWS = "CREATE /* moved rows */"
"""Begins a CREATE TEMP TABLE in a transaction that only reads, and that ends with ROLLBACK."""


def as_planned(sql: str) -> str:
    """A SELECT that is to run as it is over the group's shards, or a HOLD COMMITS that only such queries follow."""
    return sql.replace(" ", f"{_PLANNED} ", 1)


def is_planned(context: Context, sql: str) -> bool:
    """Whether a coordinator has marked a statement with `as_planned`."""
    return sql.startswith(_MARKED) and bool(context.client.node)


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
    ((count,),) = duck.rows(context.connections.gateway, sql)
    return Result((), f"SELECT {count}", rowcount=count)
