"""DDL on a distributed table as a part of the session's transaction.

The transaction is open in the groups that have the table. Each of them undoes its part as any database does
(`defining/transactional/`), and so does the home database with the catalog; the commit over groups makes them agree.
DDL runs at the primary, which coordinates the transaction from then on (`handover.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial

from ....sql.statement import Statement
from ...context import Context
from ...defining.definitions import changing_definitions
from ..connections.sessions import sessions_of
from ..connections.step_requests import DECISIONS
from ..transactions.consistent_snapshots import enter


@contextmanager
def defining_in(context: Context, statement: Statement, groups: Iterable[str]) -> Iterator[None]:
    """While a statement changes definitions in these groups, with the write lock. Raises errors.Error."""
    names = sorted(set(groups))
    take_part(context, names)
    with changing_definitions(context, statement, wait=partial(_wait_for_transactions, context, names)):
        yield


def _wait_for_transactions(context: Context, groups: Iterable[str]) -> None:
    """Wait for the transactions that other nodes have open in these groups, while nothing is decided yet."""
    for group in groups:
        # Any DDL waits for them, and this one changes nothing.
        sessions_of(context).execute(group, DECISIONS, is_harmless=True).close()


def take_part(context: Context, groups: Iterable[str]) -> None:
    """Have what is sent to these groups be a part of the open transaction, if there is one. Raises errors.Error."""
    transaction, sessions = context.connections.transactions.explicit, sessions_of(context)
    if transaction is None:
        return
    transaction.check_may_write("DDL")
    for group in sorted(set(groups)):
        if not any(group in one.groups for one in context.gateway.catalog.grouped.values()):
            sessions.execute(group, DECISIONS).close()  # Others ask it, also when this one is undone.
        enter(context, sessions, transaction, group)
        sessions.changed.add(group)
