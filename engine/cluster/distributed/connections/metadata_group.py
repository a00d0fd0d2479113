"""The metadata group, with its catalog and local tables, acts as a transaction participant.

Its part of a distributed transaction is the session's own transaction, on this node or on the primary. Other protocol
steps (`transactions/distributed/steps.py`) run on the primary in a separate session with all privileges.

`transactions/commit_driver.py` handles the commit, and `transactions/local_tables.py` handles queries that read both
local and distributed tables.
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


def transact_in_metadata_group(context: Context, sql: str) -> Result:
    """Run a transaction control statement in the metadata group only. Raises errors.Error."""
    cluster = context.gateway.cluster
    if cluster is None:
        return transact(context, Statement(sql), None)
    return forwarding.run(context, cluster, Statement(sql), None, transact)


def is_bound_at_primary(context: Context) -> bool:
    """Return whether the session's transaction may have writes or locks on a remote primary."""
    transaction = context.nodes.at_primary.transaction
    return transaction is not None and (
        not context.nodes.at_primary.has_only_read or transaction.isolation is Isolation.SERIALIZABLE
    )


def is_participant(context: Context) -> bool:
    """Return whether the transaction has writes or locks in the metadata group that must last until its outcome."""
    transactions = context.connections.transactions
    transaction = transactions.explicit
    return transaction is not None and (
        is_bound_at_primary(context) or transactions.shared.is_tied_to_node(transaction)
    )


def is_primary(context: Context) -> bool:
    """Return whether this node is the primary or a standalone database."""
    return context.gateway.cluster is None or context.gateway.cluster.is_primary


def may_lag(context: Context) -> bool:
    """Return whether the session's consistency level allows stale reads from this replica."""
    return not is_primary(context) and context.nodes.reads.consistency is not Consistency.STRONG
