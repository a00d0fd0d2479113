"""JSON operators and generated keys take the fast path, and have the outcome that they have in DuckDB."""

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, IntegrityError
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.comparisons.differential.json_points import STATEMENTS, compare, point_runs
from tests.engine.dml.point import typical_statements
from tests.proxy.server_thread import serving

pytestmark = pytest.mark.slow


@pytest.mark.sql
@pytest.mark.parametrize(("dialect", "count"), [("postgresql", 6), ("duckdb", 4)])
def test_json_operators_have_the_same_outcome(database, dialect, count):
    taken = compare(database, dialect, STATEMENTS[dialect][:count], runs=4)
    assert [sql for sql, times in taken.items() if not times] == []


@pytest.mark.sql
@pytest.mark.parametrize("constraint", ["NOT NULL", "UNIQUE"])
@pytest.mark.parametrize("values", ["(n) VALUES (?)", "VALUES (DEFAULT, ?)"])
def test_a_generated_uuid_key_finds_its_row(session, values, constraint):
    session.execute(f"CREATE TABLE u (id UUID PRIMARY KEY DEFAULT gen_random_uuid(), n INT {constraint})")
    insert = f"INSERT INTO u {values} RETURNING u.id"
    with point_runs() as verbs:
        keys = [session.execute(insert, [n]).fetchall()[0][0] for n in range(10)]
    assert "INSERT" in verbs
    for n, key in enumerate(keys):
        assert key.version == 4
        assert session.execute("SELECT abs(n) FROM u WHERE id = ?", [key]).fetchall() == [(n,)]
    with pytest.raises(IntegrityError):
        session.execute(insert, [0 if constraint == "UNIQUE" else None])


def test_an_invalid_path_fails_although_no_row_matches(session):
    session.execute("CREATE TABLE j (id INT PRIMARY KEY, doc JSON)")
    for _ in range(3):
        session.execute("SELECT doc->'$.a' AS x FROM j WHERE id = 1").fetchall()
    with pytest.raises(Error, match="JSON path"):
        session.execute("SELECT doc->'$a' AS x FROM j WHERE id = 1").fetchall()


def test_serial_keys_are_reserved_before_they_are_returned(database, session, monkeypatch):
    monkeypatch.setattr("duckraft.engine.gateway.sequences.blocks.BLOCK_SIZE", 3)
    session.execute("CREATE SEQUENCE keys")
    session.execute("CREATE TABLE s (id INT PRIMARY KEY DEFAULT nextval('keys'), n INT)")
    for _ in range(12):
        ((key,),) = session.execute("INSERT INTO s (n) VALUES (1) RETURNING id").fetchall()
        assert key <= database.gateway.catalog.sequences[0].reserved


def test_typical_statements_take_the_fast_path_through_psycopg():
    with (
        Database.open(shards=2) as database,
        serving(database, PostgresConnection) as server,
        psycopg.connect(host="127.0.0.1", port=server.port, user="test", autocommit=True) as connection,
    ):
        for sql in typical_statements.SETUP:
            connection.execute(sql)
        for sql, parameters in typical_statements.statements().items():
            with point_runs() as verbs:
                cursors = [connection.execute(sql, parameters(n), prepare=True) for n in range(6)]
            assert len(verbs) >= 3, sql
            if sql.startswith("SELECT"):  # DuckDB has answered the first.
                general, fast = (
                    (repr(one.description), one.pgresult.get_value(0, 0)) for one in cursors[::5]
                )
                assert fast == general
