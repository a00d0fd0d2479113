"""The partition statements (`parser/partitions.py`) are executed for `dbapi` and for other nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...errors import NotSupportedError, ProgrammingError
from ...gateway.results.result import Result
from ...gateway.services.access_control import EMBEDDED
from ...parser.partitions import DIRECT, Verb, malformed, parse_partitions
from ...types import Parameters
from . import direct_sinks, group_staging, query_division, reader, registry, sinks, snapshots

if TYPE_CHECKING:
    from ...executor.context import Context

_PEER_SNAPSHOTS_NAME = "kept for another node"
"""The name is fixed, because another node's session has only one set of snapshots at a time."""


def run(context: Context, sql: str, parameters: Parameters) -> Result:
    """Run a PARTITIONS statement, which opens, reads, writes or ends a parallel export or load.

    Raises errors.Error.
    """
    if context.client.protocol not in (EMBEDDED, "lines"):
        raise NotSupportedError(
            "partitions and sinks require the line protocol",
            hint="Connect with `duckraft.connect()`, and call `partitions()` or `sink()`.",
        )
    match parse_partitions(sql):
        case Verb.OF, [str(query)]:
            return query_division.divide(context, query, parameters)
        case Verb.READ, [str(ticket)]:
            return reader.read(context, reader.Ticket.decode(ticket))
        case Verb.FOR, [str(table), str(on_conflict)]:
            return sinks.open_sink(context, table, on_conflict, is_direct=parameters == DIRECT)
        case Verb.WRITE, [str(name)]:
            return sinks.write(context, name)
        case Verb.COMMIT, [str(name), *receipts]:
            return sinks.commit(context, name, [str(receipt) for receipt in receipts])
        case Verb.CLOSE, [str(name)]:
            registry.close(context, name)
        case Verb.KEEP, [str(name), str(query)]:
            _hold_snapshots(context, name, [snapshots.WHOLE], (query, parameters), None)
        case Verb.KEEP, [str(name), str(query), int(version), *places]:
            _hold_snapshots(context, name, [int(place) for place in places], (query, parameters), version)
        case verb, arguments:
            return _run_direct(context, verb, arguments)
    return Result((), "PARTITIONS")


def _run_direct(context: Context, verb: Verb, arguments: list[str | int]) -> Result:
    """Run a statement about the rows that a sink stages in a replication group."""
    match verb, arguments:
        case Verb.WRITE, [str(name), str(group), str(node)]:
            return direct_sinks.write_to_group(context, name, group, node)
        case Verb.STAGE, [str(name)]:
            group_staging.open_staging(context, name)
            return Result((), "PARTITIONS")
        case Verb.STAGE, [str(name), str()]:
            return group_staging.add_file(context, name)
        case Verb.STAGED, [str(name)]:
            return group_staging.list_files(context, name)
        case Verb.STAGED, [str(name), str(file)]:
            return group_staging.read_file(context, name, file)
    raise malformed()


def _hold_snapshots(
    context: Context, name: str, places: list[int], query: tuple[str, Parameters], version: int | None
) -> None:
    """Take shard snapshots for another node's parallel export, replacing its earlier ones. Clients are refused."""
    if not context.client.node:  # Only the requesting node checks the privileges and the query.
        raise ProgrammingError(
            "only another node can request that snapshots be retained",
            sqlstate="42501",
            hint="Use PARTITIONS OF with a query.",
        )
    with registry.opening(context, _PEER_SNAPSHOTS_NAME) as stack:
        snapshots.publish_snapshots(context, stack, name, places, query, version)
