"""A partition is read from a local snapshot, from a snapshot in a group, or from a file.

Whatever their source, the rows arrive as Arrow, with the types that DuckDB's own client exports.
"""

from __future__ import annotations

import json
from contextlib import ExitStack, closing
from dataclasses import astuple, replace
from typing import TYPE_CHECKING

from ...errors import NotSupportedError
from ...gateway.results.arrow import ArrowRows
from ...gateway.results.query_start import exact_arrow
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.partitions import Verb, partitions_sql
from ...storage.row_files import RowFiles, spool_closed_error
from ...types import Column
from . import registry
from .snapshots import Snapshots, stream_result

if TYPE_CHECKING:
    from ...executor.context import Context


@dataclass(frozen=True, slots=True)
class Ticket:
    """A `Ticket` locates a partition.

    `place` is a shard, or None for a file. `group` and `node` are set if a group holds it.
    """

    name: str
    place: int | None = None
    group: str = ""
    node: str = ""

    def encode(self) -> str:
        """Return the ticket as a string, which is opaque to clients."""
        return json.dumps(astuple(self))

    @classmethod
    def decode(cls, text: str) -> Ticket:
        """Parse a partition's ticket from the string given to the client. Raises OperationalError if malformed."""
        try:
            fields = json.loads(text)
        except ValueError, RecursionError:
            raise spool_closed_error() from None
        match fields:
            case [str(name), int() | None as place, str(group), str(node)]:
                return cls(name, place, group, node)
        raise spool_closed_error()


@dataclass(frozen=True, slots=True)
class BufferedResult:
    """This holds the buffered rows of a query that is a single partition."""

    columns: tuple[Column, ...]
    files: RowFiles
    file: str


def read(context: Context, ticket: Ticket) -> Result:
    """Stream the rows of the query partition that a ticket names, as an Arrow result. Raises errors.Error."""
    if context.call.wants_arrow is None:
        raise NotSupportedError(
            "partitions can only be read in Arrow format", hint="Use `connection.partitions()` to read them."
        )
    if ticket.group:
        return _read_in_group(context, ticket)
    if ticket.place is not None:
        return registry.find(context, ticket.name, Snapshots).read(context, ticket.place)
    whole = registry.find(context, ticket.name, BufferedResult)
    rows = ArrowRows(whole.files.schema(whole.file), whole.files.batches(whole.file))
    return stream_result(Result(whole.columns, "SELECT", arrow=rows), ExitStack())


def _read_in_group(context: Context, ticket: Ticket) -> Result:
    """Stream a partition's rows from the node of a replication group that holds its snapshot."""
    there = replace(ticket, name=registry.user_scoped_name(context, ticket.name), group="", node="")
    with ExitStack() as stack:
        sessions = stack.enter_context(closing(context.nodes.in_groups().lend())).at(ticket.node)
        result = sessions.execute(ticket.group, partitions_sql(Verb.READ, there.encode()), arrow=exact_arrow)
        return stream_result(result, stack)
