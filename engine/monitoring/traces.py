"""This module creates an OpenTelemetry span for each statement.

Child spans cover its separately timed parts: fragments and writes per shard, and commit phases. A background thread
creates the spans, so statements never wait; overflow counts as lost. Spans are bounded in size and contain no values. A
statement joins the trace named in a sqlcommenter comment: `/*traceparent='00-…-…-01'*/`.

`duckraft.proxy.tracing` configures sampling and export.
"""

from __future__ import annotations

import re
import threading
from collections import deque
from collections.abc import Iterator
from itertools import islice
from typing import TYPE_CHECKING

from opentelemetry.context import Context
from opentelemetry.trace import SpanKind, Status, StatusCode, set_span_in_context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from ..parser.classify import StatementKind
from ..planner.costs import Cost, Costs
from ..threads import start_thread
from .shapes import Shapes

if TYPE_CHECKING:
    from opentelemetry.trace import Span, Tracer
    from opentelemetry.util.types import AttributeValue

    from .execution import Execution

MOST_PARTS = 100
"""A statement gets at most this many child spans."""
_MOST_WAITING = 10_000
_BATCH_INTERVAL_S = 0.25
"""Spans are created in batches at this interval. Waking the thread per statement would cost several times more."""
_CLOSE_S = 5.0
_TAIL = 500
"""This many trailing characters of a statement are searched for `traceparent`."""
_PARENT = re.compile(r"\btraceparent='([0-9a-f-]{55})'")
_OPERATION = re.compile(r"\w{1,20}")


class Traces:
    """`Traces` turns executions into spans and is thread-safe. `lost` counts those dropped by overload."""

    def __init__(self, tracer: Tracer) -> None:
        self.lost = 0
        self._tracer = tracer
        self._shapes = Shapes()
        self._waiting: deque[tuple[Execution, str, Costs | None]] = deque()
        self._closing = threading.Event()
        self._maker = start_thread(self._make, name="duckraft-traces", daemon=True)

    def add(self, one: Execution) -> None:
        """Queue a finished statement for tracing."""
        if len(self._waiting) >= _MOST_WAITING:
            self.lost += 1
            return
        costs = None if one.measure is None or one.error else one.measure()
        self._waiting.append((one, one.statement[-_TAIL:], costs))

    def close(self) -> None:
        """Create the spans of all queued statements, and stop the thread."""
        self._closing.set()
        self._maker.join(_CLOSE_S)

    def _make(self) -> None:
        """Create the spans of queued statements periodically until `close`. This is the background thread's loop."""
        is_closing = False
        while not is_closing:
            is_closing = self._closing.wait(_BATCH_INTERVAL_S)
            while self._waiting:
                self._trace(*self._waiting.popleft())

    def _trace(self, one: Execution, tail: str, costs: Costs | None) -> None:
        """Emit the OpenTelemetry span of one finished statement, with its child spans and error status."""
        shape = self._shapes.of(one.statement)
        operation = _OPERATION.search(shape.statement)
        # Invalid SQL may start with any word, and span names must have low cardinality.
        name = "statement" if operation is None or one.error == "42601" else operation[0].upper()
        rows = "db.response.returned_rows" if shape.kind == StatementKind.QUERY else "duckraft.rows"
        span = self._tracer.start_span(
            name,
            _parent(tail),
            SpanKind.SERVER,
            {"db.operation.name": name, "db.query.text": shape.statement, rows: one.rows, **_attributes(one)},
            start_time=_ns(one.started_at),
        )
        if span.is_recording():
            self._trace_parts(one, span, costs)
        if one.error:
            span.set_status(Status(StatusCode.ERROR))
        span.end(_ns(one.finished_at))

    def _trace_parts(self, one: Execution, statement: Span, costs: Costs | None) -> None:
        """Emit a child span for each commit phase and each piece of per-shard work, up to `MOST_PARTS`."""
        context = set_span_in_context(statement, Context())
        for name, shard, (began, ended), cost in islice(_parts(one, costs), MOST_PARTS):
            attributes: dict[str, AttributeValue] = {}
            if shard is not None:
                attributes["duckraft.shard"] = one.place(name, shard)
            if cost is not None:
                attributes |= {"duckraft.rows": cost.rows, "duckraft.work_ms": round(cost.work_ms, 3)}
            span = self._tracer.start_span(name, context, attributes=attributes, start_time=_ns(began))
            span.end(_ns(ended))


def _parts(
    one: Execution, costs: Costs | None
) -> Iterator[tuple[str, int | None, tuple[float, float], Cost | None]]:
    """Yield (name, shard, period, cost) for each part of a statement, commit phases first.

    `costs` covers the fragments that DuckDB interleaved in one query, whose period is the whole execution.
    """
    for (name, shard), period in sorted(one.periods.items(), key=lambda part: part[0][1] is not None):
        yield name, shard, period, None if shard is None else one.costs.get(name, {}).get(shard)
    together = one.started_at + one.planning_s, one.finished_at
    for name, shards in {} if costs is None else costs.fragments.items():
        for shard, cost in shards.items():
            yield name, shard, together, cost


def _attributes(one: Execution) -> dict[str, AttributeValue]:
    """Return a statement's span attributes: session, user, durations, planner tier, shards and SQLSTATE."""
    found: dict[str, AttributeValue] = {
        "db.system.name": "duckraft",
        "duckraft.session": one.session,
        "duckraft.duration_ms": round(one.duration_s * 1000, 3),
        "duckraft.wait_ms": round(one.waited_s * 1000, 3),
    }
    if one.user:
        found["user.name"] = one.user
    if one.tier is not None:
        found["duckraft.tier"] = str(one.tier)
    if one.shards:
        found["duckraft.shards"] = sorted(one.shards)[:MOST_PARTS]
    if one.error:
        found |= {"error.type": one.error, "db.response.status_code": one.error}
    return found


def _parent(tail: str) -> Context:
    """Return the trace context of a `traceparent` comment at a statement's end, or an empty one for a new trace."""
    found = _PARENT.search(tail)
    carrier = {} if found is None else {"traceparent": found[1]}
    return TraceContextTextMapPropagator().extract(carrier, Context())


def _ns(at: float) -> int:
    """Convert Unix seconds to integer nanoseconds."""
    return int(at * 1e9)
