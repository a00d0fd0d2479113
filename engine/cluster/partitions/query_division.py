"""A query is divided into partitions: one per shard if each can answer it alone, or else a single one.

Together, the partitions contain exactly the rows that the query would return now in this session. They require the same
privileges as the query. `snapshot_holders.py` holds the snapshots, and `reader.py` reads the partitions.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack, closing
from typing import TYPE_CHECKING

from ... import interruption
from ...catalog.distributed import groups_for, planner_catalog
from ...dml import temporary
from ...errors import Error, Notice, ProgrammingError
from ...executor.context import Context
from ...executor.privileges import permission
from ...executor.queries.view_inlining import Views
from ...gateway.results.query_start import always
from ...gateway.results.result import Result
from ...gateway.schema.user_types import inline_user_types
from ...gateway.services.access_control import EMBEDDED
from ...lazy import dataclass
from ...parser.classify import StatementKind
from ...parser.statement import Statement
from ...planner.shardwise import shardwise
from ...row_security.enforcement import apply_policies
from ...types import Column, Parameters
from ..distributed.connections.metadata_group import is_participant
from ..distributed.names.named_tables import distributed_tables_of
from . import registry
from .addresses import addresses
from .reader import BufferedResult, Ticket
from .snapshot_holders import SnapshotHolders, snapshot_groups, snapshot_local_shards
from .snapshots import WHOLE, DefinitionsChangedError

if TYPE_CHECKING:
    import pyarrow as pa

    from ...catalog.model import Catalog
    from ...catalog.objects import DistributedTable


COLUMNS = (
    Column("name", "VARCHAR"),
    Column("schema", "BLOB"),
    Column("directory", "VARCHAR"),
    Column("shard", "INTEGER"),
    Column("group", "VARCHAR"),
    Column("nodes", "VARCHAR[]"),
    Column("addresses", "VARCHAR[]"),
    Column("tickets", "VARCHAR[]"),
)
"""The result has one row per partition.

The first three columns are the same in all rows, and the lists say which nodes serve the partition and how to request
it.
"""

_MAX_ATTEMPTS = 5


@dataclass(frozen=True, slots=True)
class _Partition:
    """This describes one partition.

    `shard` is None if it covers a whole group or query. `tickets` is keyed by node, with the preferred node first.
    """

    shard: int | None
    group: str | None
    tickets: dict[str, Ticket]


_Divided = tuple["pa.Schema", Sequence[_Partition]]


def divide(context: Context, sql: str, parameters: Parameters) -> Result:
    """Split a query into partitions for parallel readers, and return a row with each one's nodes and tickets.

    Each shard is one partition if it can answer the query alone. Otherwise the whole result is buffered as one. Raises
    errors.Error.
    """
    context.nodes.catch_up()
    statement = Statement(context.frontend.translate_nested(sql))
    if statement.kind is not StatementKind.QUERY:
        raise ProgrammingError(
            "only a query can be read as partitions",
            sqlstate="42809",
            hint="Use a sink to write rows to a table.",
        )
    permission.authorize(context, statement)
    name = registry.new_name()
    with registry.opening(context, name) as stack:
        divided = _by_shards(context, stack, statement, parameters)
        if isinstance(divided, str):
            why, divided = divided, _as_single_partition(context, stack, statement, parameters)
            context.notices.append(
                Notice(
                    "the query result is a single partition, buffered in a file",
                    detail=f"The query cannot run on each shard independently: {why}.",
                    hint="Limit the query to projections, filters and joins on the shard key, and do the rest in "
                    "the readers.",
                )
            )
        is_embedded = context.client.protocol == EMBEDDED
        directory = str(registry.new_files(context, stack).directory) if is_embedded else None
        (schema, partitions), known = divided, addresses(context)
    common = (name, schema.serialize().to_pybytes(), directory)
    rows = [
        (
            *(*common, partition.shard, partition.group, list(partition.tickets)),
            [known.get(node) for node in partition.tickets],
            [ticket.encode() for ticket in partition.tickets.values()],
        )
        for partition in partitions
    ]
    return Result(COLUMNS, "SELECT", rows=rows, rowcount=len(rows))


def _by_shards(
    context: Context, stack: ExitStack, statement: Statement, parameters: Parameters
) -> _Divided | str:
    """Return a query's Arrow schema and one partition per shard, or a text that says why it cannot be split.

    Outside a transaction, retryable errors such as concurrent DDL cause a retry.
    """
    is_autocommit = context.connections.transactions.explicit is None
    for left in reversed(range(_MAX_ATTEMPTS)):
        try:
            with ExitStack() as attempt:
                divided = _attempt(context, attempt, statement, parameters)
                stack.enter_context(attempt.pop_all())
        except Error as error:
            if not (error.retryable and left and is_autocommit):
                raise
            interruption.check()
            context.nodes.catch_up()
        else:
            break
    return divided


def _session_dependency(context: Context, sql: str) -> str | None:
    """Return why a query needs session state that shards lack, such as uncommitted writes or macros, or None."""
    transaction, groups = context.connections.transactions.explicit, context.nodes.groups
    if transaction is not None and (
        not transaction.isolation.has_statement_snapshots
        or context.connections.snapshots.is_held
        or is_participant(context)
        or (groups is not None and groups.begun)
    ):
        return "its transaction has uncommitted writes or its own snapshot"
    if context.session.calls_macro(sql):
        return "it may call a macro, which is not available on the shards"
    return "a temporary table hides a permanent table" if temporary.shadows_table(context, sql) else None


def _attempt(
    context: Context, stack: ExitStack, statement: Statement, parameters: Parameters
) -> _Divided | str:
    """Try once to partition a query by shard. Return its schema and partitions, or the reason why not."""
    if apply_policies(context, statement, parameters) is not None:
        return "row-level security applies to it"
    catalog, viewed = context.gateway.catalog, _inline_all_views(context, statement)
    if (why := _session_dependency(context, viewed.text)) is not None:
        return why
    tables = distributed_tables_of(context, viewed) if catalog.grouped else []
    sql = inline_user_types(context.gateway, viewed.text) if tables else viewed.text
    with context.binder.given(parameters) as binder:
        planned = (
            planner_catalog(catalog, groups_for(tables), context.temporaries.names) if tables else catalog
        )
        places = shardwise(sql, parameters, planned, binder)
    if isinstance(places, str):
        return places
    # Like any query, this one waits for uncommitted DDL and for a resharding cutover.
    with closing(_run(context, f"{statement.text}\nLIMIT 0", parameters)) as result:
        schema = result.fetch_record_batch().schema
    try:
        return schema, _snapshot_partitions(context, stack, catalog, tables, places, (sql, parameters))
    except ProgrammingError as error:  # For example, a column may be qualified with its database or view.
        stack.close()
        return f"a shard rejected the query ({error.message.splitlines()[0]})"


def _snapshot_partitions(
    context: Context,
    stack: ExitStack,
    catalog: Catalog,
    tables: Sequence[DistributedTable],
    places: dict[int, int],
    query: tuple[str, Parameters],
) -> list[_Partition]:
    """Have nodes hold snapshots of a query's shards or groups, and return a readable partition for each.

    `places` is keyed by shard, and `tables` are the query's distributed tables.
    """
    if tables:
        groups = groups_for(tables)
        holders_by_group = snapshot_groups(
            context, stack, [groups[place] for place in places.values()], tables, query
        )
        context.nodes.catch_up()
        if context.gateway.catalog.version != catalog.version:
            raise DefinitionsChangedError
        return [
            _Partition(None, group, _tickets(holders, WHOLE, 0, group))
            for group, holders in holders_by_group.items()
        ]
    holders = snapshot_local_shards(context, stack, list(places.values()), query, catalog.version)
    return [
        _Partition(shard, None, _tickets(holders, place, turn))
        for turn, (shard, place) in enumerate(places.items())
    ]


def _tickets(holders: SnapshotHolders, place: int, turn: int, group: str = "") -> dict[str, Ticket]:
    """Map each node that holds a shard's snapshot to the ticket for reading it, in an order rotated by `turn`."""
    nodes = list(holders.nodes)
    first = turn % len(nodes)
    return {
        node: Ticket(holders.name, place, group, node if group else "")
        for node in (*nodes[first:], *nodes[:first])
    }


def _as_single_partition(
    context: Context, stack: ExitStack, statement: Statement, parameters: Parameters
) -> _Divided:
    """Run the query, and buffer its rows on this node as a single partition."""
    files, name = registry.new_files(context, stack), registry.new_name()
    with closing(_run(context, statement.text, parameters)) as result:
        schema = result.fetch_record_batch().schema
        file, _ = files.add(schema, result.batches())
    registry.publish(context, stack, name, BufferedResult(result.columns, files, file))
    cluster = context.gateway.cluster
    return schema, [_Partition(None, None, {"" if cluster is None else cluster.node: Ticket(name)})]


def _run(context: Context, sql: str, parameters: Parameters) -> Result:
    """Run a query in the session with its result in Arrow format."""
    return context.with_format(always).run(sql, parameters)


def _inline_all_views(context: Context, query: Statement) -> Statement:
    """Return a query with all permanent views inlined."""
    catalog = context.gateway.catalog
    views = (
        definition
        for definition in catalog.definitions
        if definition.kind == "VIEW" and definition.key[2] not in context.temporaries.names
    )
    return query.with_text(Views(catalog, views).inlined(query.text))
