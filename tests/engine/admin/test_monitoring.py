"""`db.monitoring` reports statistics, and admin commands are passed on to the server."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.services.server import Listener, Pool
from duckraft.engine.session import Session


class StandInServer:
    """This fake server records the calls that it receives."""

    def __init__(self) -> None:
        self.told: list[str] = []
        self.state = "running"
        self.started_at = 1_700_000_000.0

    def listeners(self) -> list[Listener]:
        return [Listener("postgres", "127.0.0.1:5432", connections=2, accepted=7)]

    def pools(self) -> list[Pool]:
        return [Pool("statements", 4, 1, 0)]

    def pause(self) -> None:
        self.told.append("pause")

    def resume(self) -> None:
        self.told.append("resume")

    def reload(self) -> None:
        self.told.append("reload")

    def shutdown(self, *, wait_for_clients: bool) -> None:
        self.told.append(f"shutdown {wait_for_clients}")

    def disconnect(self, session: str) -> bool:
        self.told.append(f"disconnect {session}")
        return True


def test_commands_are_passed_to_the_server(database: Database, session: Session) -> None:
    server = StandInServer()
    database.gateway.server = server
    with database.session() as other:
        for statement in ("PAUSE", "RESUME", "RELOAD", "SHUTDOWN", "SHUTDOWN WAIT_FOR_CLIENTS"):
            assert session.execute(statement).tag == statement.split()[0]
        session.execute(f"KILL SESSION '{other.name}'")
        assert not other.closed
    assert server.told == [
        *("pause", "resume", "reload", "shutdown False", "shutdown True"),
        f"disconnect {other.name}",
    ]


def test_a_server_reports_its_status(database: Database, session: Session) -> None:
    assert session.execute("SHOW STATS").fetchall() == session.execute("SHOW POOLS").fetchall() == []
    assert database.monitoring.state().mode == "embedded"
    database.gateway.server = StandInServer()
    assert session.execute("SELECT address, connections, accepted FROM duckraft.stats").fetchall() == [
        ("127.0.0.1:5432", 2, 7)
    ]
    assert session.execute("SHOW WORKERS WHERE busy > 0").fetchall() == [("statements", 4, 1, 0, None)]
    (state,) = session.execute("SHOW STATE").fetchall()
    assert state[:2] == ("running", "served")
    assert database.monitoring.state().started_at == state[2]
    assert [one.protocol for one in database.monitoring.listeners()] == ["postgres"]
    assert [one.name for one in database.monitoring.pools()] == ["statements"]


@pytest.mark.slow
def test_statements_are_listed_by_cost(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE t (a INTEGER, b INTEGER) SHARD BY HASH (a)")
    for number in range(8):
        session.execute(f"INSERT INTO t VALUES ({number}, 1)")
        assert session.execute(f"SELECT b FROM t WHERE a = {number}").fetchall() == [(1,)]
    assert session.execute("SELECT sum(b) FROM t").fetchall() == [(8,)]
    shown = session.execute(
        "SELECT kind, calls, rows, shards, tier, cache_hit_ratio > 0.5, p50_ms <= p99_ms AND p99_ms <= max_ms"
        " FROM duckraft.statements WHERE statement LIKE '% t%' AND kind <> 'create table' ORDER BY ALL"
    )
    assert shown.fetchall() == [
        ("insert", 8, 8, 1.0, None, True, True),
        ("query", 1, 1, 3.0, "split", False, True),
        ("query", 8, 8, 1.0, "route", True, True),
    ]
    told = database.monitoring.statements("minute")
    assert [one.calls for one in told if one.kind == "insert"] == [8]
    assert told == sorted(told, key=lambda one: one.total_ms, reverse=True)
    session.execute("RESET STATEMENTS")
    assert [one.statement for one in database.monitoring.statements()] == ["RESET STATEMENTS"]


def test_slow_queries_and_metrics_are_reported(database: Database, session: Session) -> None:
    session.execute("SET slow_query_threshold = 0")
    session.execute("SELECT 42").fetchall()
    assert database.monitoring.slow_queries()[-1].statement == "SELECT 42"
    assert "\nduckraft_slow_queries_total 2.0\n" in database.monitoring.metrics()


def test_data_sent_by_shards_is_counted(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE t (a INTEGER) SHARD BY HASH (a)")
    session.execute("INSERT INTO t SELECT * FROM range(1000)")
    session.execute("SET duckraft_binding = 'streamed'")
    session.execute("SELECT a FROM t").fetchall()
    (told,) = [one for one in database.monitoring.statements() if one.statement == "SELECT a FROM t"]
    assert (told.rows, told.tier) == (1000, "gather")
    assert told.bytes >= 4000
