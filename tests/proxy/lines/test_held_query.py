"""A client can choose between Python values and Arrow after it has sent a query."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dispatch.lifecycle import Lifecycle
from duckraft.engine.errors import QueryCanceledError
from duckraft.engine.gateway.results.query_start import always
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.session import Session
from duckraft.proxy.client import RemoteSession, connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving
from tests.support.waiting import until

ENDLESS = "FROM range(1e12::BIGINT)"
MONTH = "INTERVAL 1 MONTH AS i"
"""It has 30 days as a value."""
SIZES = [1, 5000, 40_000]


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    with Database.open(shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT 1 AS k, range AS n FROM range(5000)")
        yield database


@pytest.fixture
def remote(database: Database) -> Iterator[RemoteSession]:
    with (
        serving(database, LinesConnection) as running,
        connect_remote(f"duckraft://127.0.0.1:{running.port}") as connected,
        connected.session() as session,
    ):
        yield session


@pytest.fixture
def other(database: Database) -> Iterator[Session]:
    with database.session() as session:
        yield session


def is_running(database: Database) -> bool:
    return any(one.is_running for one in database.gateway.sessions.members())


def make_w(session: Session, count: int) -> None:
    session.execute(f"CREATE OR REPLACE TABLE w SHARD BY HASH (n) AS SELECT range AS n FROM range({count})")


@pytest.mark.parametrize("count", [1, 5000])
def test_a_short_query_finishes_before_the_fetch_and_still_gives_exact_arrow(
    database: Database, remote: RemoteSession, count: int
) -> None:
    result = remote.execute(f"SELECT {MONTH} FROM range({count})")
    until(lambda: not is_running(database))
    assert [one.months for one in result.fetch_arrow_table()["i"].to_pylist()] == [1] * count


def test_an_idle_cancel_leaves_the_rows_of_a_short_query(remote: RemoteSession) -> None:
    result = remote.execute("SELECT [1] AS l")
    remote.cancel()
    assert result.fetch_arrow_table()["l"].to_pylist() == [[1]]
    result = remote.execute("SELECT count(*) FROM t")
    remote.cancel()
    assert result.fetchall() == [(5000,)]


@pytest.mark.parametrize("count", SIZES)
def test_an_unfetched_result_does_not_time_out(database: Database, remote: RemoteSession, count: int) -> None:
    remote.execute("SET statement_timeout = '1h'")
    result = remote.execute(f"FROM range({count})")
    until(lambda: not is_running(database))
    assert result.fetch_arrow_table().num_rows == count


@pytest.mark.slow
def test_a_long_query_has_its_side_effects_without_a_fetch(
    database: Database, remote: RemoteSession, other: Session
) -> None:
    other.execute("CREATE OR REPLACE SEQUENCE s")
    result = remote.execute("SELECT nextval('s') AS n FROM range(40000)")
    until(lambda: not is_running(database))
    assert other.execute("SELECT nextval('s')").fetchall() == [(40_001,)]
    assert result.fetch_arrow_table()["n"].to_pylist() == list(range(1, 40_001))


@pytest.mark.slow
@pytest.mark.parametrize("count", SIZES)
def test_unchanged_rows_are_sent_as_arrow(remote: RemoteSession, other: Session, count: int) -> None:
    make_w(other, count - 1)
    other.execute("CREATE OR REPLACE VIEW of_w (m) AS FROM w")
    other.execute("INSERT INTO w VALUES (?)", [count - 1])
    query = f"SELECT m, {MONTH} FROM of_w ORDER BY m"
    table = remote.execute(query).fetch_arrow_table()
    assert (table["m"].to_pylist(), table["i"][0].as_py().months) == (list(range(count)), 1)
    assert [row[0] for row in remote.execute(query).fetchall()] == list(range(count))


@pytest.mark.slow
@pytest.mark.parametrize("count", SIZES)
@pytest.mark.parametrize("change", ["DROP TABLE w", "INSERT INTO w VALUES (-1)"])
@pytest.mark.parametrize("is_late", [False, True], ids=["before the fetch", "during it"])
def test_arrow_has_the_rows_of_the_first_run(
    remote: RemoteSession,
    other: Session,
    monkeypatch: pytest.MonkeyPatch,
    count: int,
    change: str,
    is_late: bool,
) -> None:
    run_again, changes = Lifecycle._run_for_arrow, [change]

    def overtaken(*arguments: Any) -> Result:
        other.execute(changes.pop())
        return run_again(*arguments)

    make_w(other, count)
    monkeypatch.setattr(Lifecycle, "_run_for_arrow", overtaken)
    result = remote.execute("SELECT n, [n] FROM w")
    if not is_late:
        other.execute(changes.pop())
    assert sorted(result.fetch_arrow_table()["n"].to_pylist()) == list(range(count))
    assert not changes


@pytest.mark.parametrize("count", [1, 5000])
def test_arrow_of_values_has_the_time_zone_of_the_session(remote: RemoteSession, count: int) -> None:
    remote.execute("SET TimeZone = 'Asia/Kolkata'")
    table = remote.execute(f"SELECT now() AS t FROM range({count})").fetch_arrow_table()
    assert (table["t"].type.tz, table.num_rows) == ("Asia/Kolkata", count)


def test_a_macro_advances_its_sequence_once(remote: RemoteSession, other: Session) -> None:
    other.execute("CREATE SEQUENCE drawn")
    other.execute("CREATE MACRO draw() AS [nextval('drawn')]")
    assert remote.execute("SELECT draw() AS l").fetch_arrow_table()["l"].to_pylist() == [[1]]


def test_parameters_are_those_of_the_statement(remote: RemoteSession) -> None:
    for _ in range(4):  # Its shape gets known.
        items = [1]
        result = remote.execute("SELECT ? AS l FROM t WHERE k = ? AND n = 0", [items, 1])
        items.append(2)
        assert result.fetch_arrow_table()["l"].to_pylist() == [[1]]


@pytest.mark.slow
def test_fetched_rows_are_not_returned_again(remote: RemoteSession) -> None:
    result = remote.execute("FROM range(40000)")
    result.fetchmany(2048)
    assert result.fetch_arrow_table()["range"].to_pylist() == list(range(2048, 40_000))


def test_received_rows_stay_readable_after_the_server_stops(database: Database) -> None:
    with ExitStack() as stack:
        with serving(database, LinesConnection) as running:
            connected = stack.enter_context(connect_remote(f"duckraft://127.0.0.1:{running.port}"))
            result = stack.enter_context(connected.session()).execute("SELECT [1] AS l")
        assert result.fetch_arrow_table()["l"].to_pylist() == [[1]]


@pytest.mark.slow
def test_abandoning_a_result_preserves_the_transaction(remote: RemoteSession) -> None:
    remote.execute("BEGIN")
    for _ in range(5):
        remote.execute(ENDLESS).close()
        # The server is busy with the next rows when it hears that nobody wants them.
        batches = remote.execute(f"{ENDLESS} WHERE hash(range) % 64 = 0", arrow=always).batches()
        next(batches)
        del batches
    assert remote.execute("SELECT count(*) FROM t").fetchall() == [(5000,)]
    assert remote.execute("COMMIT").tag == "COMMIT"


@pytest.mark.parametrize("way", ["fetchall", "fetch_arrow_table"])
def test_a_cancel_ends_the_query_at_the_server(database: Database, remote: RemoteSession, way: str) -> None:
    result = remote.execute(ENDLESS)
    assert is_running(database)
    remote.cancel()
    until(lambda: not is_running(database))
    with pytest.raises(QueryCanceledError):
        getattr(result, way)()
    assert remote.execute("SELECT 1").fetchall() == [(1,)]
