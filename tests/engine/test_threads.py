"""A thread that fails to start leaves nothing for shutdown to wait for."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.interruption import Running, watchdog
from duckraft.engine.threads import run_in_background, start_thread


def refuse_thread(_: threading.Thread) -> None:
    """Replace `Thread.start`, and fail as if the thread limit were reached."""
    raise RuntimeError("can't start new thread")


@pytest.fixture
def _no_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(threading.Thread, "start", refuse_thread)


@pytest.mark.usefixtures("_no_threads")
def test_a_failure_to_start_a_thread_is_an_error() -> None:
    with pytest.raises(OperationalError) as caught:
        start_thread(print, name="none")
    assert (caught.value.sqlstate, caught.value.retryable) == ("53000", True)


def test_background_work_returns_its_value_or_raises_its_error() -> None:
    assert run_in_background(lambda: threading.current_thread().name, "other")() == "other"
    failing = run_in_background(lambda: 1 / 0, "other")
    with pytest.raises(ZeroDivisionError):
        failing()


@pytest.mark.usefixtures("_no_threads")
def test_background_work_runs_on_demand_without_a_thread() -> None:
    assert run_in_background(threading.current_thread, "other")() is threading.current_thread()


def test_timeouts_work_again_once_threads_are_available(monkeypatch: pytest.MonkeyPatch) -> None:
    watchdog.reset()
    with monkeypatch.context() as patched:
        patched.setattr(threading.Thread, "start", refuse_thread)
        with pytest.raises(OperationalError):
            Running(lambda: None, 0.01)
        without_limit = Running(lambda: None)
        without_limit.enter()
        without_limit.cancel()  # It has no thread to repeat it, and is asked all the same.
        assert without_limit.error is not None
        without_limit.leave()
    interrupted = threading.Event()
    running = Running(interrupted.set, 0.01)
    running.enter()
    assert interrupted.wait(60)
    running.leave()
    running.end()


def test_a_database_keeps_serving_and_closes_after_thread_exhaustion(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Database.open(tmp_path / "db") as database, database.session() as session:
        session.execute("CREATE TABLE t (a BIGINT) SHARD BY HASH (a) SHARDS 2")
        session.execute("SET duckraft_binding = 'streamed'")
        with monkeypatch.context() as patched:
            patched.setattr(threading.Thread, "start", refuse_thread)
            for sql in ("INSERT INTO t SELECT i FROM range(50000) r(i)", "SELECT a FROM t ORDER BY a"):
                with pytest.raises(OperationalError):
                    session.execute(sql).fetchall()
        session.execute("INSERT INTO t SELECT i FROM range(1000) r(i)")
        assert session.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
