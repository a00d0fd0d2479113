"""These stages decide where a statement runs: on this node, at the primary, or in replication groups.

They import `cluster/` lazily, because an embedded database never needs it.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import TYPE_CHECKING

from ..errors import OperationalError, ProgrammingError, Reason
from ..executor import layout_changes
from ..executor.catalog_names import catalog_names
from ..executor.context import Context, Handler
from ..gateway.results.result import Result
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.statement import Statement
from ..types import Parameters

if TYPE_CHECKING:
    from ..gateway.services.cluster import Cluster

_POSTGRES_CATALOG = ("memory.duckraft_pg.", "memory.duckraft_information.")


def route(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement on this node or forward it to the primary, and return its result.

    A query locks nothing, so this raises MovedError afterwards if its tables were resharded meanwhile.
    """
    gateway = context.gateway
    attempt = context.session.activity.attempt
    layout = gateway.catalog.resharding.layout if attempt is None else attempt.layout
    if context.nodes.sequence_ranges and _ends_ranges(context, statement):
        context.nodes.sequence_ranges.discard()
    try:
        if gateway.cluster is None or _is_for_groups(context, statement):
            result = proceed(context, statement, parameters)
        else:
            result = _route_in_cluster(proceed, context, gateway.cluster, statement, parameters)
    except ProgrammingError:  # Resharding may have removed the table's files.
        if statement.kind is StatementKind.QUERY:
            layout_changes.check(context)
        raise
    if gateway.catalog.resharding.layout != layout and statement.kind is StatementKind.QUERY:
        try:
            layout_changes.check(context)
        except layout_changes.MovedError:
            result.close()
            raise
    return result


def _ends_ranges(context: Context, statement: Statement) -> bool:
    """Return whether a statement may use a sequence otherwise than through the values that were drawn ahead."""
    if "CURRVAL" in statement.keywords or catalog_names(context.gateway).may_advance(statement.text):
        return True
    return statement.kind in ROW_WRITES and not _is_for_groups(context, statement)


def distribute(proceed: Handler, context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement across replication groups if it uses distributed tables, and otherwise on this node."""
    if context.gateway.groups is not None or context.gateway.catalog.grouped:
        from ..cluster.distributed import coordinator, remote

        with remote.attach(context).serving(context):
            return coordinator.run(context, statement, parameters, proceed) or proceed(
                context, statement, parameters
            )
    return proceed(context, statement, parameters)


def group_versions(context: Context, statement: Statement, parameters: Parameters) -> Hashable | None:
    """Return the data versions of the replication groups that a query reads, to validate its cached result.

    None means that the result cache cannot be used now.
    """
    from ..cluster.distributed.queries.data_versions import data_versions

    return data_versions(context, statement, parameters)


def check_is_local(context: Context, statement: Statement) -> None:
    """Reject a statement that another node forwarded before it learned that the table is now distributed.

    Its transaction would have two sessions in each group, and neither would see the other's writes.
    """
    if statement.kind is not StatementKind.TRANSACTION and _is_for_groups(context, statement):
        raise OperationalError(
            "a table of the statement is over groups by now",
            sqlstate="55000",
            hint="Retry the statement.",
            retryable=True,
        ).because(Reason.NOW_DISTRIBUTED)


def _route_in_cluster(
    proceed: Handler, context: Context, cluster: Cluster, statement: Statement, parameters: Parameters
) -> Result:
    """Run a statement on this node or forward it to the primary.

    If a table turns out to be distributed by now, catch up with the catalog and have the statement run again.
    """
    from ..cluster.forwarding import forwarding

    if not cluster.is_primary:
        context.session.note_drawn(None)  # It would be outdated if this node became the primary again.
    if context.client.node and any(schema in statement.text for schema in _POSTGRES_CATALOG):
        from ..postgres.pg_catalog.population import refresh

        # The node that translated the statement has filled only its own copy.
        refresh(context.gateway, statement.text, context.connections.transactions.session)
    try:
        if context.gateway.catalog.grouped or context.nodes.groups is not None:
            from ..cluster.distributed.handover import hand_over_for

            hand_over_for(context, cluster, statement)
        return forwarding.run(context, cluster, statement, parameters, proceed)
    except OperationalError as error:
        if error.reason_code is not Reason.NOW_DISTRIBUTED or context.connections.reads_once(
            statement.written
        ):
            raise
        context.nodes.at_primary.mark_schema_stale()
        context.nodes.catch_up()
        raise layout_changes.MovedError from None
    except ProgrammingError as error:
        is_repeatable = (
            context.connections.transactions.explicit is None
            and not context.connections.reads_once(statement.written)
        )
        if error.sqlstate != "42P01" or not is_repeatable:
            raise
        context.nodes.catch_up()
        if not _is_for_groups(context, statement):
            raise
    # This node had not yet learned that the table is distributed.
    return proceed(context, statement, parameters)


def _is_for_groups(context: Context, statement: Statement) -> bool:
    """Return whether this node coordinates the statement itself, on distributed tables."""
    if not context.gateway.catalog.grouped and context.nodes.groups is None:
        return False
    from ..cluster.distributed.routing import is_coordinated_here

    return is_coordinated_here(context, statement)
