"""The messages for a statement with a cached plan are answered in one step, which the event loop can do itself.

Such a *series* is perhaps a Parse of a recent text, Bind, perhaps Describe, Execute and Sync, or else a Query that
begins or commits a transaction. Handing it to a worker thread and back would take longer than a point statement. The
answer is, byte for byte, what `backend.py` would send. A series that is declined has had no effect.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from duckraft.engine.api import EncodedResult, Result
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import StatementKind
from duckraft.engine.tasks import Task

from . import messages, writer
from .portal import Portal
from .prepared_statements import Prepared, decode_parameters
from .reader import match_single_execution, split_unnamed_parse
from .shapes import Shape
from .state import ClientState
from .statements.tags import exhausted_portal_tag, tag

if TYPE_CHECKING:
    from duckraft.engine.api import Handle

_QUERIES = {
    b"Q%b%b\0" % ((len(word + end) + 5).to_bytes(4), (word + end).encode()): word
    for word in ("BEGIN", "COMMIT", "END", "begin", "commit")
    for end in ("", ";")
}
_PARSED, _BOUND, _NO_DATA = writer.parse_complete(), writer.bind_complete(), writer.no_data()
_IDLE, _IN_TRANSACTION = writer.ready_for_query(b"I"), writer.ready_for_query(b"T")


@dataclass(slots=True)
class CachedSeries:
    """A `CachedSeries` is a series of messages that is ready to run from its cached plan.

    `head` is the part of the response before the rows or the error. `prepared` is None for a Query.
    """

    state: ClientState
    portals: dict[str, Portal]
    handle: Handle
    head: bytes = b""
    prepared: Prepared | None = None
    values: list[Any] | None = None
    formats: tuple[int, ...] = ()
    shape: Shape | None = None

    @property
    def may_wait(self) -> bool:
        """Return whether `task` may succeed where `try_answer` has declined."""
        return self.handle.plan is not None and self.handle.plan.task is not None

    def try_answer(self) -> bytes | None:
        """Run the cached plan without blocking, and return the response bytes, or None if that is not possible."""
        result = self.state.session.try_cached(self.handle, self.values)
        return None if result is None else self._answer(result)

    def task(self) -> Task[bytes | None]:
        """Run the cached plan as a coroutine that may wait briefly, and return the response bytes.

        None means that the statement must take the normal path. Raises errors.Error.
        """
        try:
            encoding = "" if self.shape is None else self.shape.encoder.encoding
            result = yield from self.state.session.run_cached(self.handle, self.values, encoding=encoding)
        except Error as error:
            raise (error if self.prepared is None else self.prepared.client_error(error)) from None
        return None if result is None else self._answer(result)

    def _answer(self, result: Result) -> bytes | None:
        """Return a result's encoded response, through ReadyForQuery, and update the portals.

        Return None if the rows cannot be fetched or encoded.
        """
        state, prepared, shape, answer, count = self.state, self.prepared, self.shape, self.head, 0
        context = state.session.context
        if isinstance(result, EncodedResult):
            answer, count = answer + result.data, result.rowcount
        elif shape is not None:
            if shape.encoder.wants_arrow:
                return None
            try:
                rows = result.fetchall()
                answer, count = answer + shape.encoder.rows(rows), len(rows)
            except Error:  # Only queries have rows here, so a worker can run it again.
                return None
        if context.notices:
            answer += b"".join(map(writer.notice, state.take_notices()))
        answer += writer.command_complete(tag(result, count))
        # A cached plan never runs in a failed transaction.
        in_transaction = context.connections.transactions.current is not None
        if prepared is None or prepared.kind is StatementKind.TRANSACTION:
            self.portals.clear()
            if prepared is None:
                state.statements.pop("", None)
            for setting in state.settle():
                answer += writer.parameter_status(*setting)
        elif in_transaction:
            state.uses_tables = True
            rest = exhausted_portal_tag(result) if shape else ""
            self.portals[""] = Portal(prepared, self.values, self.formats, shape=shape, over=True, rest=rest)
        return answer + (_IN_TRANSACTION if in_transaction else _IDLE)


def find(data: bytes, state: ClientState, portals: dict[str, Portal]) -> CachedSeries | None:
    """Match raw client bytes to a cached plan, and return it ready to run, or None if there is no usable one.

    The bytes must be exactly one series. Call this only between two query cycles.
    """
    parse, rest = split_unnamed_parse(data)
    if (series := match_single_execution(rest)) is None:
        if (sql := _QUERIES.get(data[:16])) is None or not _ends_cheaply(state, portals):
            return None
        keyword = state.keyword_handle(sql)
        return CachedSeries(state, portals, keyword)
    bind, is_described = series
    prepared = _bound_statement(state, parse, bind.statement)
    if prepared is None or (plan := prepared.cached) is None or len(bind.values) != len(prepared.types):
        return None
    replaced, handle = portals.get(""), prepared.handle
    if handle is None or handle.plan is not plan or (replaced and replaced.result):
        return None
    if not prepared.is_fresh(state) or (
        prepared.kind is StatementKind.TRANSACTION and not _ends_cheaply(state, portals)
    ):
        return None
    shape = prepared.shapes.get((bind.result_formats, state.has_iso_intervals)) if plan.columns else None
    if plan.columns and (shape is None or (shape.encoder.wants_arrow and not plan.is_routed)):
        return None
    try:
        values = decode_parameters(state, prepared, bind, may_block=False) if bind.values else None
        if prepared.written is not None and not prepared.written.fits(values or ()):
            return None
    except Error:
        return None
    head = _BOUND + (shape.description if shape else _NO_DATA) if is_described else _BOUND
    if parse is not None:
        state.statements[""], head = (
            prepared,
            _PARSED + head,
        )  # If the plan declines, the Parse is handled again.
    return CachedSeries(state, portals, handle, head, prepared, values, bind.result_formats, shape)


def _bound_statement(state: ClientState, parse: messages.Parse | None, name: str) -> Prepared | None:
    """Return the statement that a Bind of this name refers to, or None if it would have to be prepared first."""
    known: Prepared | None = (
        state.statements.get(name) if parse is None else state.unnamed.get((parse.sql, parse.types))
    )
    return known if parse is None or (known is not None and not name and known.is_reusable(state)) else None


def messages_of(data: bytes) -> Sequence[messages.Message]:
    """Decode bytes that matched a cached plan into their messages: one Query, or all through Sync."""
    parse, rest = split_unnamed_parse(data)
    if (series := match_single_execution(rest)) is None:
        return [messages.Query(_QUERIES[data])]
    bind, is_described = series
    described = [messages.Describe("P", "")] * is_described
    return [*filter(None, [parse]), bind, *described, messages.Execute("", 0), messages.Sync()]


def _ends_cheaply(state: ClientState, portals: dict[str, Portal]) -> bool:
    """Return whether the end of a transaction would neither close a result nor restore a setting."""
    return (
        state.cursors.is_empty
        and state.settings.is_unchanged_in_transaction
        and not any(portal.result for portal in portals.values())
    )
