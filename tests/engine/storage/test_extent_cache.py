"""The extent cache saves queries, follows every kind of commit, and stays within its limit."""

import threading
from functools import partial
from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.storage import extent_cache, extents, key_map
from duckraft.engine.storage.compaction.steps import ShardSteps
from duckraft.engine.storage.row_reader import RowReader
from tests.support.waiting import until

pytestmark = pytest.mark.usefixtures("rows_stay_pending")

ROWS = 40
TOUCH = f"UPDATE t SET v = v + 1 FROM range({ROWS}) AS r(i) WHERE id = 'k' || i RETURNING id, v"
READ = f"INSERT INTO t (id) SELECT 'k' || range FROM range({ROWS}) ON CONFLICT DO UPDATE SET v = t.v + 1 WHERE t.v < 0"


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    with Database.open(tmp_path_factory.mktemp("extents"), shards=1) as database:
        database.gateway.compactor.close()
        yield database


@pytest.fixture
def session(database, monkeypatch):
    monkeypatch.setattr(extent_cache, "QUERY_COST", 10**12)
    monkeypatch.setattr(extents, "_MAPPED_BYTES", 1)
    monkeypatch.setattr(key_map, "SMALL_ROWS", 1)
    with database.session() as session:
        yield session
        session.execute("DROP TABLE t")
    assert store_of(session).extents.size_bytes == 0


def fill(cache):
    """Do the flusher's work at once, so that a test need not wait for it."""
    while cache.is_due:
        cache.fill()


def store_of(session):
    return session.context.gateway.transactions.stores[0]


def create(session, value="0", kind="INT"):
    session.execute(f"CREATE TABLE t (id TEXT PRIMARY KEY, v INT, other {kind})")
    session.execute(f"INSERT INTO t SELECT 'k' || range, range, {value} FROM range({ROWS})")
    store = store_of(session)
    store.memtable.flush()
    store.extents.on_due = partial(fill, store.extents)


def queries_by_rowid(session, sql):
    with (
        patch.object(RowReader, "follow"),  # The background flusher's queries are not the statement's.
        patch.object(duck, "arrow_stream", wraps=duck.arrow_stream) as streamed,
        patch.object(duck, "execute", wraps=duck.execute) as executed,
    ):
        session.execute(sql).fetchall()
    return [
        call.args[1] for call in streamed.mock_calls + executed.mock_calls if "WHERE rowid" in call.args[1]
    ]


def warm(session):
    assert queries_by_rowid(session, READ)
    assert not queries_by_rowid(session, READ)


def check_old_rows(session):
    store_of(session).memtable.flush()  # Pending rows would hide an outdated extent.
    expected = sorted(session.execute("SELECT id, v + 1 FROM t").fetchall())
    for _ in range(2):  # The first read may repair an extent for the second.
        session.execute("BEGIN")
        found = sorted(session.execute(TOUCH).fetchall())
        assert session.context.execution.is_batch
        session.execute("ROLLBACK")
        assert found == expected


@pytest.mark.parametrize(
    "script",
    [
        "UPDATE t SET v = v * 2",
        "/* first */ UPDATE main.T SET v = 7 WHERE v > 5",
        "WITH u AS (UPDATE t SET v = 7 RETURNING id) SELECT count(*) FROM u",
        "DELETE FROM t WHERE v % 3 = 0",
        "DELETE FROM t WHERE id IN (SELECT unnest(['k1', 'k2']))",
        "TRUNCATE t",
        "SET fast_path = off; INSERT OR REPLACE INTO t VALUES ('k1', 99, 0); RESET fast_path",
        "BEGIN; UPDATE t SET v = 7; PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p'",
        "ALTER TABLE t ALTER v TYPE INT USING v + 5",
        "DELETE FROM t WHERE v > 9; VACUUM t; CHECKPOINT; INSERT INTO t VALUES ('k30', 1, 1)",
        TOUCH,
    ],
)
def test_a_batch_sees_each_kind_of_commit(session, script):
    create(session)
    warm(session)
    for sql in script.split(";"):
        session.execute(sql)
    check_old_rows(session)


@pytest.mark.parametrize("sql", ["UPDATE t SET v = v + 100 WHERE id = '{}'", "DELETE FROM t WHERE id = '{}'"])
def test_a_point_write_reads_an_extent_and_outdates_only_its_row(session, sql):
    create(session)
    for key in ("none", "neither"):
        session.execute(sql.format(key))
    warm(session)
    assert not queries_by_rowid(session, sql.format("k1"))
    store_of(session).memtable.flush()
    session.execute(sql.format("no more"))  # This brings the key map up to date.
    assert not queries_by_rowid(session, sql.format("k2"))
    assert session.execute("SELECT count(*) FROM t WHERE v IN (1, 2)").fetchall() == [(0,)]
    check_old_rows(session)


def test_a_flush_that_deletes_by_key_outdates_the_extents(session, monkeypatch):
    monkeypatch.setattr(RowReader, "deleted_by", lambda *_: None)  # As after a collision of hashes.
    create(session)
    warm(session)
    session.execute("DELETE FROM t WHERE id IN (SELECT unnest(['k1', 'k2']))")
    store_of(session).memtable.flush()
    check_old_rows(session)


def test_no_statement_waits_for_a_copy(session, monkeypatch):
    def read_extent(*arguments):
        has_begun.set()
        may_end.wait()
        return real(*arguments)

    create(session)
    cache, real = store_of(session).extents, extents.read_extent
    has_begun, may_end = threading.Event(), threading.Event()
    monkeypatch.setattr(cache, "on_due", session.context.gateway.transactions.flusher.wake)
    monkeypatch.setattr(extents, "read_extent", read_extent)
    try:
        assert queries_by_rowid(session, READ)
        assert has_begun.wait(60)
        assert queries_by_rowid(session, READ)
    finally:
        may_end.set()
    until(lambda: cache.size_bytes, "an extent")
    assert not queries_by_rowid(session, READ)


def test_a_write_to_another_table_keeps_the_extents(session):
    session.execute("CREATE TABLE IF NOT EXISTS u AS SELECT 1 AS v")
    create(session)
    warm(session)
    session.execute("UPDATE u SET v = v + 1")
    assert store_of(session).extents.size_bytes


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("BLOB", "encode(range::TEXT)"),
        ("ENUM ('a', 'b')", "'b'"),
        ("TIMESTAMPTZ", "'infinity'"),
        ("STRUCT(a TEXT[], b BOOL)", "{a: [range::TEXT], b: true}"),
        ("INTERVAL", "to_months(range)"),
        ("UUID", "uuid()"),
    ],
)
def test_values_pass_through_an_extent_unchanged(session, kind, value):
    create(session, value, kind)
    expected = session.execute("SELECT id, v + 1, other::TEXT FROM t ORDER BY id").fetchall()
    warm(session)
    assert not queries_by_rowid(session, TOUCH)
    assert session.context.execution.is_batch
    assert session.execute("SELECT id, v, other::TEXT FROM t ORDER BY id").fetchall() == expected


def test_rows_with_long_values_are_not_copied(session):
    create(session, "[repeat('x', 20_000)]", "TEXT[]")
    check_old_rows(session)
    assert store_of(session).extents.size_bytes == 0


def test_a_full_disk_fails_no_statement(session):
    create(session)
    with patch.object(extents.Extent, "move_to", side_effect=OSError("full")) as move:
        check_old_rows(session)
    assert move.called


def test_a_table_that_does_not_fit_causes_no_churn(session, monkeypatch):
    create(session)
    cache = store_of(session).extents
    monkeypatch.setattr(extent_cache, "EXTENT_ROWS", ROWS // 4)
    monkeypatch.setattr(extent_cache, "QUERY_COST", extent_cache._COPY_COST)
    monkeypatch.setattr(cache, "limit_bytes", lambda: 450)
    with patch.object(extents, "read_extent", wraps=extents.read_extent) as copy:
        for _ in range(20):
            session.execute(READ)
    assert copy.call_count == 2
    assert 0 < cache.size_bytes <= 450
    first_rows = READ.replace(f"range({ROWS})", f"range({ROWS // 4})")
    assert not [queries_by_rowid(session, first_rows) for _ in range(4)][-1], "an idle extent is evicted"
    check_old_rows(session)


def test_flushed_rows_are_copied_only_while_their_predecessors_are_read(session):
    def flush():
        session.execute(TOUCH).fetchall()
        store.memtable.flush()
        store.rows.follow(store.key_maps.of(("main", "t")))

    create(session)
    warm(session)
    store = store_of(session)
    flush()
    assert not queries_by_rowid(session, READ)
    session.execute("INSERT INTO t SELECT 'other' || range, 0, 0 FROM range(3)")
    for is_copied in (True, False):
        session.execute(f"INSERT INTO t VALUES ('{is_copied}', 0, 0), ('{is_copied}!', 0, 0)")
        store.memtable.flush()
        with patch.object(extents, "read_extent", wraps=extents.read_extent) as copy:
            store.rows.follow(store.key_maps.of(("main", "t")))
        assert copy.called == is_copied


def test_a_compaction_step_leaves_the_other_rows_readable(session):
    create(session)
    warm(session)
    store = store_of(session)
    name = store.key_maps.of(("main", "t")).name
    assert (
        ShardSteps(session.context.gateway.transactions, store).move(name, [range(3)], lambda ready: ready())
        == 3
    )
    session.execute(
        READ.replace("SELECT 'k' || range", "SELECT 'none' || range")
    )  # This extends the key map.
    assert not queries_by_rowid(session, READ.replace(f"range({ROWS})", f"range(3, {ROWS})"))
    session.execute("DELETE FROM t WHERE id LIKE 'none%'")
    check_old_rows(session)


def test_shards_without_keys_leave_their_space_to_the_others():
    with Database.open(shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE keyed (id INT PRIMARY KEY, v INT)")
        session.execute(
            "CREATE INCREMENTAL MATERIALIZED VIEW sums AS SELECT v, count(*) n FROM keyed GROUP BY v"
        )

        def shares():
            catalog = database.gateway.catalog
            return [extent_cache.share_of_shard(catalog, shard.number) for shard in catalog.shards]

        assert shares() == [0, 0.5, 0.5, 0]
        session.execute("CREATE TABLE small (id INT PRIMARY KEY) REFERENCE")
        assert shares() == pytest.approx([1 / 9, 4 / 9, 4 / 9, 0])
