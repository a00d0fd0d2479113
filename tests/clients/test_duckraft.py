"""duckraft's line protocol client passes the DB-API compliance suite, and works with SQLAlchemy."""

from __future__ import annotations

from types import SimpleNamespace

import dbapi20
import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import registry

import duckraft
from duckraft.engine import dbapi
from duckraft.engine.dbapi.sqlalchemy.dialect import DuckraftDialect
from tests.clients.programs import Server

registry.register("duckraft", DuckraftDialect.__module__, DuckraftDialect.__name__)


class TestCompliance(dbapi20.DatabaseAPI20Test):  # type: ignore[misc]  # The suite is not typed.
    """The public compliance suite runs all its tests on one database."""

    driver = SimpleNamespace(**{**vars(dbapi), "connect": duckraft.connect})

    @pytest.fixture(autouse=True)
    def _address(self, server: Server) -> None:
        self.connect_args = (server.url,)

    def test_nextset(self) -> None:
        """A statement has one result, so this optional method is not implemented."""
        with self._connect() as connection, connection.cursor() as cursor:
            assert not hasattr(cursor, "nextset")

    def test_setoutputsize(self) -> None:
        """Values are never truncated, whatever output size was requested."""
        with self._connect() as connection, connection.cursor() as cursor:
            cursor.setoutputsize(10, 0)
            cursor.execute("SELECT repeat('x', 1000)")
            assert len(cursor.fetchone()[0]) == 1000

    def test_non_idempotent_close(self) -> None:
        """Closing twice is fine, where the suite wants an error ("reasonable persons differ", it says)."""
        connection = self._connect()
        connection.close()
        connection.close()
        with pytest.raises(dbapi.InterfaceError):
            connection.cursor()


def test_sqlalchemy(server: Server) -> None:
    engine = sa.create_engine(server.url)
    table = sa.Table(
        "far",
        sa.MetaData(),
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("name", sa.String),
        duckraft_shards=3,
    )
    table.create(engine)
    with engine.begin() as connection:
        connection.execute(table.insert(), [{"name": f"n{n}"} for n in range(100)])
    with engine.connect() as connection:
        assert connection.execute(sa.select(sa.func.count(table.c.id.distinct()))).scalar() == 100
    assert sa.inspect(engine).get_table_options("far") == {
        "duckraft_shard_by": "HASH (id)",
        "duckraft_shards": 3,
    }
    table.drop(engine)
    engine.dispose()


def test_sqlalchemy_honors_the_tls_options_of_the_url(server: Server) -> None:
    engine = sa.create_engine(f"{server.url}?sslmode=verify-full")
    with pytest.raises(sa.exc.OperationalError, match="does not support TLS"):
        engine.connect()
    engine = sa.create_engine(server.url, connect_args={"sslmode": "verify-full"})
    with pytest.raises(sa.exc.InterfaceError, match="sslmode cannot be set"):
        engine.connect()


def test_the_sqlalchemy_pool_replaces_a_terminated_session(server: Server) -> None:
    engine = sa.create_engine(f"{server.url}?application_name=pooled", pool_pre_ping=True)
    engine.connect().close()
    with duckraft.connect(server.url) as other:
        sessions = "SELECT session FROM duckraft.sessions WHERE application = 'pooled'"
        [[pooled]] = other.execute(sessions).fetchall()
        other.execute(f"KILL SESSION '{pooled}'")
    with engine.connect() as connection:
        assert connection.scalar(sa.text("SELECT 1")) == 1
    engine.dispose()


def test_rows_are_fetched_as_arrow(server: Server) -> None:
    with duckraft.connect(server.url) as connection:
        table = connection.execute("SELECT 1 AS a, 'x' AS b, 1.50 AS c").fetch_arrow_table()
        assert [str(kind) for kind in table.schema.types] == ["int32", "string", "decimal128(3, 2)"]
