"""An INSERT means the same without the columns that are DEFAULT in all its rows, and then takes the fast paths."""

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml.default_columns import without_default_columns
from duckraft.engine.errors import Error
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import serving

SETUP = (
    "CREATE SEQUENCE s",
    "CREATE TABLE t (id BIGINT PRIMARY KEY DEFAULT nextval('s'), a TEXT, n INT DEFAULT 7, z INT) SHARD BY HASH (id)",
)
HEAD = "INSERT INTO t (id, a, n, z) VALUES "
TEXTS = ("default,", ", DEFAULT)", "it''s", "''", "")


def rows(count, row="(DEFAULT, '{}', default , DEFAULT)"):
    return ",\n".join(row.format(TEXTS[at % len(TEXTS)]) for at in range(count))


def create(session):
    for sql in SETUP:
        session.execute(sql)


@pytest.fixture
def local():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        create(session)
        yield session


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (
            f"{HEAD}(DEFAULT, $1, 2, DEFAULT) RETURNING id",
            "INSERT INTO t ( a, n ) VALUES ( $1, 2 ) RETURNING id",
        ),
        (f"{HEAD}(1, f(2, 3), DEFAULT, DEFAULT)", "INSERT INTO t (id, a ) VALUES (1, f(2, 3) )"),
        (f"{HEAD}(DEFAULT, /* , */ DEFAULT, [1, 2], 3)", "INSERT INTO t ( n, z) VALUES ( [1, 2], 3)"),
        (
            f"{HEAD}(DEFAULT, 'a', DEFAULT, 1), (DEFAULT, 'b', 2, 1)",
            "INSERT INTO t ( a, n, z) VALUES ( 'a', DEFAULT, 1), ( 'b', 2, 1)",
        ),
        (
            'insert into "t" as x ("a", "n") values (\'a\', default) on conflict (id) do update set n = default',
            'insert into "t" as x ("a" ) values (\'a\' ) on conflict (id) do update set n = default',
        ),
    ],
)
def test_blanks_replace_the_columns(local, sql, expected):
    found = without_default_columns(local.context, sql)
    assert (len(found), " ".join(found.split())) == (len(sql), expected)


@pytest.mark.parametrize("count", [1, 200])
@pytest.mark.parametrize(
    ("head", "row"),
    [
        ("INSERT INTO t (a, missing) VALUES ", "('{}', DEFAULT)"),
        ("INSERT INTO t (a, a) VALUES ", "('{}', DEFAULT)"),
        ("INSERT INTO t (a, n) VALUES ", "('{}', DEFAULT, 1)"),
        ("INSERT INTO t (a, n) VALUES ", "(DEFAULT, DEFAULT)"),
        ("INSERT INTO t (a, n) VALUES ", "('{}', DEFAULT::INT)"),
        ("INSERT INTO missing (a, n) VALUES ", "('{}', DEFAULT)"),
        ("INSERT INTO t VALUES ", "(DEFAULT, '{}', 1, 1)"),
        ("INSERT OR REPLACE INTO t (id, a, n) VALUES ", "(1, '{}', DEFAULT)"),
    ],
)
def test_a_statement_that_might_mean_something_else_is_unchanged(local, head, row, count):
    assert without_default_columns(local.context, sql := head + rows(count, row)) == sql


@pytest.mark.sql
@pytest.mark.parametrize("dialect", ["duckdb", "postgresql"])
def test_a_long_list_keeps_its_strings_and_gets_the_defaults(session, dialect):
    create(session)
    session.execute(f"SET dialect = '{dialect}'")
    returned = session.execute(f"{HEAD}{rows(200)} RETURNING id, a, n, z").fetchall()
    assert [row[1:] for row in returned] == [(text.replace("''", "'"), 7, None) for text in TEXTS] * 40
    assert session.execute("SELECT count(DISTINCT id) FROM t").fetchall() == [(200,)]


@pytest.mark.sql
def test_an_upsert_reads_the_default_as_the_proposed_value(session):
    create(session)
    session.execute("INSERT INTO t SELECT range, 'old', 1, 1 FROM range(100)")
    listed = ", ".join(f"({at}, 'new', DEFAULT, DEFAULT)" for at in range(50, 150))
    session.execute(f"{HEAD}{listed} ON CONFLICT (id) DO UPDATE SET n = excluded.n, z = excluded.z")
    found = session.execute("SELECT a, n, z, count(*) FROM t GROUP BY ALL ORDER BY ALL").fetchall()
    assert found == [("new", 7, None, 50), ("old", 1, 1, 50), ("old", 7, None, 50)]


@pytest.mark.sql
def test_a_column_that_is_not_always_default_gets_both_values(session):
    create(session)
    session.execute(f"{HEAD}{rows(200)}, (DEFAULT, 'last', 8, DEFAULT)")
    assert session.execute("SELECT n, count(*) FROM t GROUP BY 1 ORDER BY 1").fetchall() == [(7, 200), (8, 1)]


def test_the_columns_are_looked_up_by_the_search_path(local):
    local.execute("CREATE SCHEMA other")
    local.execute("CREATE TABLE other.t (a TEXT)")
    local.execute("SET search_path = 'other, main'")
    with pytest.raises(Error, match='"n"'):
        local.execute("INSERT INTO t (a, n) VALUES " + rows(200, "('{}', DEFAULT)"))


@pytest.mark.usefixtures("rows_stay_pending")
def test_a_long_list_is_a_change_batch(local):
    local.execute(HEAD + rows(400))
    assert local.context.execution.is_batch


@pytest.mark.parametrize("count", [1, 200])
def test_a_prepared_statement_follows_its_table(local, count):
    sql, texts = HEAD + ", ".join(["(DEFAULT, %s, DEFAULT, DEFAULT)"] * count) + " RETURNING n", ["a"] * count
    with (
        serving(local.database, PostgresConnection) as server,
        psycopg.connect(host="127.0.0.1", port=server.port, user="duckraft", autocommit=True) as client,
    ):
        for _ in range(3):
            assert client.execute(sql, texts, prepare=True).fetchall() == [(7,)] * count
        local.execute("ALTER TABLE t ALTER n SET DEFAULT 8")
        assert client.execute(sql, texts, prepare=True).fetchall() == [(8,)] * count
        local.execute("ALTER TABLE t DROP z")
        with pytest.raises(psycopg.Error, match='"z"'):
            client.execute(sql, texts, prepare=True)
