"""Real Quack clients work: DuckDB 1.5.5 with its extension, and an ADBC driver."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.quack.connection import QuackConnection
from tests.clients.programs import environment
from tests.clients.quack_client import RealDuckDB, RefusedError, python
from tests.docs.test_manual import page_named
from tests.proxy.certificates import make_certificate
from tests.proxy.quack.kinds_of_tables import make_tables
from tests.proxy.server_thread import RunningServer, serving
from tests.support import zygote

_ADBC = """
import sys, pyarrow as pa, adbc_driver_quack.dbapi as quack
with quack.connect(uri=f"quack://127.0.0.1:{sys.argv[1]}", db_kwargs={"adbc.quack.token": "none"}) as connection:
    with connection.cursor() as cursor:
        rows = pa.table({"a": range(5000), "b": [None if a % 2 else str(a) for a in range(5000)]})
        cursor.adbc_ingest("ingested", rows, mode="create")
        connection.commit()
        cursor.execute("DELETE FROM ingested WHERE a < 10")
        cursor.fetchall()
        connection.rollback()
        cursor.execute("SELECT * FROM ingested ORDER BY a")
        print(cursor.fetch_arrow_table().to_pydict() == rows.to_pydict())
        cursor.execute("FROM range(300000)")
        print(cursor.fetch_arrow_table().num_rows)
"""


@pytest.fixture(scope="module")
def running() -> Iterator[RunningServer]:
    with Database.open(shards=3) as database:
        make_tables(database)
        with serving(database, QuackConnection) as found:
            yield found


@pytest.fixture
def duck(running: RunningServer) -> Iterator[RealDuckDB]:
    with RealDuckDB() as real:
        real.attach(running.port)
        yield real


def _ask(running: RunningServer, sql: str) -> list[tuple[object, ...]]:
    with running.server.database.session() as session:
        return session.execute(sql).fetchall()


def test_duckdb_reads_and_writes_a_sharded_table(duck: RealDuckDB, running: RunningServer) -> None:
    duck(
        "FROM x.query('CREATE TABLE big (k BIGINT PRIMARY KEY, s VARCHAR) PARTITIONED BY (k) WITH (shards = 3)')"
    )
    duck("CALL quack_clear_cache()")
    assert duck("INSERT INTO x.big SELECT range, 's' || range FROM range(5000)") == [(5000,)]
    assert duck("FROM x.query('INSERT INTO big SELECT range, ''s'' || range FROM range(5000, 300000)')") == [
        (295000,)
    ]
    assert duck("FROM x.query('UPDATE big SET s = NULL WHERE k < 10')") == [(10,)]
    assert duck("SELECT count(s), sum(k), count(DISTINCT k) FROM x.big") == [(299990, 44999850000, 300000)]
    assert duck("SELECT count(*) FROM x.big") == [(300000,)]
    assert len(duck("FROM x.big LIMIT 2")) == 2
    assert duck("SELECT s FROM x.big JOIN (VALUES (77)) v(k) USING (k)") == [("s77",)]
    with pytest.raises(RefusedError, match="23505"):
        duck("INSERT INTO x.big VALUES (1, 'again')")
    assert duck("SELECT shards FROM x.query('SHOW TABLES') WHERE table_name = 'big'") == [(3,)]
    _ask(running, "ALTER TABLE big ALTER s TYPE BLOB")
    with pytest.raises(RefusedError, match="quack_clear_cache"):
        duck("SELECT s FROM x.big")
    duck("DROP TABLE x.big")


def test_duckdb_runs_transactional_ddl(duck: RealDuckDB, running: RunningServer) -> None:
    duck("CREATE SCHEMA x.made")
    duck("CREATE TABLE x.made.numbers AS SELECT range AS n FROM range(3000)")
    duck("CREATE VIEW x.made.few AS SELECT 7 AS n")
    assert duck("SELECT sum(n) FROM x.made.numbers") == [(4498500,)]
    assert duck("FROM x.made.few") == [(7,)]
    duck("CREATE OR REPLACE TABLE x.made.numbers (word VARCHAR DEFAULT 'one', n INTEGER)")
    duck("BEGIN; CREATE TABLE x.made.undone (a INTEGER); INSERT INTO x.made.numbers (n) VALUES (1)")
    assert duck("FROM x.made.numbers") == [("one", 1)]
    duck("ROLLBACK")
    assert _ask(running, "FROM made.numbers") == []
    assert _ask(running, "SELECT table_name FROM duckdb_tables() WHERE schema_name = 'made'") == [
        ("numbers",)
    ]
    # It believes in the columns that it has asked for.
    _ask(running, "CREATE TABLE made.late AS SELECT 1 AS n")
    duck("CREATE TABLE IF NOT EXISTS x.made.late (word VARCHAR)")
    with pytest.raises(RefusedError, match="quack_clear_cache"):
        duck("FROM x.made.late")
    _ask(running, "DROP SCHEMA made CASCADE")


def test_every_kind_of_table_is_bound_read_and_filled(duck: RealDuckDB) -> None:
    duck("INSERT INTO x.parents (id) VALUES (1)")
    assert duck("FROM x.parents WHERE name = 'IT''S'") == [(1, "it's", "2020-01-02", "-1.50", None)]
    assert duck("FROM x.names") == [("it's",)]
    duck("INSERT INTO x.children (parent, age) VALUES (1, 5)")
    assert duck("FROM x.children") == [(1, 1, 2, 5, None)]
    for sql, sqlstate in [
        ("INSERT INTO x.children (parent) VALUES (2)", "23503"),
        ("INSERT INTO x.children (age) VALUES (100)", "23514"),
        ("INSERT INTO x.children (twice) VALUES (4)", "428C9"),
        ("INSERT INTO x.stamped (id) VALUES (1)", "0A000"),
    ]:
        with pytest.raises(RefusedError, match=sqlstate):
            duck(sql)
    for table in ("serials", "identities"):
        duck(f"INSERT INTO x.{table} (name) VALUES ('a'), ('b')")
        assert duck(f"FROM x.{table} ORDER BY id") == [(1, "a"), (2, "b")]
    duck("""INSERT INTO x.typed (p, ms, j) VALUES ((1.5, 'it''s ok'), ['sad', NULL], '{"a": 1}')""")
    duck("INSERT INTO x.typed (m) VALUES (NULL)")
    assert duck("SELECT j FROM x.typed WHERE m IS NULL") == [("{}",)]
    assert duck("FROM x.typed WHERE m = 'sad'") == [
        ("sad", {"x": 1.5, "feels": "it's ok"}, ["sad", None], '{"a": 1}')
    ]
    duck("INSERT INTO x.newer VALUES ('2020-01-01 00:00:01+00', (1, 'a'), 42, 'POINT(1 2)', 3)")
    assert duck("SELECT epoch(n), t.element2, v::INTEGER, g::VARCHAR, u FROM x.newer") == [
        (1577836801.0, "a", 42, "POINT (1 2)", 3)
    ]
    odd = 'x."Odd Schema"."a ""b"".c"'
    duck(f"INSERT INTO {odd} VALUES (1, 'ö')")
    assert duck(f'SELECT "Ö; --", "select" FROM {odd}') == [("ö", 1)]
    assert duck("FROM x.ranged") == duck("FROM x.stamped") == []


def test_all_client_types_round_trip(duck: RealDuckDB) -> None:
    duck("CREATE TABLE here AS FROM test_all_types()")
    duck("CREATE TABLE x.all_types AS FROM here")
    duck("CREATE TABLE back AS FROM x.all_types")
    duck("DROP TABLE x.all_types")
    texts = "SELECT COLUMNS(*)::VARCHAR FROM {} ORDER BY bool"
    assert duck(texts.format("back")) == duck(texts.format("here"))


def test_same_named_tables_in_different_schemas_are_distinguished(
    duck: RealDuckDB, running: RunningServer
) -> None:
    for sql in (
        "CREATE TABLE twin AS SELECT 1 AS a",
        "CREATE TABLE \"Odd Schema\".twin AS SELECT 'other' AS b",
    ):
        _ask(running, sql)
    duck("CALL quack_clear_cache()")
    assert duck("FROM x.twin") == [(1,)]
    assert duck('FROM x."Odd Schema".twin') == [("other",)]
    duck("""FROM x.query('USE "Odd Schema"')""")
    assert duck("FROM x.twin") == [(1,)]
    with pytest.raises(RefusedError, match="search path"):
        duck("DROP TABLE x.twin")


def test_the_example_of_the_manual_runs(running: RunningServer) -> None:
    example = page_named("quack.md").read_text().split("```duckdb\n")[1].split("```")[0]
    with RealDuckDB() as duck:
        assert duck(example.replace("9494", str(running.port))) == [(124875.0,)]


def test_the_driver_for_adbc_ingests_reads_and_rolls_back(running: RunningServer) -> None:
    command = [python(), "-I", "-c", _ADBC, str(running.port)]
    done = zygote.run(command, capture_output=True, text=True, timeout=120, env=environment())
    assert (done.stdout.split(), done.returncode) == (["True", "300000"], 0), done.stderr
    assert _ask(running, "SELECT count(*) FROM ingested") == [(5000,)]


def test_a_server_authenticates_users_over_tls(tmp_path: Path) -> None:
    with Database.open(tmp_path / "shop", shards=2) as database, database.session() as session:
        for sql in (
            "CREATE TABLE orders (id INTEGER PRIMARY KEY) SHARD BY HASH (id)",
            "CREATE TABLE salaries AS SELECT 1 AS amount",
            "CREATE USER ada PASSWORD 'a secret'",
            "GRANT SELECT, INSERT ON orders TO ada",
        ):
            session.execute(sql)
    certificate, key = make_certificate(tmp_path)
    listen = ["--quack", "127.0.0.1:0", "--lines", "127.0.0.1:0"]
    tls = ["--tls-certificate", str(certificate), "--tls-key", str(key), "--require-tls"]
    command = [sys.executable, "-m", "duckraft.shell", "serve", str(tmp_path / "shop"), *listen, *tls]
    with RealDuckDB() as duck, zygote.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            listening = dict(process.stdout.readline().split() for _ in range(2))
            port = int(listening["quack"].rpartition(":")[2])
            with pytest.raises(RefusedError, match="only encrypted connections"):
                duck.attach(port, "ada:a secret")
            duck(f"SET ca_cert_file = '{certificate}'")
            with pytest.raises(RefusedError, match="Authentication failed"):
                duck.attach(port, "ada:wrong", ", DISABLE_SSL false")
            duck.attach(port, "ada:a secret", ", DISABLE_SSL false")
            duck("INSERT INTO x.orders FROM range(5000)")
            assert duck("SELECT count(*), max(id) FROM x.orders") == [(5000, 4999)]
            for sql in ("FROM x.salaries", "INSERT INTO x.salaries VALUES (2)", "DROP TABLE x.orders"):
                with pytest.raises(RefusedError, match="42501"):
                    duck(sql)
        finally:
            process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0
