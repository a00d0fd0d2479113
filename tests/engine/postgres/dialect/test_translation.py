"""These tests check how a session's dialect is set, and that SQL is translated only once."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from unittest.mock import patch

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.parser.dialect import Dialect
from duckraft.engine.planner.tier import Tier
from duckraft.engine.postgres.dialect.operators import rewriter
from duckraft.engine.postgres.dialect.translation import in_duckdb
from duckraft.engine.session import Session
from duckraft.proxy.client import connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.engine.gateway.support import error_of, rows
from tests.engine.two_nodes import two_nodes
from tests.proxy.server_thread import serving

pytestmark = pytest.mark.sql

HALF = "SELECT 7/2"
POSTGRESQL = "SET dialect = 'postgresql'"


def test_the_default_dialect_is_duckdb(session: Session) -> None:
    assert rows(session, HALF) == [(3.5,)]
    session.execute(POSTGRESQL)
    assert rows(session, HALF) == [(3,)]
    assert rows(session, "SHOW dialect") == [("postgresql",)]
    session.execute("RESET dialect")
    assert rows(session, HALF) == [(3.5,)]
    assert error_of(session, "SET dialect = 'oracle'").sqlstate == "22023"


def test_error_positions_refer_to_the_original_sql(session: Session) -> None:
    session.execute(POSTGRESQL)
    text = "SELECT 8/2/2/1, nowhere FROM (VALUES (1)) AS t(x) ORDER BY x DESC, nothing"
    assert error_of(session, text).position == text.index("nowhere") + 1
    made = in_duckdb("SELECT a/b AS x FROM t", Dialect.POSTGRESQL)
    assert made is not None
    assert [made.user_position(place) for place in (1, 9, 10, 11, 12, 13)] == [1, 9, 9, 10, 11, 12]


def test_objects_created_in_a_dialect_keep_their_meaning(session: Session) -> None:
    session.execute(POSTGRESQL)
    session.execute("CREATE VIEW v AS SELECT 7/2 AS x")
    session.execute("CREATE MACRO half(a) AS a/2")
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, x DOUBLE DEFAULT 7/2)")
    session.execute("PREPARE p AS SELECT $1::INTEGER/2")
    session.execute("SET dialect = 'duckdb'")
    session.execute("INSERT INTO t (id) VALUES (1)")
    assert rows(session, "SELECT x, half(7), (SELECT x FROM t) FROM v") == [(3, 3, 3.0)]
    assert rows(session, "EXECUTE p(7)") == [(3,)]


def test_columns_are_named_as_in_postgresql(session: Session) -> None:
    session.execute(POSTGRESQL)
    source = "FROM (VALUES (1)) AS t(n)"
    for sql, names in (
        (f"SELECT 7/2, 7/2 AS x, 7/2 y, (7/2), n, t.n, -n {source}", "?column? x y ?column? n n ?column?"),
        ("SELECT count(*), max(7/2), round(7/2.0) + 1, current_date", "count max ?column? current_date"),
        ("SELECT CASE WHEN true THEN 7/2 END, CASE WHEN true THEN 1 END + 1", "case ?column?"),
        (f"SELECT 7/2, * {source}", "?column? n"),
        ("WITH m AS (SELECT 7/2 AS a) SELECT a/2, sum(a) FROM m GROUP BY a", "?column? sum"),
    ):
        assert " ".join(column.name for column in session.execute(sql).columns) == names


@pytest.mark.slow
@pytest.mark.internals
def test_plans_are_those_of_the_translated_text(session: Session) -> None:
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    session.execute("INSERT INTO t SELECT * FROM range(10)")
    session.execute(POSTGRESQL)
    question = "SELECT id/4, count(*) FROM t GROUP BY 1 ORDER BY 1"
    assert session.plan(question).tier is Tier.SPLIT
    assert any("//" in str(line) for line in rows(session, f"EXPLAIN {question}"))
    assert rows(session, question) == [(0, 4), (1, 4), (2, 2)]


@pytest.mark.slow
def test_the_session_at_the_primary_gets_duckdbs_sql_and_translates_nothing() -> None:
    with two_nodes() as node, node.database.session() as session:
        session.execute(POSTGRESQL)
        session.execute("INSERT INTO t SELECT 8/4/2*10, '1/1' FROM t LIMIT 1")
        assert [text for text in node.sent if text.startswith("INSERT")] == [
            "INSERT INTO t SELECT CAST(8//4//2*10 AS BIGINT) AS \"int8\", '1/1' FROM t LIMIT 1"
        ]
        assert rows(session, "SELECT id FROM t WHERE id > 5") == [(10,)]


@pytest.mark.slow
def test_the_dialect_can_be_set_per_user_connection_and_server(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database, database.session() as session:
        session.execute("CREATE USER ada PASSWORD 'sesame'")
        session.execute("CREATE USER bob PASSWORD 'sesame'")
        session.execute("ALTER USER ada SET dialect TO postgresql")
    with Database.open(tmp_path / "db") as database:
        known: dict[str, Any] = {
            "host": "127.0.0.1",
            "password": "sesame",
            "dbname": "duckraft",
            "sslmode": "disable",
        }
        with serving(database, PostgresConnection) as running:
            for user, options, half in (
                ("ada", "", 3),
                ("bob", "", 3.5),
                ("bob", "-c dialect=postgresql", 3),
                ("ada", "-c dialect=duckdb", 3.5),
            ):
                with psycopg.connect(port=running.port, user=user, options=options, **known) as client:
                    assert client.execute(HALF).fetchone() == (half,)
                    client.execute("SET dialect = 'duckdb'")
                    client.execute("RESET dialect")
                    assert client.execute(HALF).fetchone() == (half,)
        with (
            serving(database, LinesConnection, settings={"dialect": "postgresql"}) as running,
            connect_remote(f"duckraft://bob:sesame@127.0.0.1:{running.port}") as remote,
            remote.session() as client,
        ):
            assert client.execute(HALF).fetchall() == [(3,)]
            client.execute("SET dialect = 'duckdb'")
            assert client.execute(HALF).fetchall() == [(3.5,)]
            client.execute("RESET dialect")
            assert client.execute(HALF).fetchall() == [(3,)]


@pytest.mark.slow
@pytest.mark.internals
def test_a_protocol_level_prepared_statement_keeps_its_meaning(database: Database) -> None:
    with serving(database, PostgresConnection) as running:
        address = f"host=127.0.0.1 port={running.port} user=bob dbname=duckraft sslmode=disable"
        with psycopg.connect(address, autocommit=True) as client:
            halves = []
            for dialect in ("duckdb", "postgresql", "duckdb"):
                client.execute(f"SET dialect = '{dialect}'")
                halves.append(client.execute("SELECT %s::int/2", (7,), prepare=True).fetchone())
            assert halves == [(3.5,), (3.5,), (3.5,)]
            client.execute(POSTGRESQL)
            with pytest.raises(psycopg.errors.UndefinedColumn) as raised:
                client.execute("SELECT 8/2/2, nowhere FROM (VALUES (1)) AS t(x)")
            assert raised.value.diag.statement_position == "15"


@pytest.mark.internals
def test_settings_of_a_role_are_checked(session: Session) -> None:
    session.execute("CREATE USER ada")
    session.execute("ALTER USER ada SET TIME ZONE 'europe/berlin'")
    session.execute("ALTER ROLE ada SET lock_timeout = '2s'")
    session.execute("ALTER ROLE ada SET statement_timeout = '2s'")
    session.execute("ALTER ROLE ada RESET statement_timeout")
    assert rows(session, "SELECT settings FROM duckraft.users") == [
        (["lock_timeout=2s", "timezone=Europe/Berlin"],)
    ]
    for wrong, sqlstate in (
        ("SET dialect = 'oracle'", "22023"),
        ("SET TimeZone = 'Nowhere'", "22023"),
        ("SET slow_query_threshold = '1s'", "42704"),
        ("SET", "42601"),
    ):
        assert error_of(session, f"ALTER USER ada {wrong}").sqlstate == sqlstate
    session.execute("ALTER USER ada RESET ALL")
    assert rows(session, "SELECT settings FROM duckraft.users") == [([],)]


@pytest.mark.internals
def test_operand_types_are_asked_once_even_if_some_stay_unknown(session: Session) -> None:
    session.execute(POSTGRESQL)
    sql = "SELECT avg(x / 2.0), current_date + INTERVAL 1 DAY FROM (VALUES (1)) AS t(x) LIMIT 10.0 / 2"
    session.execute(sql)
    with patch.object(rewriter, "run_type_probe") as probe:
        assert rows(session, sql)[0][0] == 0.5
    assert not probe.called


def test_sql_that_both_dialects_share_is_unchanged() -> None:
    assert in_duckdb("SELECT a FROM t WHERE id = 1 ORDER BY a", Dialect.POSTGRESQL) is None
    assert in_duckdb("SELECT 7/2", Dialect.DUCKDB) is None


@pytest.mark.slow
def test_a_key_that_is_given_twice_is_refused_at_the_primary_too() -> None:
    twice = "INSERT INTO t VALUES (9, 'a'), (9, 'b') ON CONFLICT (id) DO UPDATE SET n = excluded.n"
    with two_nodes() as node, node.database.session() as session:
        session.execute(twice)
        session.execute(POSTGRESQL)
        assert error_of(session, twice).sqlstate == "21000"
        assert (
            error_of(session, twice.replace("VALUES (9, 'a'), (9, 'b')", "SELECT 9, n FROM t")).sqlstate
            == "21000"
        )


@pytest.mark.slow
@pytest.mark.internals
def test_monitoring_reports_what_the_client_wrote(session: Session, database: Database) -> None:
    session.execute(POSTGRESQL)
    session.execute("SELECT 7/2")
    assert session.statement == "SELECT 7/2"
    with serving(database, PostgresConnection) as running:
        address = f"host=127.0.0.1 port={running.port} user=bob dbname=duckraft sslmode=disable"
        with psycopg.connect(address, autocommit=True, options="-c dialect=postgresql") as client:
            told = "SELECT statement, 7/2 FROM duckraft.sessions WHERE protocol = 'postgres'"
            assert client.execute(told).fetchall() == [(told, 3)]


def test_a_statement_that_cannot_be_translated_ends_its_transaction(session: Session) -> None:
    session.execute(POSTGRESQL)
    session.execute("BEGIN")
    assert error_of(session, "SELECT '2.5'::int").sqlstate == "22P02"
    assert error_of(session, "SELECT 1").sqlstate == "25P02"
    session.execute("ROLLBACK")
    assert error_of(session, "SELECT format(x, 1) FROM (VALUES ('%s')) AS t(x)").sqlstate == "0A000"
