"""Statements get special handling on a replica that lags, for example during a large load.

A statement that reads no table rows waits only for DDL. A query that the primary can also answer need not wait for this
node. `forwarding.py` forwards it, and `executor/remote/read_consistency.py` limits the waits.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...errors import OperationalError
from ...executor.remote.failover_wait import is_no_primary_error
from ...parser.classify import StatementKind
from ...parser.statement import Statement
from .destination import Destination, destination_of
from .source_queries import reads_only_shared

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.services.cluster import Cluster


def resolve_destination(
    context: Context, cluster: Cluster, statement: Statement, *, is_there: bool
) -> Destination:
    """Return where a statement runs, first waiting for this replica if it runs here. Raises errors.Error.

    `is_there` says whether the session's transaction is on the primary.
    """
    destination = destination_of(context, statement)
    if destination in (Destination.HERE, Destination.PRIMARY):
        return destination
    version = context.gateway.catalog.version
    needs_rows = destination is Destination.READ and (
        statement.kind is not StatementKind.EXPLAIN or statement.explain.analyze
    )
    if not is_there and not needs_rows:
        _wait_for_listing(context, cluster)
    elif not is_there:
        context.nodes.reads.wait(cluster)
    elif destination is Destination.LISTING:
        context.nodes.at_primary.sync_schema(cluster)
    # What a name means may have changed: a new view may draw from a sequence.
    is_known = version == context.gateway.catalog.version
    return destination if is_known else destination_of(context, statement)


def can_read_on_primary(context: Context, cluster: Cluster, statement: Statement) -> bool:
    """Return whether the primary can answer a query instead of this lagging replica."""
    transaction = context.connections.transactions.explicit
    has_snapshot = (
        transaction is not None
        and transaction.has_looked
        and not transaction.isolation.has_statement_snapshots
    )
    if statement.kind is not StatementKind.QUERY or has_snapshot or statement.may_read_text_files:
        return False
    context.nodes.reads.wait_for_schema(cluster)  # Resolving its names needs the current schema.
    return destination_of(context, statement) is Destination.READ and reads_only_shared(
        context, statement.text
    )


def _wait_for_listing(context: Context, cluster: Cluster) -> None:
    """Wait until this replica has caught up for a catalog listing, or only has all DDL if it lags.

    Listings only estimate row counts anyway.
    """
    try:
        context.nodes.reads.wait(cluster)
    except OperationalError as error:
        if not is_no_primary_error(error):
            raise
        context.nodes.reads.wait_for_schema(cluster)
