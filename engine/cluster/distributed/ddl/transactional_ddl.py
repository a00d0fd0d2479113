"""DDL on a distributed table becomes part of the session's transaction.

The transaction is open in the table's groups. Each of them can roll back its part like any database
(`ddl/transactional/`), as can the metadata group with the catalog, and two-phase commit makes them agree. DDL
runs on the primary, which coordinates the transaction from then on (`handover.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import product

from ....ddl.definitions import locked_for_ddl
from ....errors import ProgrammingError
from ....executor.context import Context
from ....gateway.connections.table_locks import DdlScope
from ....gateway.shards.names import user_table
from ....node_requests import Hint
from ....parser.statement import Statement
from ..connections.step_requests import DECISIONS
from ..transactions.consistent_snapshots import enlist


@contextmanager
def ddl_in_groups(context: Context, statement: Statement, groups: Iterable[str]) -> Iterator[None]:
    """Enlist `groups` and hold the write lock while DDL runs in them. Raises errors.Error."""
    names = sorted(set(groups))
    enlist_groups(context, names)
    wait = partial(wait_in_groups, context, names) if names else None
    with locked_for_ddl(context, statement, wait=wait):
        yield


def wait_in_groups(context: Context, groups: Iterable[str], scope: DdlScope) -> None:
    """Wait for the transactions in `groups` that use the tables in `scope`, before the DDL is decided."""
    sessions, grouped = context.nodes.in_groups(), context.gateway.catalog.grouped
    changed = [entry for key, entry in sorted(grouped.items()) if scope.is_global or key in scope.changed]
    is_autocommit = context.connections.transactions.explicit is None
    frozen = [entry for key, entry in sorted(grouped.items()) if is_autocommit and key in scope.frozen]
    for group, (tables, hints) in product(
        groups, [(changed, Hint.FOR_DDL), (frozen, Hint.FOR_DDL | Hint.FROZEN)]
    ):
        if names := ", ".join(
            user_table(distributed.table) for distributed in tables if group in distributed.groups
        ):
            try:
                sessions.execute(
                    group, f"LOCK TABLE {names} IN ACCESS SHARE MODE", is_harmless=True, hints=hints
                ).close()
            except ProgrammingError as error:
                if error.sqlstate != "25P01":
                    raise
                # The group runs an earlier release, where any DDL waits for all transactions. This one changes nothing.
                sessions.execute(group, DECISIONS, is_harmless=True).close()


def enlist_groups(context: Context, groups: Iterable[str]) -> None:
    """Enlist `groups` as writers in the open transaction block, if there is one. Raises errors.Error."""
    transaction, sessions = context.connections.transactions.explicit, context.nodes.in_groups()
    if transaction is None:
        return
    transaction.check_may_write("DDL")
    for group in sorted(set(groups)):
        if not any(group in distributed.groups for distributed in context.gateway.catalog.grouped.values()):
            # Other sessions need this table even after a rollback.
            sessions.execute(group, DECISIONS).close()
        enlist(context, sessions, transaction, group)
        sessions.changed.add(group)
