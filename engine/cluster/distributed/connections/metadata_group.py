"""The metadata group, which has the catalog and all local tables, as a participant of distributed transactions.

What a transaction has there is the session's own transaction: on this node, or at the primary. Whatever else the rules
ask of it (`transactions/distributed/steps.py`) is asked of the primary in a session beside that one, which may do
everything.
Leaves to others: the commit (`transactions/commit_driver.py`), queries that read both kinds of tables
(`transactions/local_tables.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ....commands.transactions import transact
from ....parser.consistency import Consistency
from ....parser.isolation import Isolation
from ....parser.statement import Statement
from ...forwarding import forwarding

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....gateway.results.result import Result


def transact_at_home(context: Context, sql: str) -> Result:
    """Run a statement about the session's transaction as if there were no groups. Raises errors.Error."""
    cluster = context.gateway.cluster
    if cluster is None:
        return transact(context, Statement(sql), None)
    return forwarding.run(context, cluster, Statement(sql), None, transact)


def is_bound_at_primary(context: Context) -> bool:
    """Whether the session's transaction may have changes or locks at the primary, which is another node."""
    transaction = context.at_primary.transaction
    return transaction is not None and (
        not context.at_primary.has_only_read or transaction.isolation is Isolation.SERIALIZABLE
    )


def takes_part(context: Context) -> bool:
    """Whether the session's transaction has changes or locks there, which must last until its outcome is known."""
    transactions = context.connections.transactions
    transaction = transactions.explicit
    return transaction is not None and (
        is_bound_at_primary(context) or transactions.shared.binds(transaction)
    )


def is_primary(context: Context) -> bool:
    """Whether this node makes the changes of the database, as one does that is in no cluster."""
    return context.gateway.cluster is None or context.gateway.cluster.is_primary


def may_lag(context: Context) -> bool:
    """Whether the session has agreed to read what this node has, rather than ask the primary."""
    return not is_primary(context) and context.reads.consistency is not Consistency.STRONG
