"""The partitions of a query, embedded or remote, add up to its result at one snapshot."""

from __future__ import annotations

import gc
import multiprocessing
import pickle
import threading
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing

import duckdb
import pyarrow as pa
import pytest

import duckraft
from duckraft.engine.cluster.partitions import registry, snapshots
from duckraft.engine.database import Database
from duckraft.engine.dbapi.partitions import Partition
from duckraft.proxy.limits import Limits
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving

from .connections import CONNECTION_MODES, connected

pytestmark = pytest.mark.slow

TABLES = {
    "t": (
        "SHARD BY HASH (k) SHARDS 4",
        "SELECT range AS k, range % 7 AS g, 'v' || range AS v FROM range(500)",
    ),
    "u": ("SHARD BY HASH (k) COLOCATE WITH t", "SELECT range // 2 AS k, range AS n FROM range(300, 1300)"),
    "r": ("REFERENCE", "SELECT range AS g, 'group ' || range AS name FROM range(2, 9)"),
    "e": ("SHARD BY EVENLY SHARDS 3", "SELECT range AS k FROM range(50)"),
}
VIEWS = (
    "CREATE VIEW few (n, w) AS SELECT k, v FROM t WHERE g = 1",
    "CREATE VIEW counted AS SELECT count(*) AS n FROM few",
)
QUERIES = {
    "FROM t": 4,
    "SELECT v, k + 1 FROM t WHERE g = 3;  -- the end": 4,
    "SELECT k, k FROM t": 4,
    "FROM t WHERE k = 17": 1,
    "FROM t WHERE k < 0": 4,
    "FROM e": 3,
    "SELECT t.v, u.n FROM t JOIN u ON t.k = u.k": 4,
    "SELECT t.v, u.n FROM t LEFT JOIN u ON t.k = u.k": 4,
    "SELECT t.v, r.name FROM t LEFT JOIN r ON r.g = t.g": 4,
    "SELECT k, sum(n) FROM u GROUP BY k HAVING count(*) > 1": 4,
    "SELECT k, unnest([g, g]) FROM t": 4,
    "FROM t WHERE g IN (SELECT g FROM r)": 4,
    "FROM t WHERE NOT EXISTS (FROM u WHERE u.k = t.k)": 4,
    "SELECT x + 1 FROM (FROM (SELECT k, sum(n) FROM u GROUP BY k) a(x, y)) WHERE y > 900": 4,
    "FROM (FROM t WHERE k = 17) WHERE g > 0": 1,
    "SELECT w FROM few WHERE n > 3": 4,
    # What would be wrong shard by shard.
    "FROM counted": None,
    "SELECT memory.main.t.k FROM t": None,
    "SELECT main.few.n FROM few": None,
    "SELECT (SELECT sum(t.k)) FROM t": None,
    "SELECT (SELECT max(t.k) FROM r LIMIT 1) FROM t": None,
    "SELECT (SELECT sum(a.k)) FROM (FROM t) a": None,
    "SELECT count(*) FROM (FROM t)": None,
    "SELECT k, count(*) OVER () FROM (FROM t)": None,
    "FROM (FROM t ORDER BY k LIMIT 9)": None,
    "FROM (FROM t) WHERE k IN (SELECT n FROM u)": None,
    "FROM (FROM t) a, (FROM t WHERE k < 2) b": None,
    "FROM (SELECT g, k FROM t) PIVOT (count(k) FOR g IN (1, 2))": None,
    "SELECT t.v, r.name FROM r LEFT JOIN t ON r.g = t.g": None,
    "SELECT t.v, u.n FROM t JOIN u ON t.k = u.n": None,
    "SELECT a.k, b.k FROM e a JOIN e b ON a.k = b.k + 1": None,
    "FROM t WHERE k > (SELECT avg(k) FROM t)": None,
    "FROM t WHERE g IN (SELECT n - 300 FROM u)": None,
    "SELECT k, (SELECT count(*) FROM u) FROM t": None,
    "SELECT count(*) FROM t": None,
    "SELECT 1 FROM t HAVING true": None,
    "SELECT g, count(*) FROM t GROUP BY g": None,
    "SELECT g FROM t GROUP BY ALL": None,
    "SELECT g FROM t GROUP BY g": None,
    "SELECT k, count(*) FROM u GROUP BY ROLLUP (k)": None,
    "SELECT DISTINCT g FROM t": None,
    "SELECT k, row_number() OVER (ORDER BY k) FROM t": None,
    "SELECT k FROM t ORDER BY k LIMIT 5": None,
    "SELECT g FROM t UNION SELECT g FROM r": None,
    "FROM r": None,
    "SELECT 42": None,
}
"""With how many parts each has; None for one that is not of a shard."""


def fill(connection):
    for name, (clause, query) in TABLES.items():
        connection.execute(f"CREATE TABLE {name} {clause} AS {query}")
    connection.execute(";".join(VIEWS))


@pytest.fixture(scope="module", params=CONNECTION_MODES)
def shared(request):
    with connected(request.param) as connection:
        fill(connection)
        yield connection


@pytest.fixture(params=CONNECTION_MODES)
def connection(request):
    with connected(request.param) as connection:
        connection.execute(f"CREATE TABLE t {TABLES['t'][0]} AS {TABLES['t'][1]}")
        yield connection


@pytest.fixture(scope="module")
def plain():
    with duckdb.connect() as connection:
        for name, (_, query) in TABLES.items():
            connection.execute(f"CREATE TABLE {name} AS {query}")
        connection.execute(";".join(VIEWS))
        yield connection


def rows_in(*tables):
    return Counter(row for table in tables for row in zip(*(one.to_pylist() for one in table), strict=True))


def rows_of(parts):
    return rows_in(*(part.to_arrow_table() for part in parts))


def state_of(run):
    with pytest.raises(duckraft.Error) as caught:
        run()
    return caught.value.sqlstate


@pytest.mark.slow_except(24)
@pytest.mark.not_slow
@pytest.mark.parametrize("sql", QUERIES)
def test_the_union_of_the_partitions_matches_duckdb(shared, plain, sql):
    expected = plain.sql(sql).to_arrow_table()
    with shared.partitions(sql) as parts:
        assert (None if parts[0].shard is None else len(parts)) == QUERIES[sql]
        assert len(shared.messages) == (QUERIES[sql] is None)
        assert parts.schema == expected.schema
        assert rows_of(parts) == rows_in(expected)


def test_every_type_comes_as_duckdb_exports_it(connection, plain):
    rows = "SELECT row_number() OVER () AS k, * EXCLUDE (large_enum) FROM test_all_types()"
    connection.execute(f"CREATE TABLE all_types SHARD BY HASH (k) AS {rows}")
    expected = plain.sql(f"FROM ({rows}) WHERE k = 1").to_arrow_table()
    with connection.partitions("FROM all_types WHERE k = 1") as parts:
        found = parts[0].to_arrow_table()
    assert found.schema == expected.schema
    assert [name for name in found.column_names if str(found[name]) != str(expected[name])] == []


@pytest.mark.parametrize("sql", ["FROM t", "FROM t ORDER BY k"])
def test_later_writes_are_invisible(connection, sql):
    with connection.partitions(sql) as parts:
        before = rows_in(connection.execute(sql).fetch_arrow_table())
        for later in (
            "UPDATE t SET k = k + 1000 WHERE g = 1",
            "DELETE FROM t WHERE g = 2",
            "INSERT INTO t VALUES (-1, 0, '')",
            "ALTER TABLE t ADD COLUMN w INTEGER DEFAULT 5",
            "ALTER TABLE t SHARD BY HASH (k) SHARDS 2",
            "ALTER TABLE t SHARD BY HASH (g) SHARDS 6",
            "DROP TABLE t",
        ):
            connection.execute(later)
            assert rows_of(parts) == before, later


def test_the_query_keeps_its_meaning(connection):
    connection.execute("CREATE TYPE n AS INTEGER")
    wanted = [1, 2]
    sql = "SELECT upper(v), hour(to_timestamp(k)), (k / 4)::n FROM t WHERE list_contains(?, k)"
    before = rows_in(connection.execute(sql, [wanted]).fetch_arrow_table())
    with connection.partitions(sql, [wanted]) as parts:
        wanted.append(3)
        connection.execute("DROP TYPE n; CREATE TYPE n AS FLOAT")
        if isinstance(connection.database, Database):  # Only a superuser may.
            connection.execute("CREATE MACRO upper(x) AS 'later'; SET GLOBAL TimeZone = 'Pacific/Kiritimati'")
        assert (len(parts), rows_of(parts)) == (4, before)


def test_a_partitioned_query_can_read_a_frame(connection):
    wanted = pa.table({"k": [3, 4]})  # noqa: F841  (the query names it)
    with connection.partitions("SELECT v FROM t JOIN wanted USING (k)") as parts:
        assert rows_of(parts) == Counter([("v3",), ("v4",)])


@pytest.mark.timed
def test_a_connection_is_not_idle_while_others_may_read():
    with (
        Database.open() as database,
        serving(database, LinesConnection, limits=Limits(idle_timeout_s=1)) as running,
    ):
        url = f"duckraft://127.0.0.1:{running.port}"
        with duckraft.connect(url) as connection, connection.partitions("SELECT 1") as parts:
            with closing(duckraft.connect(url)) as idle:
                while not idle.session.notice_loss():
                    time.sleep(0.05)
            assert rows_of(parts) == Counter([(1,)])


def test_parameters_settings_and_the_search_path_apply_to_the_readers(connection):
    connection.execute("CREATE SCHEMA shop")
    connection.execute("CREATE TABLE shop.t SHARD BY HASH (k) AS SELECT range AS k FROM range(3)")
    connection.execute("SET search_path = 'shop'; SET TimeZone = 'Asia/Tokyo'")
    sql = "SELECT k, hour(to_timestamp(k)) FROM t WHERE k >= $least"
    with connection.partitions(sql, {"least": 1}) as parts:
        connection.execute("RESET TimeZone; RESET search_path")
        assert len(parts) == 4
        assert rows_of(parts) == Counter([(1, 9), (2, 9)])


@pytest.mark.parametrize(
    ("before", "sql", "expected"),
    [
        ("BEGIN; DELETE FROM t WHERE k > 1", "SELECT k FROM t", [0, 1]),
        ("BEGIN; INSERT INTO t VALUES (-1, 0, '')", "SELECT k FROM t WHERE k < 1", [-1, 0]),
        ("CREATE TEMP TABLE t AS SELECT 5 AS k", "SELECT k FROM t", [5]),
        ("CREATE MACRO total() AS (SELECT count(*) FROM t)", "SELECT total() FROM t WHERE k < 2", [500, 500]),
        ("CREATE VIEW v AS SELECT k FROM t WHERE k < 2; CREATE TEMP TABLE t (k INT)", "FROM v", [0, 1]),
        ("CREATE TEMP VIEW v AS SELECT k FROM t WHERE k < 2", "FROM v", [0, 1]),
    ],
)
def test_a_query_on_session_local_data_has_one_partition(connection, before, sql, expected):
    connection.execute(before)
    with connection.partitions(sql) as parts:
        assert rows_of(parts) == Counter((one,) for one in expected)
        assert [part.shard for part in parts] == [None]


def test_partitions_use_the_transactions_snapshot_if_it_has_one(connection):
    connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t")
    with connection.duplicate() as other:
        other.execute("DELETE FROM t WHERE k >= 100")
    assert rows_of(connection.partitions("FROM t")).total() == 500
    connection.execute("COMMIT; BEGIN; SELECT count(*) FROM t")
    parts = connection.partitions("FROM t")
    connection.commit()
    assert (len(parts), rows_of(parts).total()) == (4, 100)


def test_no_partition_sees_a_partial_transaction(connection):
    connection.execute("CREATE TABLE a SHARD BY HASH (id) AS SELECT range AS id, 0 AS balance FROM range(20)")
    over = threading.Event()

    def transfer():
        with connection.duplicate() as other:
            while not over.is_set():
                other.execute("UPDATE a SET balance = balance + CASE WHEN id < 10 THEN 1 ELSE -1 END")

    thread, seen = threading.Thread(target=transfer), set()
    thread.start()
    try:
        while len(seen) < 10:
            with connection.partitions("SELECT abs(balance) FROM a") as parts:
                [((balance,), count)] = rows_of(parts).items()
            assert count == 20
            seen.add(balance)
    finally:
        over.set()
        thread.join()


def test_other_processes_can_read_partitions(shared):
    with (
        shared.partitions("FROM t") as parts,
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool,
    ):
        assert rows_in(*pool.map(Partition.to_arrow_table, parts)) == rows_of(parts)
        parts.close()
        assert state_of(pool.submit(Partition.to_arrow_table, parts[0]).result) == "55000"


@pytest.mark.not_slow
def test_readers_that_stop_early_cost_no_snapshot(connection):
    connection.execute("CREATE TABLE big SHARD BY HASH (k) SHARDS 1 AS SELECT range AS k FROM range(600000)")
    with connection.partitions("FROM big") as [part]:
        for _ in range(2 * snapshots.COPIES):
            assert retry_while_in_use(lambda: next(part.batches())).num_rows
        assert retry_while_in_use(part.to_arrow_table).num_rows == 600000


def retry_while_in_use(read):
    """Retry a read until the server has noticed that earlier readers have disconnected."""
    while True:
        try:
            return read()
        except duckraft.OperationalError as error:
            if error.sqlstate != "55006":
                raise


@pytest.mark.not_slow
def test_a_snapshot_that_errors_have_ended_is_never_replaced_by_a_newer_one(connection):
    with connection.partitions("SELECT v::INTEGER FROM t WHERE k = 3") as [part]:
        connection.execute("UPDATE t SET v = '1'")
        states = [state_of(part.to_arrow_table) for _ in range(snapshots.COPIES + 1)]
    assert states == ["22P02"] * snapshots.COPIES + ["55000"]


def test_partitions_end_when_their_connection_is_closed_not_when_it_is_unreferenced():
    with Database.open() as database, serving(database, LinesConnection) as running:
        connection = duckraft.connect(f"duckraft://127.0.0.1:{running.port}")
        connection.execute("CREATE TABLE t SHARD BY HASH (k) SHARDS 1 AS SELECT 1 AS k")
        [part], [whole] = connection.partitions("FROM t"), connection.partitions("FROM t LIMIT 1")
        del connection
        gc.collect()
        assert rows_of([part, whole]) == Counter({(1,): 2})
        part._connection.close()
    assert database.gateway.sessions.published == {}


@pytest.mark.not_slow
def test_closing_leaves_no_file(tmp_path):
    with duckraft.connect(tmp_path) as connection:
        with connection.partitions("SELECT 1") as parts:
            pickle.dumps(parts)
            assert list(tmp_path.glob("**/partitions-*/*"))
        assert not list(tmp_path.glob("**/partitions-*"))


def test_open_partitions_are_limited_per_session(connection, monkeypatch):
    monkeypatch.setattr(registry, "MAX_OPEN", 2)
    first, _ = connection.partitions("FROM t"), connection.partitions("FROM t")
    assert state_of(lambda: connection.partitions("FROM t")) == "53400"
    first.close()
    assert len(connection.partitions("FROM t")) == 4


@pytest.mark.not_slow
def test_errors_refer_to_the_users_query(shared):
    with pytest.raises(duckraft.ProgrammingError) as caught:
        shared.partitions("SELECT kk FROM t")
    assert (caught.value.sqlstate, caught.value.position) == ("42703", 8)
    for sql, state in {
        "FROM nowhere": "42P01",
        "DELETE FROM t": "42809",
        "FROM t; DELETE FROM t": "42601",
        "FROM t WHERE k = ?": "22023",
        "": "42809",
    }.items():
        assert state_of(lambda sql=sql: shared.partitions(sql)) == state, sql
    assert shared.execute("SELECT count(*) FROM t").fetchall() == [(500,)]


@pytest.mark.not_slow
@pytest.mark.parametrize(
    ("sql", "state"),
    [
        ("PARTITIONS", "42601"),
        ("PARTITIONS OF FROM t", "42601"),
        ("PARTITIONS OF 'FROM t',", "42601"),
        ("PARTITIONS CLOSE 1", "42601"),
        ("PARTITIONS READ '['", "55000"),
        ('PARTITIONS READ \'["x", 0, "", ""]\'', "0A000"),
        ("PARTITIONS KEEP 'x', 'FROM t'", "42501"),
        ("PARTITIONS WRITE 'x'", "55000"),
    ],
)
def test_invalid_partition_statements_are_rejected(shared, sql, state):
    assert state_of(lambda: shared.execute(sql)) == state


def test_creating_and_reading_partitions_requires_authorization():
    with Database.open() as database, serving(database, LinesConnection) as running:
        with database.session() as session:
            for sql in (
                "CREATE TABLE t AS SELECT 1 AS k",
                "CREATE USER root PASSWORD 'secret' SUPERUSER",
                "CREATE USER ada PASSWORD 'secret'",
                "CREATE USER bob PASSWORD 'secret'",
                "GRANT SELECT ON t TO ada",
            ):
                session.execute(sql)
        ada, bob = (
            duckraft.connect(f"duckraft://{name}:secret@127.0.0.1:{running.port}") for name in ("ada", "bob")
        )
        with ada, bob, ada.partitions("FROM t") as parts:
            assert state_of(lambda: bob.partitions("FROM t")) == "42501"
            assert state_of(lambda: bob.partitions("FROM t LIMIT 1")) == "42501"
            assert state_of(lambda: ada.partitions("FROM read_csv('/etc/hostname')")) == "42501"
            assert state_of(lambda: ada.sink("t")) == "42501"
            assert rows_of(parts) == Counter([(1,)])
            assert "secret" not in repr(parts)
            stolen = pickle.loads(pickle.dumps(parts[0]).replace(b"ada", b"bob"))
            assert state_of(stolen.to_arrow_table) == "55000"


def test_each_read_as_a_table_has_the_same_order(shared):
    """Ray resumes a retried task by position, and DuckDB's order of groups and joins depends on its threads."""
    with shared.partitions("SELECT -u.k AS k, sum(n) FROM u GROUP BY u.k") as parts:
        keys = parts[0].to_arrow_table()["k"].to_pylist()
        assert keys == sorted(keys)
        assert keys == sorted(parts[0].to_arrow_table(ordered=False)["k"].to_pylist())
    with shared.partitions("SELECT k FROM t ORDER BY k DESC LIMIT 3") as (whole,):
        assert whole.to_arrow_table()["k"].to_pylist() == [499, 498, 497]
