"""Series of messages that ask for one row by its key: they are answered without a worker, many clients' together.

Promises: the answer is, byte by byte, what `backend.py` would send. What is anything else than Bind, perhaps Describe,
Execute and Sync of such a statement, outside of a transaction, is left to it.
Leaves to others: finding the rows (`duckraft.engine.running.reading.lookups`), when it may be (`connection.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from duckraft.engine.errors import Error, SerializationError
from duckraft.engine.lazy import dataclass
from duckraft.engine.planner.lookup import Lookup
from duckraft.engine.running.reading.lookups import Key
from duckraft.engine.session import Session

from . import messages, writer
from .preparing import Prepared, decoded
from .shapes import shape_of
from .state import ClientState
from .values import RowEncoder

_STATEMENT_AT = 6
"""Where the statement's name begins in a Bind without a portal's name: behind kind, length and NUL."""

_SYNC, _EXECUTION, _DESCRIPTION = messages.Sync(), messages.Execute("", 0), messages.Describe("P", "")


@dataclass(frozen=True, slots=True)
class LookupSeries:
    """Such a series. number: of the database's shard. key: which row.

    before: the answer to all but Execute and Sync.
    """

    session: Session
    messages: Sequence[messages.Message]
    lookup: Lookup
    number: int
    key: Key
    before: bytes
    encoder: RowEncoder

    def answer(self, rows: list[tuple[Any, ...]]) -> bytes:
        """All that the client is sent. Raises errors.Error."""
        if self.session.context.gateway.catalogs.uncommitted_version > self.lookup.catalog_version:
            raise SerializationError("a concurrent transaction changed the schema during the row lookup")
        data = self.encoder.rows(rows)
        done = writer.command_complete(f"SELECT {len(rows)}")
        return b"".join((self.before, data, done, writer.ready_for_query(b"I")))


def binds_lookup(data: bytes, statements: Mapping[str, Prepared]) -> bool:
    """Whether the Bind with which these bytes begin is of a statement that looks up rows. False if it is cut short."""
    end = data.find(0, _STATEMENT_AT)
    if end < 0 or data[_STATEMENT_AT - 1]:  # A portal with a name is left to the backend.
        return False
    prepared = statements.get(data[_STATEMENT_AT:end].decode(errors="replace"))
    return prepared is not None and prepared.lookup is not None


def lookup_series(series: Sequence[messages.Message], state: ClientState) -> LookupSeries | None:
    """What the messages ask for, if they are such a series and may be answered like this now."""
    if not 3 <= len(series) <= 4 or series[-1] != _SYNC or series[-2] != _EXECUTION:
        return None
    bind = series[0]
    is_described = len(series) == 4
    if not isinstance(bind, messages.Bind) or bind.portal or (is_described and series[1] != _DESCRIPTION):
        return None
    prepared = state.statements.get(bind.statement)
    if prepared is None or prepared.lookup is None or prepared.described is None or len(bind.values) != 1:
        return None
    try:
        (key,) = decoded(bind.values, prepared.types, bind.formats)
        shape = shape_of(state, prepared, prepared.described.columns or (), bind.result_formats, keeps=True)
    except Error:
        return None
    number = prepared.lookup.shard(key)
    if (
        number is None
        or prepared.path is not state.session.context.search_path
        or shape.encoder.wants_arrow
        or not state.session.begin_lookup(prepared.lookup, prepared.text)
    ):
        return None
    before = writer.bind_complete() + (shape.description if is_described else b"")
    return LookupSeries(state.session, series, prepared.lookup, number, key, before, shape.encoder)
