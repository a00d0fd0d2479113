"""What statements do on a node that has not applied yet what they must include, as during a large load.

Promises: what needs no rows of tables waits for definitions alone. A query that the primary can answer as well need not
wait for this node.
Leaves to others: running it there (`forwarding.py`), how long each of them waits
(`executor/remote/read_consistency.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...errors import OperationalError
from ...executor.remote.failover_wait import is_refusal
from ...parser.classify import StatementKind
from ...parser.statement import Statement
from .destination import Destination, destination_of
from .fed_statements import reads_only_shared

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.services.cluster import Cluster


def placed(context: Context, cluster: Cluster, statement: Statement, *, is_there: bool) -> Destination:
    """Where a statement runs; if that is here, this node shows by now what it must include. Raises errors.Error.

    is_there: whether the session's transaction is one at the primary.
    """
    place = destination_of(context, statement)
    if place in (Destination.HERE, Destination.PRIMARY):
        return place
    version = context.gateway.catalog.version
    needs_rows = place is Destination.READ and (
        statement.kind is not StatementKind.EXPLAIN or statement.explain.analyze
    )
    if not is_there and not needs_rows:
        _wait_for_listing(context, cluster)
    elif not is_there:
        context.reads.wait(cluster)
    elif place is Destination.LISTING:
        context.at_primary.learn_definitions(cluster)
    # What a name means may have changed: a new view may draw from a sequence.
    is_known = version == context.gateway.catalog.version
    return place if is_known else destination_of(context, statement)


def can_read_there(context: Context, cluster: Cluster, statement: Statement) -> bool:
    """Whether the primary can answer a query in the place of this node, which is behind."""
    transaction = context.connections.transactions.explicit
    has_snapshot = transaction is not None and transaction.has_looked and not transaction.isolation.sees_anew
    if statement.kind is not StatementKind.QUERY or has_snapshot or statement.names_files:
        return False
    context.reads.wait_for_definitions(cluster)  # What the names in it mean.
    return destination_of(context, statement) is Destination.READ and reads_only_shared(
        context, statement.text
    )


def _wait_for_listing(context: Context, cluster: Cluster) -> None:
    """Of a node that is behind, the definitions are enough: lists only estimate how many rows there are."""
    try:
        context.reads.wait(cluster)
    except OperationalError as error:
        if not is_refusal(error):
            raise
        context.reads.wait_for_definitions(cluster)
