"""Statement spans are checked with the SDK's in-memory exporter."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import StatusCode

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.monitoring import traces
from duckraft.engine.monitoring.execution import Execution
from duckraft.engine.monitoring.traces import Traces
from duckraft.engine.session import Session

Trace = tuple[ReadableSpan, list[ReadableSpan]]
"""The span of a statement, and those of its parts."""


@pytest.fixture
def spans() -> InMemorySpanExporter:
    return InMemorySpanExporter()


@pytest.fixture
def tracing(spans: InMemorySpanExporter) -> Traces:
    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(spans))
    return Traces(provider.get_tracer("test"))


@pytest.fixture
def traced(
    database: Database, session: Session, tracing: Traces, spans: InMemorySpanExporter
) -> Iterator[Callable[..., Trace]]:
    """Run statements, and keep only the trace of the last one."""
    session.execute("CREATE TABLE t (a INTEGER, b INTEGER) SHARD BY HASH (a)")
    session.execute("INSERT INTO t SELECT range, range % 3 FROM range(300)")

    def run(*statements: str) -> Trace:
        for statement in statements[:-1]:
            session.execute(statement).close()
        database.gateway.monitor.traces = tracing
        with suppress(Error):
            session.execute(statements[-1]).fetchall()
        tracing.close()
        *parts, statement_span = spans.get_finished_spans()
        assert all(part.parent == statement_span.get_span_context() for part in parts)
        return statement_span, parts

    yield run
    database.gateway.monitor.traces = None


def _shards(parts: list[ReadableSpan]) -> set[str]:
    return {str((part.attributes or {})["duckraft.shard"]) for part in parts}


@pytest.mark.slow
def test_a_span_describes_a_statement_without_its_values(traced: Callable[..., Trace]) -> None:
    span, parts = traced("SELECT b FROM t WHERE a = 7 -- lucky")
    attributes = dict(span.attributes or {})
    assert (span.name, span.status.status_code, span.parent, parts) == ("SELECT", StatusCode.UNSET, None, [])
    assert attributes["db.query.text"] == "SELECT b FROM t WHERE a = ?"
    assert (attributes["db.system.name"], attributes["db.operation.name"]) == ("duckraft", "SELECT")
    assert (attributes["db.response.returned_rows"], attributes["duckraft.tier"]) == (1, "route")
    assert span.start_time is not None
    assert span.end_time is not None
    assert 0 < span.end_time - span.start_time < 60e9


def test_a_write_has_a_span_for_each_shard_and_each_phase_of_its_commit(
    traced: Callable[..., Trace],
) -> None:
    span, parts = traced("UPDATE t SET b = 4")
    assert (span.attributes or {})["duckraft.rows"] == 300
    assert [part.name for part in parts] == ["decide", "apply"] + ["change"] * 3
    assert _shards(parts[2:]) == {"0", "1", "2"}
    times = [time for part in parts[:2] for time in (part.start_time, part.end_time)]
    assert times == sorted(times, key=lambda time: time or 0)
    assert times[-1] is not None
    assert span.end_time is not None
    assert times[-1] <= span.end_time


@pytest.mark.slow
def test_a_list_of_rows_has_spans_for_the_phases_of_its_commit(traced: Callable[..., Trace]) -> None:
    _, parts = traced(f"INSERT INTO t VALUES {', '.join(f'({number}, 1)' for number in range(9))}")
    assert [part.name for part in parts if part.name != "change"] == ["decide", "apply"]


@pytest.mark.slow
def test_a_commit_has_its_phases(traced: Callable[..., Trace]) -> None:
    span, parts = traced("BEGIN", "UPDATE t SET b = 4 WHERE a = 1", "COMMIT")
    assert (span.name, [part.name for part in parts]) == ("COMMIT", ["commit"])


@pytest.mark.slow
@pytest.mark.parametrize(
    "before",
    [
        ["SET duckraft_binding = 'streamed'"],
        ["SET slow_query_threshold = 0", "SELECT b, count(*) FROM t GROUP BY b"],
    ],
    ids=["streamed", "once slow"],
)
def test_a_query_that_is_measured_has_a_span_for_each_fragment_and_shard(
    traced: Callable[..., Trace], before: list[str]
) -> None:
    _, parts = traced(*before, "SELECT b, count(*) FROM t GROUP BY b")
    assert (len(parts), _shards(parts)) == (3, {"0", "1", "2"})
    assert all("duckraft.work_ms" in (part.attributes or {}) for part in parts)


def test_a_statement_that_fails_reports_its_sqlstate(traced: Callable[..., Trace]) -> None:
    span, _ = traced("SELECT * FROM nowhere")
    assert (span.status.status_code, (span.attributes or {})["error.type"]) == (StatusCode.ERROR, "42P01")


@pytest.mark.slow
def test_invalid_sql_is_not_used_as_a_span_name(traced: Callable[..., Trace]) -> None:
    assert traced("SELEKT 1")[0].name == "statement"


def test_a_statement_belongs_to_the_trace_that_its_comment_names(traced: Callable[..., Trace]) -> None:
    trace, parent = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
    span, _ = traced(f"SELECT 1 /*db_driver='x',traceparent='00-{trace}-{parent}-01'*/")
    assert span.parent is not None
    assert (span.parent.trace_id, span.parent.span_id) == (int(trace, 16), int(parent, 16))


def test_spans_are_bounded(
    tracing: Traces, spans: InMemorySpanExporter, monkeypatch: pytest.MonkeyPatch
) -> None:
    one = Execution("SELECT 1" + " + 1" * 100_000, "s1", 0.0, shards=range(5000))
    one.periods = {("change", shard): (0.0, 1.0) for shard in range(5000)}
    tracing.add(one)
    monkeypatch.setattr(traces, "_MAX_QUEUED", 0)
    tracing.add(one)
    tracing.close()
    *parts, span = spans.get_finished_spans()
    assert (len(parts), tracing.lost) == (traces.MAX_CHILD_SPANS, 1)
    attributes = span.attributes or {}
    assert len(str(attributes["db.query.text"])) <= 2048
    assert len(tuple(attributes["duckraft.shards"])) == traces.MAX_CHILD_SPANS  # type: ignore[arg-type]
