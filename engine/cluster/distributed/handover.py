"""A handover moves the coordination of an open transaction to the metadata group's primary.

DDL, triggers, sequences and local tables need the primary. A transaction can have only one session in each group, since
two would wait for each other. So the session on the primary adopts the open sessions, and runs all later statements.
Snapshots, locks, savepoints and deferred constraints survive. If a step fails, the transaction is aborted.

`routing.py` decides which statements need a handover, and `forwarding` sends them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...errors import Error, SerializationError
from ...gateway.constraints.checks import full_table_checks
from ...gateway.constraints.finder import Finder
from ...gateway.participants.interface import decoded, encoded
from ...gateway.results.result import Result
from ...node_requests import Handover
from ..forwarding.forwarding import begin_at_primary
from .remote import attach
from .routing import needs_handover

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.services.cluster import Cluster
    from ...parser.statement import Statement


def hand_over_for(context: Context, cluster: Cluster, statement: Statement) -> None:
    """Make the primary the open transaction's coordinator, if a forwarded statement uses distributed tables.

    The primary adopts the transaction's sessions in the replication groups. Raises errors.Error.
    """
    transactions, at_primary = context.connections.transactions, context.nodes.at_primary
    transaction = transactions.explicit
    if transaction is None or transaction.read_only or not needs_handover(context, statement):
        return
    transactions.check_usable()
    begin_at_primary(context, cluster, transaction)
    sessions = context.nodes.in_groups()
    deferred = transactions.drop_deferred()
    state = (
        sorted(sessions.changed),
        sorted(sessions.snapshot_groups),
        sorted(transaction.left_out or ()),
        deferred,
    )
    is_held, sessions.snapshot_of = sessions.holds_snapshot, None
    try:
        with sessions.releasing() as secrets:
            at_primary.execute(
                context.session,
                cluster,
                Handover(encoded(list(secrets.items()), *state, is_held)),
                wants=context.returning_as_arrow,
            ).close()
    except Error as error:  # Rolling back to a savepoint cannot recover from this.
        raise SerializationError(
            "transaction aborted: it could not be handed over to the primary",
            detail=error.message,
            hint="Nothing was committed. Retry the transaction.",
        ) from None
    at_primary.handed_over, at_primary.has_only_read = transaction, False


def take_over(context: Context, request: bytes) -> Result:
    """Become the coordinator of a replica's open transaction, by adopting its sessions in the groups.

    This runs on the primary, and takes over the deferred constraint checks too. Raises errors.Error.
    """
    secrets, changed, snapshot_groups, left_out, deferred, is_held = decoded(request)
    transactions, sessions = context.connections.transactions, context.nodes.in_groups()
    sessions.adopted = transaction = transactions.open()
    for group, secret in secrets:
        sessions.adopt(group, secret)
    sessions.changed.update(changed)
    sessions.snapshot_groups.update(snapshot_groups)
    sessions.snapshot_of = transaction if is_held else None
    if left_out:
        transaction.left_out = frozenset(left_out)
    attach(context)
    transactions.add_deferred(full_table_checks(Finder(context.gateway, context.connections), deferred))
    return Result((), "HANDOVER")
