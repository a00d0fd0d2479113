"""Tracing creates an OpenTelemetry span for each statement.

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

MAX_CHILD_SPANS = 100
"""A statement gets at most this many child spans."""
_MAX_QUEUED = 10_000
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
        self._thread = start_thread(self._run, name="duckraft-traces", daemon=True)

    def add(self, execution: Execution) -> None:
        """Queue a finished statement for tracing."""
        if len(self._waiting) >= _MAX_QUEUED:
            self.lost += 1
            return
        costs = None if execution.measure is None or execution.error else execution.measure()
        self._waiting.append((execution, execution.statement[-_TAIL:], costs))

    def close(self) -> None:
        """Create the spans of all queued statements, and stop the thread."""
        self._closing.set()
        self._thread.join(_CLOSE_S)

    def _run(self) -> None:
        """Create the spans of queued statements periodically until `close`. This is the background thread's loop."""
        is_closing = False
        while not is_closing:
            is_closing = self._closing.wait(_BATCH_INTERVAL_S)
            while self._waiting:
                self._trace(*self._waiting.popleft())

    def _trace(self, execution: Execution, tail: str, costs: Costs | None) -> None:
        """Emit the OpenTelemetry span of one finished statement, with its child spans and error status."""
        shape = self._shapes.of(execution.statement)
        operation = _OPERATION.search(shape.statement)
        # Invalid SQL may start with any word, and span names must have low cardinality.
        name = "statement" if operation is None or execution.error == "42601" else operation[0].upper()
        rows = "db.response.returned_rows" if shape.kind == StatementKind.QUERY else "duckraft.rows"
        span = self._tracer.start_span(
            name,
            _parent(tail),
            SpanKind.SERVER,
            {
                "db.operation.name": name,
                "db.query.text": shape.statement,
                rows: execution.rows,
                **_attributes(execution),
            },
            start_time=_ns(execution.started_at),
        )
        if span.is_recording():
            self._trace_parts(execution, span, costs)
        if execution.error:
            span.set_status(Status(StatusCode.ERROR))
        span.end(_ns(execution.finished_at))

    def _trace_parts(self, execution: Execution, statement: Span, costs: Costs | None) -> None:
        """Emit a child span for each commit phase and each piece of per-shard work, up to `MAX_CHILD_SPANS`."""
        context = set_span_in_context(statement, Context())
        for name, shard, (began, ended), cost in islice(_parts(execution, costs), MAX_CHILD_SPANS):
            attributes: dict[str, AttributeValue] = {}
            if shard is not None:
                attributes["duckraft.shard"] = execution.place(name, shard)
            if cost is not None:
                attributes |= {"duckraft.rows": cost.rows, "duckraft.work_ms": round(cost.work_ms, 3)}
            span = self._tracer.start_span(name, context, attributes=attributes, start_time=_ns(began))
            span.end(_ns(ended))


def _parts(
    execution: Execution, costs: Costs | None
) -> Iterator[tuple[str, int | None, tuple[float, float], Cost | None]]:
    """Yield (name, shard, period, cost) for each part of a statement, commit phases first.

    `costs` covers the fragments that DuckDB interleaved in one query, whose period is the whole execution.
    """
    for (name, shard), period in sorted(execution.periods.items(), key=lambda part: part[0][1] is not None):
        yield name, shard, period, None if shard is None else execution.costs.get(name, {}).get(shard)
    together = execution.started_at + execution.planning_s, execution.finished_at
    for name, shards in {} if costs is None else costs.fragments.items():
        for shard, cost in shards.items():
            yield name, shard, together, cost


def _attributes(execution: Execution) -> dict[str, AttributeValue]:
    """Return a statement's span attributes: session, user, durations, planner tier, shards and SQLSTATE."""
    found: dict[str, AttributeValue] = {
        "db.system.name": "duckraft",
        "duckraft.session": execution.session,
        "duckraft.duration_ms": round(execution.duration_s * 1000, 3),
        "duckraft.wait_ms": round(execution.waited_s * 1000, 3),
    }
    if execution.user:
        found["user.name"] = execution.user
    if execution.tier is not None:
        found["duckraft.tier"] = str(execution.tier)
    if execution.shards:
        found["duckraft.shards"] = sorted(execution.shards)[:MAX_CHILD_SPANS]
    if execution.error:
        found |= {"error.type": execution.error, "db.response.status_code": execution.error}
    return found


def _parent(tail: str) -> Context:
    """Return the trace context of a `traceparent` comment at a statement's end, or an empty one for a new trace."""
    found = _PARENT.search(tail)
    carrier = {} if found is None else {"traceparent": found[1]}
    return TraceContextTextMapPropagator().extract(carrier, Context())


def _ns(at: float) -> int:
    """Convert Unix seconds to integer nanoseconds."""
    return int(at * 1e9)
