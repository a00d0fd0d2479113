"""A partition is read: from a snapshot in this process, from one in the process of a group, or from a file.

Promises: the rows come as Arrow, of the types that DuckDB's own client exports, wherever they are from.
"""

from __future__ import annotations

import json
from contextlib import ExitStack, closing
from dataclasses import astuple, replace
from typing import TYPE_CHECKING

from ...errors import NotSupportedError
from ...executor.remote.group_sessions import sessions_of
from ...gateway.results.arrow import ArrowRows
from ...gateway.results.query_start import exactly
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.partitions import Verb, statement_of
from ...storage.row_files import RowFiles, closed
from ...types import Column
from . import registry
from .snapshots import Snapshots, passed_on

if TYPE_CHECKING:
    from ...executor.context import Context


@dataclass(frozen=True, slots=True)
class Ticket:
    """Where a partition is kept. place: a shard of the database; None for a file. group, node: if it is kept there."""

    name: str
    place: int | None = None
    group: str = ""
    node: str = ""

    def encode(self) -> str:
        """As clients have it, to whom it means nothing."""
        return json.dumps(astuple(self))

    @classmethod
    def decode(cls, text: str) -> Ticket:
        """What `encode` was called on. Raises OperationalError."""
        try:
            told = json.loads(text)
        except (ValueError, RecursionError):
            raise closed() from None
        match told:
            case [str(name), int() | None as place, str(group), str(node)]:
                return cls(name, place, group, node)
        raise closed()


@dataclass(frozen=True, slots=True)
class WholeAnswer:
    """The rows of a query that is one partition."""

    columns: tuple[Column, ...]
    files: RowFiles
    file: str


def read(context: Context, ticket: Ticket) -> Result:
    """The rows of a partition. Raises errors.Error."""
    if context.wants_arrow is None:
        raise NotSupportedError(
            "partitions can only be read in Arrow format", hint="Use `connection.partitions()` to read them."
        )
    if ticket.group:
        return _read_in_group(context, ticket)
    if ticket.place is not None:
        return registry.find(context, ticket.name, Snapshots).read(context, ticket.place)
    whole = registry.find(context, ticket.name, WholeAnswer)
    rows = ArrowRows(whole.files.schema(whole.file), whole.files.batches(whole.file))
    return passed_on(Result(whole.columns, "SELECT", arrow=rows), ExitStack())


def _read_in_group(context: Context, ticket: Ticket) -> Result:
    there = replace(ticket, name=registry.users_name(context, ticket.name), group="", node="")
    with ExitStack() as stack:
        sessions = stack.enter_context(closing(sessions_of(context).lend())).at(ticket.node)
        result = sessions.execute(ticket.group, statement_of(Verb.READ, there.encode()), arrow=exactly)
        return passed_on(result, stack)
