"""The monitor counts statements from any thread, and exposes metrics to scrapers."""

from __future__ import annotations

import gc
import threading

import pytest
from prometheus_client.parser import text_string_to_metric_families

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.monitoring import monitor as monitor_module
from duckraft.engine.monitoring.execution import Execution
from duckraft.engine.monitoring.monitor import Monitor
from duckraft.engine.session import Session


def sample(text: bytes, name: str, **labels: str) -> float | None:
    """Return the value of a sample in a metrics exposition."""
    for family in text_string_to_metric_families(text.decode()):
        for found in family.samples:
            if found.name == name and found.labels == labels:
                return found.value
    return None


@pytest.mark.slow
def test_statements_are_counted_by_kind_and_outcome(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE t (a INTEGER) SHARD BY HASH (a)")
    session.execute("INSERT INTO t VALUES (1), (2)")
    with pytest.raises(Error):
        session.execute("SELECT b FROM t")
    text = database.gateway.monitor.exposition()
    assert sample(text, "duckraft_statements_total", kind="insert", outcome="ok") == 1
    assert sample(text, "duckraft_statements_total", kind="query", outcome="error") == 1
    assert sample(text, "duckraft_errors_total", sqlstate="42703") == 1
    assert sample(text, "duckraft_statement_duration_seconds_count", kind="create table") == 1
    assert sample(text, "duckraft_sessions", state="idle") == 1
    assert sample(text, "duckraft_open_transactions") == 0


def test_a_query_counts_once_its_last_row_was_read(database: Database, session: Session) -> None:
    monitor = database.gateway.monitor
    result = session.execute("FROM range(5000)")
    assert monitor.kinds() == {}
    result.fetchall()
    (figures,) = monitor.kinds().values()
    assert (figures.calls, figures.rows) == (1, 5000)


def test_a_query_whose_rows_are_wanted_as_arrow_counts_once(database: Database, session: Session) -> None:
    assert session.execute("FROM range(5000)").fetch_arrow_table().num_rows == 5000
    (figures,) = database.gateway.monitor.kinds().values()
    assert (figures.calls, figures.rows) == (1, 5000)


def test_an_error_between_rows_counts(database: Database, session: Session) -> None:
    result = session.execute(
        "SELECT CASE WHEN i > 100000 THEN error('no') ELSE i END FROM range(200000) r(i)"
    )
    with pytest.raises(Error):
        result.fetchall()
    (figures,) = database.gateway.monitor.kinds().values()
    assert (figures.calls, figures.errors) == (1, 1)


def test_a_statement_may_end_while_its_thread_counts_another() -> None:
    monitor = Monitor()

    class Forgotten:
        """This simulates an unreachable result, which the garbage collector may finalize at any time."""

        def __del__(self) -> None:
            monitor.finish(Execution("SELECT 2", "s1", 0.0), 0.1)

    forgotten = Forgotten()
    forgotten.itself = forgotten  # type: ignore[attr-defined]
    del forgotten
    with monitor._lock:
        gc.collect()
    assert monitor.kinds()["query"].calls == 1


def test_many_threads_are_all_counted() -> None:
    monitor = Monitor()

    def work() -> None:
        for number in range(500):
            monitor.finish(Execution(f"SELECT {number}", "s1", 0.0), 0.001)

    threads = [threading.Thread(target=work) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert monitor.kinds()["query"].calls == 4000


def test_rapid_scrapes_get_the_same_response(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(monitor_module, "_EXPOSITION_TTL_S", 60.0)
    monitor = Monitor()
    text = monitor.exposition()
    monitor.finish(Execution("SELECT 1", "s1", 0.0), 0.1)
    assert monitor.exposition() is text
    monkeypatch.setattr(monitor_module, "_EXPOSITION_TTL_S", 0.0)
    assert sample(monitor.exposition(), "duckraft_statements_total", kind="query", outcome="ok") == 1


def test_long_lists_of_one_statement_have_one_shape(session: Session) -> None:
    session.execute("CREATE TABLE listed (id INT PRIMARY KEY) SHARD BY HASH (id)")
    for count, tail in ((500, ""), (900, " ON CONFLICT DO NOTHING"), (1300, " ON CONFLICT DO NOTHING")):
        session.execute(
            f"INSERT INTO listed VALUES {', '.join(f'({count + one})' for one in range(count))}{tail}"
        )
    found = session.execute(
        "SELECT calls FROM duckraft.statements WHERE statement LIKE 'INSERT INTO listed%' ORDER BY 1"
    )
    assert found.fetchall() == [(1,), (2,)]
