"""Rows that wait at a server until their client wants them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import QueryCanceledError
from duckraft.engine.results.opening import always
from duckraft.proxy.client import RemoteSession, connect_remote
from duckraft.proxy.lines import holding
from duckraft.proxy.lines.connection import LinesConnection
from tests.engine.running.support import until
from tests.proxy.serving import serving

ENDLESS = "FROM range(1e12::BIGINT)"
OF_ONE_KEY = "SELECT n FROM t WHERE k = ? ORDER BY n"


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


def test_a_quick_query_sends_its_first_rows_and_holds_the_rest(
    remote: RemoteSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(holding, "_QUICK_S", 60)
    for _ in range(2):  # Its shape gets known.
        remote.execute(OF_ONE_KEY, [1]).fetchall()
    result = remote.execute(OF_ONE_KEY, [1])
    assert result.again is not None
    assert result.fetchall() == [(n,) for n in range(5000)]
    assert remote.execute(OF_ONE_KEY, [1]).fetch_arrow_table()["n"].to_pylist() == list(range(5000))


def test_rows_that_are_given_up_leave_the_transaction_as_it_is(remote: RemoteSession) -> None:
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
    def is_running() -> bool:
        return any(one.is_running for one in database.gateway.sessions.members())

    result = remote.execute(ENDLESS)
    assert is_running()
    remote.cancel()
    until(lambda: not is_running())
    with pytest.raises(QueryCanceledError):
        getattr(result, way)()
    assert remote.execute("SELECT 1").fetchall() == [(1,)]
