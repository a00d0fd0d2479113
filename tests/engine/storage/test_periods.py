"""A large table is sorted in periods by a load, by OPTIMIZE TABLE and on replicas, and compaction keeps them."""

from __future__ import annotations

from itertools import pairwise

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml import load
from duckraft.engine.dml.batches import evaluation
from duckraft.engine.storage import periods
from duckraft.engine.storage.compaction import merge, policy, service
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.cluster.replication.in_process import Members, others
from tests.engine.gateway.support import error_of, rows

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, tenant INT, made {kind}) SHARD BY HASH (id) SORTED BY ({key})"
USUAL = TABLE.format(kind="TIMESTAMP", key="tenant, made")
LOAD = (
    "INSERT INTO t SELECT i, i % 7, TIMESTAMP '1969-12-01' + to_days(i::INT) FROM range({}, {}) r(i)"
    " ORDER BY hash(i)"
)
HALF_AND_QUARTERS = [range(200), range(200, 300), range(300, 400)]
SORTEDNESS = "SELECT rows, sorted_rows, runs FROM duckraft.sort_keys"


@pytest.fixture
def small_periods(monkeypatch):
    monkeypatch.setattr(periods, "MIN_ROWS", 400)
    monkeypatch.setattr(policy, "STEP_ROWS", 50)
    monkeypatch.setattr(merge, "BLOCK_ROWS", 10)
    monkeypatch.setattr(evaluation, "MAX_INSERTED_ROWS", 0)
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    monkeypatch.setattr(service, "_STEP_SLEEP_FACTOR", 0)


@pytest.fixture
def session(tmp_path, small_periods):
    with Database.open(tmp_path, shards=1) as database:
        yield database.session()


def stored_runs(run):
    """Return the IDs of each stretch of rows whose tenants ascend, as a range if they form one."""
    stored = run("SELECT tenant, id FROM t ORDER BY rowid")
    ends = [at for at in range(1, len(stored)) if stored[at][0] < stored[at - 1][0]]
    runs = [sorted(id_ for _, id_ in stored[start:end]) for start, end in pairwise([0, *ends, len(stored)])]
    return [span if [*(span := range(ids[0], ids[-1] + 1))] == ids else ids for ids in runs]


def runs_in(session):
    return stored_runs(lambda sql: rows(session, sql))


def moved_by(session, sql):
    compactor = session.context.gateway.compactor
    before = compactor.moved_rows
    session.execute(sql)
    return compactor.moved_rows - before


@pytest.mark.parametrize("kind", ["DATE", "TIMESTAMP", "TIMESTAMPTZ", "TIMESTAMP_S", "TIMESTAMP_NS"])
def test_a_load_ends_in_periods_and_leaves_nothing_to_optimize(session, kind):
    session.execute(TABLE.format(kind=kind, key="tenant, made DESC"))
    assert session.execute(LOAD.format(0, 400)).rowcount == 400
    assert runs_in(session) == HALF_AND_QUARTERS
    assert moved_by(session, "OPTIMIZE TABLE t") == 0


@pytest.mark.parametrize(
    ("key", "count"), [("tenant, made", 399), ("tenant", 400), ("tenant, id", 400)], ids=str
)
def test_a_small_table_or_one_without_a_time_in_its_key_is_one_run(session, key, count):
    session.execute(TABLE.format(kind="TIMESTAMP", key=key))
    session.execute(LOAD.format(0, count))
    assert runs_in(session) == [range(count)]


def test_a_load_keeps_the_values_of_every_type_in_any_order_of_columns(session):
    values = {
        **dict.fromkeys(("UTINYINT", "HUGEINT", "UHUGEINT", "FLOAT", "DECIMAL(20, 2)", "BOOLEAN"), "i % 200"),
        **dict.fromkeys(("VARCHAR", "BLOB"), "repeat('x', i % 30)"),
        "JSON": "json_array(i)",
        "UUID": "md5(i::TEXT)",
        "TIME": "'01:02:03'",
        "INTERVAL": "to_days(i::INT)",
        "ENUM('b', 'a')": "['a', 'b'][i % 3]",
    }
    columns = ", ".join(f"c{at} {kind}" for at, kind in enumerate(values))
    session.execute(TABLE.format(kind=f"TIMESTAMPTZ, {columns}", key="tenant, made"))
    others = ", ".join(f"CAST({value} AS {kind}) c{at}" for at, (kind, value) in enumerate(values.items()))
    given = f"SELECT {others}, to_timestamp(i * 86400) made, i id, i % 7 tenant FROM range(400) r(i)"
    session.execute(f"INSERT INTO t BY NAME {given}")
    assert runs_in(session) == HALF_AND_QUARTERS
    texts = "SELECT COLUMNS('^c')::TEXT FROM ({}) ORDER BY id"
    assert rows(session, texts.format("FROM t")) == rows(session, texts.format(given))


def test_a_load_into_a_larger_table_is_one_run(session):
    for sql in (USUAL, LOAD.format(0, 800), LOAD.format(800, 1200)):
        session.execute(sql)
    assert runs_in(session) == [range(400), range(400, 600), range(600, 800), range(800, 1200)]


@pytest.mark.parametrize(
    "made", ["NULL", "'infinity'", "'-infinity'", "'5000000-01-01'", "'2026-01-01'", "'0001-01-01 (BC)'"]
)
@pytest.mark.parametrize("odd_rows", [150, 400])
def test_no_time_is_lost_between_the_periods(session, made, odd_rows):
    session.execute(TABLE.format(kind="DATE", key="tenant, made"))
    given = (
        f"SELECT i, i % 7, if(i < {odd_rows}, {made}::DATE, DATE '2020-01-01' + i::INT) FROM range(400) r(i)"
    )
    for sql in (f"INSERT INTO t {given}", "UPDATE t SET tenant = tenant WHERE id = 3", "OPTIMIZE TABLE t"):
        session.execute(sql)
        assert rows(session, f"SELECT count(*) FROM (FROM t INTERSECT ALL {given})") == [(400,)]
        assert rows(session, "SELECT count(*) FROM t") == [(400,)]
    assert moved_by(session, "OPTIMIZE TABLE t") == 0


def test_a_load_inserts_only_its_own_rows_of_those_that_a_transaction_has_logged(session, monkeypatch):
    monkeypatch.setattr("duckraft.engine.transactions.writer.LARGE_BYTES", 1000)
    for sql in (
        USUAL,
        "BEGIN",
        LOAD.format(0, 400),
        LOAD.format(400, 401),
        LOAD.format(401, 900),
        "SAVEPOINT s",
        LOAD.format(900, 2000),
        "ROLLBACK TO s",
        LOAD.format(900, 2100),
        "COMMIT",
    ):
        session.execute(sql)
    assert rows(session, "SELECT id FROM t ORDER BY id") == [(at,) for at in range(2100)]


def test_a_load_that_fails_in_its_last_period_changes_nothing(session):
    session.execute(USUAL.replace("tenant INT", "tenant INT CHECK (tenant < 7 OR id < 399)"))
    assert error_of(session, LOAD.format(0, 400).replace("i % 7", "i")).sqlstate == "23514"
    session.execute(LOAD.format(0, 400))
    assert runs_in(session) == HALF_AND_QUARTERS


def test_optimize_chooses_the_periods_again(session):
    for sql in (USUAL, LOAD.format(0, 300), "CHECKPOINT", LOAD.format(300, 400)):
        session.execute(sql)
    assert moved_by(session, "OPTIMIZE TABLE t") == 400
    assert runs_in(session) == HALF_AND_QUARTERS
    session.execute(LOAD.format(400, 480))
    assert moved_by(session, "OPTIMIZE TABLE t") == 480
    assert runs_in(session) == [range(240), range(240, 360), range(360, 480)]


@pytest.mark.usefixtures("small_periods")
def test_a_database_without_a_wal_gets_periods_from_optimize():
    with Database.open(shards=1) as database:
        for sql in (USUAL, LOAD.format(0, 400), "OPTIMIZE TABLE t"):
            database.session().execute(sql)
        assert runs_in(database.session()) == HALF_AND_QUARTERS


@pytest.mark.usefixtures("small_periods")
def test_a_group_has_periods(tmp_path):
    with Database.open(tmp_path, shards=1) as east, Database.open(shards=1) as home:
        home.gateway.groups = InProcess({"east": east})
        for sql in (USUAL.replace("SORTED", "ON GROUPS (east) SORTED"), LOAD.format(0, 400)):
            home.session().execute(sql)
        assert runs_in(east.session()) == HALF_AND_QUARTERS


@pytest.mark.usefixtures("small_periods")
def test_a_replica_has_the_periods_of_its_primary(tmp_path, monkeypatch):
    monkeypatch.setattr(load, "CHUNK_BYTES", 1000)
    monkeypatch.setattr(load, "_MIN_BYTES", 1000)
    with Members(tmp_path, count=2, shards=1) as members:
        primary = members.primary()
        (replica,) = others(members, primary)
        primary.run(USUAL)
        primary.run(LOAD.format(0, 400).removesuffix(" ORDER BY hash(i)"))
        replica.caught_up()
        assert stored_runs(replica.run) == stored_runs(primary.run) == HALF_AND_QUARTERS
        assert replica.failures == []


@pytest.mark.slow
def test_a_query_of_recent_rows_skips_the_older_periods_while_rows_arrive(tmp_path, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    monkeypatch.setattr(service, "_STEP_SLEEP_FACTOR", 0)
    insert = "INSERT INTO t SELECT i, hash(i) % 999, make_timestamp(i * 10_000_000) FROM range({}, {}) r(i)"
    with Database.open(tmp_path, shards=1) as database:
        session, compactor = database.session(), database.gateway.compactor
        for sql in (USUAL, insert.format(0, 1_000_000)):
            session.execute(sql)
        assert rows(session, SORTEDNESS) == [(1_000_000, 1_000_000, 3)]
        assert compactor._visit(0)
        assert moved_by(session, "OPTIMIZE TABLE t") == compactor.moved_rows == 0
        for end in range(1_100_000, 2_000_000, 100_000):
            session.execute(insert.format(end - 100_000, end))
            assert compactor._visit(0)
            query = f"SELECT sum(id) FROM t WHERE made > make_timestamp({(end - 150_000) * 10_000_000})"
            (scan,) = (line for (line,) in rows(session, f"EXPLAIN ANALYZE {query}") if "scan of" in line)
            assert int(scan.split()[3].replace(",", "")) < 0.45 * end
            assert rows(session, SORTEDNESS)[0][2] <= 5
