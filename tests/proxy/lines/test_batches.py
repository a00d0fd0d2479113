"""Client and server exchange rows as Arrow in both directions."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pyarrow as pa
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import DataError, NotSupportedError, ProgrammingError, QueryCanceledError
from duckraft.engine.gateway.results.query_start import AlwaysArrow, always, exact_arrow
from duckraft.proxy.client import RemoteSession, connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.lines.framing import MARKER, Frame
from duckraft.proxy.tls import server_context
from tests.proxy.certificates import make_certificate
from tests.proxy.server_thread import serving

INSERT = 'INSERT INTO t FROM "rows handed in"'
TABLE = "CREATE OR REPLACE TABLE t (id BIGINT, name VARCHAR) SHARD BY HASH (id)"


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    with Database.open(shards=2) as database:
        yield database


@pytest.fixture(scope="module")
def url(database: Database) -> Iterator[str]:
    with serving(database, LinesConnection) as running:
        yield f"duckraft://ada@127.0.0.1:{running.port}"


@pytest.fixture(params=["frames", "base64"])
def remote(url: str, request: pytest.FixtureRequest) -> Iterator[RemoteSession]:
    """Provide a current client, and one that behaves as if either side lacked frame support."""
    with connect_remote(url) as database, database.session() as session:
        assert session._wire.supports_frames
        session._wire.supports_frames = request.param == "frames"
        session.execute(TABLE)
        yield session


def rows(count: int, width: int = 1) -> pa.Table:
    return pa.table(
        {"id": pa.array(range(count), pa.int64()), "name": pa.array(["x" * width] * count, pa.string())}
    )


def count(session: RemoteSession) -> int:
    return session.execute("SELECT count(*) FROM t").fetchall()[0][0]


@pytest.mark.parametrize("wish", [always, exact_arrow])
def test_arrow_of_every_type_matches_the_embedded_database(
    database: Database, remote: RemoteSession, wish: AlwaysArrow
) -> None:
    query = "SELECT * EXCLUDE (double_array) FROM test_all_types()"  # NaN is not equal to itself.
    result = remote.execute(query, arrow=wish)
    assert result.comes_as_arrow
    with database.session() as embedded:
        assert result.fetch_arrow_table().equals(embedded.execute(query, arrow=wish).fetch_arrow_table())


@pytest.mark.parametrize("wish", [always, None], ids=["asked", "held"])
def test_current_peers_use_no_base64(
    remote: RemoteSession, monkeypatch: pytest.MonkeyPatch, wish: AlwaysArrow | None
) -> None:
    sent, received = [], []
    send, receive = remote._wire.send, remote._wire.receive
    monkeypatch.setattr(remote._wire, "send", lambda data: sent.append(data) or send(data))
    monkeypatch.setattr(remote._wire, "receive", lambda: received.append(receive()) or received[-1])
    remote.execute(INSERT, None, rows(40_000).to_reader())
    assert remote.execute("FROM t ORDER BY id", arrow=wish).fetch_arrow_table() == rows(40_000)
    frames = remote._wire.supports_frames
    assert sent[0].startswith(MARKER) == frames
    assert {isinstance(one, Frame) for one in received if one[:3] == b'[["' or isinstance(one, Frame)} == {
        frames
    }


@pytest.mark.slow
@pytest.mark.parametrize("sslmode", ["disable", "require"])
def test_frames_of_thousands_of_buffers_arrive_whole(
    database: Database, tmp_path: Path, sslmode: str
) -> None:
    """The frame has more buffers than one vectored write accepts, and more bytes than the socket buffers."""
    table = pa.table({f"c{at}": [None, "", f"value {at}"] * 1000 for at in range(600)})
    with (
        serving(database, LinesConnection, tls=server_context(*make_certificate(tmp_path))) as running,
        connect_remote(f"duckraft://ada@127.0.0.1:{running.port}?sslmode={sslmode}") as server,
        server.session() as session,
    ):
        result = session.execute('FROM "rows handed in"', None, table.to_reader(), arrow=always)
        assert result.fetch_arrow_table() == table


def test_batches_stay_readable_while_other_statements_run(remote: RemoteSession) -> None:
    batches = remote.execute("FROM range(100000)", arrow=always).batches()
    first = next(batches)
    assert count(remote) == 0
    assert first.num_rows + sum(batch.num_rows for batch in batches) == 100_000


def test_endless_batches_can_be_cancelled_or_abandoned(remote: RemoteSession) -> None:
    batches = remote.execute("FROM range(1e12::BIGINT)", arrow=always).batches()
    next(batches)
    remote.cancel()
    with pytest.raises(QueryCanceledError):
        sum(batch.num_rows for batch in batches)
    remote.execute("FROM range(1e12::BIGINT)", arrow=always).close()
    assert count(remote) == 0


@pytest.mark.slow
@pytest.mark.parametrize(("many", "width"), [(0, 1), (3, 1), (20_000, 1000)])
def test_rows_are_uploaded_before_their_statement(remote: RemoteSession, many: int, width: int) -> None:
    assert remote.execute(INSERT, None, rows(many, width).to_reader()).rowcount == many
    found = remote.execute("SELECT count(DISTINCT id), coalesce(sum(length(name)), 0) FROM t").fetchall()
    assert found == [(many, many * width)]
    with pytest.raises(ProgrammingError, match="does not exist"):
        remote.execute(INSERT)


@pytest.mark.slow
def test_a_query_can_read_uploaded_rows(remote: RemoteSession) -> None:
    result = remote.execute(
        'SELECT id FROM "rows handed in"', None, rows(300_000).to_reader(1000), arrow=always
    )
    assert result.fetch_arrow_table() == rows(300_000).select(["id"])


@pytest.mark.parametrize("cancels", [False, True])
def test_an_incomplete_upload_inserts_no_rows(remote: RemoteSession, cancels: bool) -> None:
    def batches() -> Iterator[pa.RecordBatch]:
        yield from rows(5).to_batches()
        if not cancels:
            raise ValueError("no more")
        remote.cancel()
        yield from rows(5).to_batches()

    with pytest.raises(QueryCanceledError if cancels else ValueError):
        remote.execute(INSERT, None, pa.RecordBatchReader.from_batches(rows(0).schema, batches()))
    remote.execute(INSERT, None, rows(2).to_reader())
    assert count(remote) == 2


def test_a_row_longer_than_the_line_limit_is_rejected(remote: RemoteSession) -> None:
    with pytest.raises(ProgrammingError, match="a single row is") as caught:
        remote.execute(INSERT, None, rows(1, 16 << 20).to_reader())
    assert (caught.value.sqlstate, count(remote)) == ("54000", 0)


def test_one_bad_line_fails_the_statement(remote: RemoteSession) -> None:
    remote._send(b'{"rows": "no base64"}\n')
    with pytest.raises(DataError, match="not valid base64"):
        remote.execute(INSERT, None, rows(2).to_reader())
    assert count(remote) == 0


def test_a_server_of_an_earlier_version_is_sent_no_rows(remote: RemoteSession) -> None:
    remote._wire.takes_arrow = False
    with pytest.raises(NotSupportedError, match="version is too old"):
        remote.execute(INSERT, None, rows(2).to_reader())
    assert count(remote) == 0
