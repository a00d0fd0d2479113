"""These tests cover the slow-query log's contents, format and settings, and disk failures."""

from __future__ import annotations

import errno
import json
import logging
import threading
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.database import Database
from duckraft.engine.disk.json_lines import JsonLines
from duckraft.engine.errors import Error, ProgrammingError
from duckraft.engine.monitoring import slow_queries
from duckraft.engine.monitoring.execution import Execution
from duckraft.engine.monitoring.slow_queries import FILE, SlowQueries
from duckraft.engine.session import Session


@pytest.fixture
def logging_all(session: Session) -> Session:
    """Provide a session on a database with one table, where every later statement counts as slow."""
    session.execute("CREATE TABLE t (a INTEGER, b INTEGER) SHARD BY HASH (a)")
    session.execute("INSERT INTO t SELECT range, range % 3 FROM range(300)")
    session.execute("SET slow_query_threshold = 0")
    return session


def last(session: Session, columns: str) -> tuple[Any, ...]:
    """Return these columns of the most recent slow query."""
    asked = f"SELECT {columns} FROM duckraft.slow_queries ORDER BY finished_at DESC LIMIT 1"
    return session.execute(asked).fetchall()[0]


@pytest.mark.slow
def test_a_slow_query_has_its_plan_and_the_next_one_the_work_of_each_shard(logging_all: Session) -> None:
    columns = "statement, rows, plan, [s.shard FOR s IN shards_ms]"
    for number, measured in (1, []), (2, [0, 1, 2]):
        asked = f"SELECT b, count(*) + {number} FROM t GROUP BY b"
        logging_all.execute(asked).fetchall()
        statement, rows, plan, shards = last(logging_all, columns)
        assert (statement, rows, shards) == (asked, 3, measured)
        assert plan.startswith("Split: ")
        assert plan.count("rows scanned") == len(measured)


def test_single_shard_statements_and_writes_report_their_shards(logging_all: Session) -> None:
    for number in range(3):
        logging_all.execute("SELECT b FROM t WHERE a = ?", [number]).fetchall()
    parameters, plan, shards = last(logging_all, "parameters, plan, len(shards_ms)")
    assert (parameters, shards) == ("[2]", 1)
    assert plan.startswith("Route: ")
    logging_all.execute("UPDATE t SET b = 7 WHERE b = 1")
    assert last(logging_all, "rows, plan, len(shards_ms)") == (100, None, 3)


@pytest.mark.slow
def test_an_error_and_a_wait_are_reported(database: Database, logging_all: Session) -> None:
    with pytest.raises(Error):
        logging_all.execute("SELECT nosuch FROM t")
    assert last(logging_all, "error, rows") == ("42703", 0)
    with database.session() as other:
        other.execute("SELECT pg_advisory_lock(7)").fetchall()
        logging_all.execute("SET lock_timeout = '20ms'")
        with pytest.raises(Error):
            logging_all.execute("SELECT pg_advisory_lock(7)").fetchall()
    assert last(logging_all, "error, wait_ms > 0 AND wait_ms <= duration_ms") == ("55P03", True)


@pytest.mark.slow
def test_the_threshold_changes_for_all_sessions_while_they_run(
    database: Database, logging_all: Session
) -> None:
    with database.session() as other:
        other.execute("SELECT 'slow'").fetchall()
        logging_all.execute("SET GLOBAL slow_query_threshold = '1h'")
        other.execute("SELECT 'fast'").fetchall()
        assert other.execute("SHOW slow_query_threshold").fetchall() == [("1h",)]
        found = other.execute("SELECT current_setting('slow_query_threshold')").fetchall()
        assert (
            found
            == other.execute("SELECT value FROM duckraft.settings WHERE name LIKE 'slow%hold'").fetchall()
        )
    told = [one.statement for one in database.gateway.monitor.slow_queries.entries()]
    assert "SELECT 'slow'" in told
    assert "SELECT 'fast'" not in told
    logging_all.execute("SET slow_query_threshold = off")
    assert database.gateway.monitor.slow_queries.threshold_s == float("inf")
    logging_all.execute("RESET slow_query_threshold")
    assert database.gateway.monitor.slow_queries.threshold_s == 1


@pytest.mark.parametrize("setting", ["slow_query_threshold = 'soon'", "slow_query_values = 'some'"])
def test_invalid_setting_values_are_rejected(session: Session, setting: str) -> None:
    with pytest.raises(ProgrammingError) as caught:
        session.execute(f"SET {setting}")
    assert caught.value.sqlstate == "22023"


@pytest.mark.slow
def test_masked_values_never_appear(database: Database, logging_all: Session) -> None:
    # Values so long that no time or count has the same digits.
    logging_all.execute("SET slow_query_values = masked")
    for _ in range(2):
        logging_all.execute(
            "SELECT b + 471147114 FROM t WHERE a = $1 AND b <> 815815815", [471147114]
        ).fetchall()
        logging_all.execute("SELECT a, 471147114 AS n FROM t WHERE b = 815815815 OR b < 471147114").fetchall()
    told = database.gateway.monitor.slow_queries.entries()[-4:]
    assert not any(value in str(one) for one in told for value in ("471147114", "815815815"))
    assert told[-1].statement == "SELECT a, ? AS n FROM t WHERE b = ? OR b < ?"


def test_slow_queries_go_to_a_file_and_to_the_log(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.INFO, "duckraft.slow_queries"), Database.open(tmp_path / "db") as database:
        session = database.session()
        session.execute("SET slow_query_threshold = 0")
        session.execute("SELECT 'it is slow'").fetchall()
    lines = [json.loads(line) for line in (tmp_path / "db" / FILE).read_text().splitlines()]
    assert lines[-1]["statement"] == "SELECT 'it is slow'"
    assert lines[-1]["rows"] == 1
    assert any("SELECT 'it is slow'" in message for message in caplog.messages)


def test_a_full_disk_loses_lines_and_says_so_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(JsonLines, "append", fail)
    log = SlowQueries(tmp_path, str)
    for _ in range(3):
        log.add(Execution("SELECT 1", "s1", 0.0))
    log.close()
    assert (log.count, log.lost, len(log.entries())) == (3, 3, 3)
    assert [one for one in caplog.messages if "could not write" in one] == [
        f"could not write {FILE}: No space left on device"
    ]


def test_a_stalled_disk_blocks_no_statement(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    answers = threading.Event()
    monkeypatch.setattr(JsonLines, "append", lambda *_, **__: answers.wait())
    monkeypatch.setattr(slow_queries, "_MAX_QUEUED", 10)
    log = SlowQueries(tmp_path, str)
    for _ in range(100):
        log.add(Execution("SELECT 1", "s1", 0.0))
    assert log.count == 100
    assert log.lost >= 89
    answers.set()
    log.close()


def test_large_parameters_and_texts_are_shortened() -> None:
    log = SlowQueries(None, str)
    log.add(Execution("SELECT " + "1 + " * 100_000, "s1", 0.0, parameters=["x" * 10**6, list(range(10**5))]))
    log.close()
    (entry,) = log.entries()
    assert len(entry.statement) == 10_000
    assert len(str(entry.parameters)) < 1000
