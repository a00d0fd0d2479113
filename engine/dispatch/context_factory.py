"""Assembles a new session from its parts, and connects the callbacks of its transactions to them."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from ..executor import layout_changes
from ..executor.context import Context, Frontend
from ..executor.remote.nodes import Nodes
from ..executor.session_state import SessionState
from ..executor.transaction_state import TransactionState
from ..gateway.connections.transaction_limits import TransactionLimits
from ..settings import REVOCABLE_READS

if TYPE_CHECKING:
    from ..catalog.objects import Table
    from ..gateway.gateway import Gateway
    from ..gateway.services.sessions import Client
    from ..transactions.locks import Resource
    from ..transactions.transaction import Transaction


def new_context(gateway: Gateway, name: str, client: Client, frontend: Frontend) -> Context:
    """Return the context of a new session's statements, with default arguments. Raises errors.Error."""
    session = SessionState(gateway, name, client)
    nodes, transactions = Nodes(session), session.connections.transactions
    context = Context(
        gateway,
        session.connections,
        session.settings,
        session.security,
        session.temporaries,
        session,
        nodes,
        frontend,
        TransactionState(),
        TransactionLimits(transactions, nodes.give_up),
    )
    transactions.check_layout = partial(layout_changes.check, context)
    transactions.check_version = partial(layout_changes.check_version, context)
    transactions.on_read_lock = partial(_on_read_lock, context)
    return context


def _on_read_lock(
    context: Context, transaction: Transaction, resource: Resource, table: Table | None
) -> None:
    """Mark a read lock as revocable if the session's settings ask for that, or if the user may not write the table.

    For a lock on the catalog, the latter means that the user may write no table.
    """
    gateway = context.gateway
    may_write = gateway.access.may_write(context.client, None if table is None else table.key)
    if not may_write or context.settings.own.get(REVOCABLE_READS) == "on":
        revoke = partial(context.limits.revoke, transaction)
        gateway.transactions.locks.make_revocable(transaction.id, resource, revoke)
