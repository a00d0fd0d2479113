"""A DuckDB 2.0 client gets the catalog at ATTACH, and requests based on a stale catalog are rejected."""

from __future__ import annotations

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.proxy.quack.connection import QuackConnection
from tests.proxy.quack.client import SCHEMAS_QUERY, TABLES_QUERY, Client, RefusedError
from tests.proxy.quack.kinds_of_tables import TABLES, make_tables
from tests.proxy.server_thread import serving

pytestmark = pytest.mark.slow

INSERT = "INSERT INTO main.t SELECT * FROM {}"


def test_a_plain_duckdb_binds_every_table_and_gets_the_types_that_it_expects(database: Database) -> None:
    make_tables(database)
    with serving(database, QuackConnection) as running, duckdb.connect() as plain:
        client = Client(running.port)
        schemas = {oid: path for oid, _, path, _ in client.own(SCHEMAS_QUERY)}
        assert sorted(schemas.values()) == [["Odd Schema"], ["main"]]
        plain.execute('CREATE SCHEMA "Odd Schema"')
        listed = client.own(TABLES_QUERY)
        assert [(schemas[oid], name) for oid, name, kind in listed if kind == "view"] == [(["main"], "names")]
        for _, sql, kind in listed:
            if kind == "table":
                plain.execute(sql)
        made = plain.execute("SELECT schema_name, table_name, column_count FROM duckdb_tables()").fetchall()
        assert sorted(name for _, name, _ in made) == TABLES
        for schema, name, count in made:
            table = ".".join('"' + part.replace('"', '""') + '"' for part in (schema, name))
            scan = f"SELECT {', '.join(f'#{at + 1}' for at in range(count))} FROM {table}"
            answered = ", ".join(f"NULL::{kind.sql}" for kind in client.prepare(scan).types)
            assert plain.sql(f"SELECT {answered}").types == plain.sql(scan).types
        plain.execute("INSERT INTO parents (id) VALUES (1)")
        told = "SELECT born::VARCHAR, rate::VARCHAR FROM parents WHERE name = 'IT''S'"
        assert plain.execute(told).fetchall() == [("2020-01-02", "-1.50")]


def test_oids_are_the_same_in_every_process_and_further_conditions_hold(
    client: Client, session: Session
) -> None:
    assert client.own(SCHEMAS_QUERY) == [(80631172487624, "memory", ["main"], "memory")]
    session.execute("CREATE SCHEMA s")
    session.execute("CREATE TABLE s.u (a INTEGER)")
    narrowed = TABLES_QUERY.replace("()", "() WHERE schema_name = 's'")
    assert [sql for _, sql, _ in client.own(narrowed)] == ['CREATE TABLE "s"."u"("a" INTEGER);']
    for sql in ("DROP TABLE t", "DROP TABLE s.u"):
        session.execute(sql)
    assert client.own(TABLES_QUERY) == []


def test_an_altered_table_is_rejected_until_the_client_refreshes_its_catalog(
    client: Client, session: Session
) -> None:
    client.own(TABLES_QUERY)
    session.execute("CREATE TABLE other (a INTEGER)")
    session.execute("ALTER TABLE t ALTER s SET DEFAULT 'new'")
    assert sorted(client("SELECT #2, #1 FROM main.t")) == [("a", 1), ("b", 2), ("c", 3)]
    with pytest.raises(RefusedError, match="quack_clear_cache"):
        client.feed(INSERT, ["INTEGER", "VARCHAR"], [(4, None)])
    session.execute("ALTER TABLE t ALTER s TYPE BLOB")
    with pytest.raises(RefusedError, match="quack_clear_cache"):
        client("SELECT #2 FROM main.t")
    client.own(TABLES_QUERY.replace("()", "() WHERE schema_name = 'another'"))
    with pytest.raises(RefusedError, match="quack_clear_cache"):
        client("SELECT #2 FROM main.t")
    client.own(TABLES_QUERY)
    assert sorted(client("SELECT #2 FROM main.t")) == [(b"a",), (b"b",), (b"c",)]


def test_a_client_can_use_tables_it_created_without_a_refresh(client: Client, session: Session) -> None:
    client.own(TABLES_QUERY)
    client.own("BEGIN TRANSACTION")
    client.own("CREATE OR REPLACE TABLE main.t(a DOUBLE);")
    client.own("CREATE TABLE main.u(a DOUBLE);")
    assert client.feed(INSERT, ["DOUBLE"], [(1.5,)]) == [(1,)]
    client.own("COMMIT")
    assert client("SELECT #1 FROM main.t") == [(1.5,)]
    session.execute("ALTER TABLE u ALTER a TYPE VARCHAR")
    with pytest.raises(RefusedError, match="quack_clear_cache"):
        client("SELECT #1 FROM main.u")


@pytest.mark.not_slow
def test_a_null_that_stands_for_a_default_is_never_stored(client: Client) -> None:
    client("CREATE SEQUENCE n")
    client(
        "CREATE OR REPLACE TABLE t (i INTEGER NOT NULL DEFAULT nextval('n'), s VARCHAR DEFAULT 'a' || 'b',"
        " g INTEGER AS (i + 1))"
    )
    client.own(TABLES_QUERY)
    types = ["INTEGER", "VARCHAR", "INTEGER"]
    assert client.feed(INSERT, types, [(None, "x", None)]) == [(1,)]
    assert client.feed(INSERT, types, [(7, "y", None)]) == [(1,)]
    for row, sqlstate in [((8, None, None), "0A000"), ((8, "z", 9), "428C9")]:
        with pytest.raises(RefusedError, match=sqlstate):
            client.feed(INSERT, types, [(9, "fine", None), row])
    assert client("FROM t ORDER BY i") == [(1, "x", 2), (7, "y", 8)]
