"""Traces for OpenTelemetry: a span for each statement, and below it one for each part of it that was timed apart: the
fragments and changes on each shard, the phases of its commit.

Promises: no statement waits for a span: a thread makes them, and what it cannot keep up with is counted as lost. Spans
have no values of statements, and are bounded. A statement belongs to the trace that a comment in it names, as programs
write it that use sqlcommenter: `/*traceparent='00-…-…-01'*/`.
Leaves to others: where spans go, and which of them (`duckraft.proxy.tracing`).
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
"""So many parts of a statement have spans: the first ones."""
_MOST_WAITING = 10_000
_TOGETHER_S = 0.25
"""Spans are made this often: to wake the thread for each would cost its statement several times as much."""
_CLOSE_S = 5.0
_TAIL = 500
"""Characters at the end of a statement, where its trace is named."""
_PARENT = re.compile(r"\btraceparent='([0-9a-f-]{55})'")
_OPERATION = re.compile(r"\w{1,20}")


class Traces:
    """Safe for threads. lost: how many statements have no span since there were too many."""

    def __init__(self, tracer: Tracer) -> None:
        self.lost = 0
        self._tracer = tracer
        self._shapes = Shapes()
        self._waiting: deque[tuple[Execution, str, Costs | None]] = deque()
        self._closing = threading.Event()
        self._maker = start_thread(self._make, name="duckraft-traces", daemon=True)

    def add(self, one: Execution) -> None:
        """A statement has come to its end."""
        if len(self._waiting) >= _MOST_WAITING:
            self.lost += 1
            return
        costs = None if one.measure is None or one.error else one.measure()
        self._waiting.append((one, one.statement[-_TAIL:], costs))

    def close(self) -> None:
        """Make the spans of what was added before."""
        self._closing.set()
        self._maker.join(_CLOSE_S)

    def _make(self) -> None:
        is_closing = False
        while not is_closing:
            is_closing = self._closing.wait(_TOGETHER_S)
            while self._waiting:
                self._trace(*self._waiting.popleft())

    def _trace(self, one: Execution, tail: str, costs: Costs | None) -> None:
        shape = self._shapes.of(one.statement)
        operation = _OPERATION.search(shape.statement)
        # What is no SQL may begin with anything; names of spans are to be few.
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
    """Parts of a statement, its commit first: name, shard, when they were worked on, what they have cost.

    costs: of those that DuckDB has done together, each a little at a time: while the statement ran.
    """
    for (name, shard), period in sorted(one.periods.items(), key=lambda part: part[0][1] is not None):
        yield name, shard, period, None if shard is None else one.costs.get(name, {}).get(shard)
    together = one.started_at + one.planning_s, one.finished_at
    for name, shards in {} if costs is None else costs.fragments.items():
        for shard, cost in shards.items():
            yield name, shard, together, cost


def _attributes(one: Execution) -> dict[str, AttributeValue]:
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
    """The trace to which a statement belongs that ends so; an empty context begins one."""
    found = _PARENT.search(tail)
    carrier = {} if found is None else {"traceparent": found[1]}
    return TraceContextTextMapPropagator().extract(carrier, Context())


def _ns(at: float) -> int:
    return int(at * 1e9)
