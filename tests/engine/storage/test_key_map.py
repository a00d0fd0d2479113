"""Key maps stay complete whatever happens to the rows, and statements that use them give DuckDB's results."""

from __future__ import annotations

import shutil

import duckdb
import numpy as np
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.storage import hash_runs, key_map
from duckraft.engine.storage.compaction import service
from tests.engine.gateway.support import error_of, rows
from tests.support.configurations.groups import with_groups
from tests.support.pending_rows import flush
from tests.support.waiting import until

SETUP = (
    "CREATE TABLE t (id BIGINT PRIMARY KEY, tag VARCHAR, v INT)",
    "CREATE INDEX by_tag ON t (tag)",
    "INSERT INTO t SELECT i, i // 2, 0 FROM range(400) r(i)",
)


@pytest.fixture(autouse=True)
def lookups(monkeypatch):
    """Give small tables key maps that are verified on every use, and return the candidates looked up."""
    monkeypatch.setattr(key_map, "SMALL_ROWS", 1)
    monkeypatch.setattr(key_map, "VERIFY", True)
    found, candidates = [], key_map.KeyMap.candidates

    def recorded(self, hashes):
        found.append(candidates(self, hashes))
        return found[-1]

    monkeypatch.setattr(key_map.KeyMap, "candidates", recorded)
    return found


def fill(session):
    for sql in SETUP:
        session.execute(sql)
    rows(session, "SELECT sum(v) FROM t")


def outcome(connection, sql):
    try:
        found = connection.execute(sql).fetchall()
    except (Error, duckdb.Error) as error:
        return "duplicate" if "uplicate key" in str(error) else repr(error)
    return sorted(found) if "SELECT" in sql.split("(")[0] or "RETURNING" in sql else None


def check_like_duckdb(session, statements):
    with duckdb.connect() as reference:
        for sql in statements:
            assert outcome(session, sql) == outcome(reference, sql) or sql in SETUP, sql


@pytest.mark.slow
@pytest.mark.sql
def test_lookups_follow_updates_of_keys_and_ddl(session):
    reads = ["SELECT * FROM t WHERE tag = '7'", "SELECT id, v + 1 FROM t WHERE id IN (14, 1014, 15)"]
    writes = [
        "UPDATE t SET tag = '7' WHERE id = 100",
        "UPDATE t SET tag = '7' WHERE id = 101",
        "UPDATE t SET id = 1014 WHERE id = 14",
        "UPDATE t SET id = 1014 WHERE id = 15",
        "INSERT INTO t VALUES (3, '7', 1), (14, '7', 1) ON CONFLICT DO UPDATE SET tag = excluded.tag",
        "DROP INDEX by_tag",
        "UPDATE t SET tag = '7' WHERE id = 200",
        "ALTER TABLE t ALTER tag TYPE VARCHAR USING replace(tag, '8', '7')",
        "CREATE INDEX by_tag ON t (tag)",
        "DELETE FROM t WHERE tag = '7' AND id > 100 RETURNING id",
        "INSERT INTO t VALUES (15, 'x', 0)",
    ]
    check_like_duckdb(session, [*SETUP, *reads, *(sql for write in writes for sql in (write, *reads))])


@pytest.mark.sql
@pytest.mark.parametrize(
    "sql",
    [
        "SELECT v + 1 FROM t WHERE id = 7",
        "SELECT count(*) FROM t WHERE tag = '7' AND v = 0",
        "UPDATE t SET v = abs(v) WHERE tag = '7'",
        "INSERT INTO t SELECT 7, 'x', 1 ON CONFLICT DO NOTHING",
    ],
)
def test_a_statement_by_key_reads_only_its_rows(database_with, lookups, sql):
    rows(session := database_with(fill).session(), "SET fast_path = off")
    rows(session, sql)
    lookups = [one for one in lookups if one.table.endswith('"t"')]
    assert all(one.covered for one in lookups)
    assert 1 <= len({(one.table, rowid) for one in lookups for rowid in one.rowids}) <= 2


def test_conditions_that_match_other_values_are_not_narrowed(session):
    conditions = [
        "tag = 7",
        "id = 7.0",
        "id = 7 OR v = 0",
        "NOT id = 7",
        "id = 7 IS NOT TRUE",
        "(id = 7) = false",
        "v BETWEEN 0 AND id = 1::BOOLEAN",
        "id = 3 + 4",
        "id = v",
        "id NOT IN (7)",
        "tag = 'A' COLLATE NOCASE",
        "CASE WHEN v = 1 AND id = 7 AND true THEN false ELSE true END",
    ]
    check_like_duckdb(
        session,
        [
            *SETUP,
            "INSERT INTO t VALUES (-1, '07', 0)",
            f"SELECT id FROM t WHERE {conditions[0]}",
            "INSERT INTO t VALUES (-2, 'a', 0)",
            *(f"SELECT id FROM t WHERE {condition}" for condition in conditions[1:]),
            "SELECT * FROM (WITH t AS (SELECT 7 AS id, 5 AS v) SELECT v FROM t WHERE id = 7)",
            "SELECT t.id FROM t JOIN t AS u ON t.id = u.id + 1 WHERE u.id = 7",
            "SELECT v AS id FROM (SELECT v FROM t) AS u WHERE id = 0",
            "SELECT * FROM t AS u(v, tag, id) WHERE id = 0",
            "CREATE TABLE c (id INT PRIMARY KEY, name VARCHAR COLLATE NOCASE)",
            "CREATE INDEX by_name ON c (name)",
            "INSERT INTO c (SELECT i, 'N' || i FROM range(50) r(i))",
            *["SELECT id FROM c WHERE name = 'n7'"] * 2,
        ],
    )


@pytest.mark.sql
def test_a_snapshot_finds_a_row_that_was_deleted_before_the_map_was_built(database):
    fill(reader := database.session())
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    rows(reader, "SELECT sum(v) FROM t")
    database.session().execute("DELETE FROM t WHERE id + 0 = 14")
    assert rows(reader, "SELECT id FROM t WHERE tag = '7' ORDER BY id") == [(14,), (15,)]


def stores_of(database):
    """Return the shards of a database and of its groups."""
    return [store for one in with_groups(database) for store in one.gateway.transactions.stores.values()]


def entries(database):
    """Return the number of entries in the maps of table `t`, on all shards, after a flush."""
    flush(database)
    tables = (store.key_maps.of(("main", "t")) for store in stores_of(database))
    maps = [table.current(key) for table in filter(None, tables) for key in table.keys]
    return sum(sum(known.runs.entry_counts().values()) for known in maps)


def test_maps_shrink_to_their_table_in_the_background(tmp_path, monkeypatch):
    monkeypatch.setattr(service, "PERIOD_S", 0.01)
    with Database.open(tmp_path, shards=1) as database:
        fill(session := database.session())
        with monkeypatch.context() as patch:
            patch.setattr(key_map, "_MAX_ENTRIES_PER_ROW", 100)
            for times in range(1, 4):
                assert entries(database) >= 2 * 400 * times
                session.execute("UPDATE t SET tag = tag")  # This gives each row a new rowid.
        session.execute("VACUUM t")
        session.execute("UPDATE t SET v = 1 WHERE id = 7")
        until(lambda: 2 * 400 <= entries(database) <= 2 * 500)
        assert rows(session, "SELECT id, v FROM t WHERE tag = '3' ORDER BY id") == [(6, 0), (7, 1)]
        assert error_of(session, "INSERT INTO t (id) SELECT 7").sqlstate == "23505"


@pytest.mark.sql
def test_a_snapshot_finds_a_row_whose_entry_was_pruned(database, monkeypatch):
    monkeypatch.setattr(key_map, "_MAX_ENTRIES_PER_ROW", 0)
    fill(reader := database.session())
    assert entries(database) == 2 * 400
    reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    rows(reader, "SELECT sum(v) FROM t")
    database.session().execute("DELETE FROM t WHERE id + 0 = 14")
    for store in stores_of(database):
        store.key_maps.prune()
    assert entries(database) == 2 * 399
    assert rows(reader, "SELECT id FROM t WHERE tag = '7' ORDER BY id") == [(14,), (15,)]


@pytest.mark.sql
def test_vacuum_shrinks_the_maps(database):
    fill(session := database.session())
    assert entries(database) == 2 * 400
    session.execute("DELETE FROM t WHERE id < 300")
    session.execute("VACUUM t")
    assert entries(database) == 2 * 100
    assert error_of(session, "INSERT INTO t (id) SELECT 307").sqlstate == "23505"


def test_a_map_that_is_pruned_during_a_commit_has_the_moved_rows(tmp_path, monkeypatch):
    """DuckDB shows a commit before the maps have counted it. Batches take a key without an entry to be free."""
    monkeypatch.setattr(key_map, "_MAX_ENTRIES_PER_ROW", 0)
    with Database.open(tmp_path, shards=1) as database:
        database.gateway.compactor.close()
        fill(session := database.session())
        maps, missed = database.gateway.transactions.stores[0].key_maps, []
        table, on_commit = maps.of(("main", "t")), maps.on_commit
        assert entries(database) == 2 * 400

        def prune_first(outdated):
            maps.prune()
            missed.extend(400 - sum(table.current(key).runs.entry_counts().values()) for key in table.keys)
            on_commit(outdated)

        monkeypatch.setattr(maps, "on_commit", prune_first)
        session.execute("UPDATE t SET tag = tag")
        assert missed == [0, 0]


def test_a_key_with_few_values_loses_the_segments_without_rows(tmp_path, monkeypatch):
    monkeypatch.setattr(hash_runs, "SEGMENT_BITS", 8)
    monkeypatch.setattr(hash_runs, "_OFFSET", np.uint64(255))
    with Database.open(tmp_path, shards=1) as database:
        database.gateway.compactor.close()
        session = database.session()
        session.execute("CREATE TABLE t (id INT, tag INT)")
        session.execute("CREATE INDEX by_tag ON t (tag)")
        session.execute("INSERT INTO t SELECT i, CASE WHEN i % 256 = 0 THEN i END FROM range(1024) r(i)")
        assert entries(database) == 4
        session.execute("DELETE FROM t WHERE id < 512")
        database.gateway.transactions.stores[0].key_maps.prune()
        assert entries(database) == 2
        assert rows(session, "SELECT id FROM t WHERE tag = 768") == [(768,)]


def test_vacuum_shrinks_the_saved_maps(tmp_path, monkeypatch):
    def saved_bytes():
        return sum(path.stat().st_size for path in tmp_path.rglob("*.run"))

    monkeypatch.setattr(key_map, "KEPT_ROWS", 1)
    monkeypatch.setattr(service, "PERIOD_S", 3600)
    with Database.open(tmp_path, shards=1) as database:
        fill(session := database.session())
        entries(database)
        session.execute("CHECKPOINT")
        assert saved_bytes() == 2 * 400 * 8
        for sql in ("DELETE FROM t WHERE id < 300", "VACUUM t", "CHECKPOINT"):
            session.execute(sql)
        assert saved_bytes() == 2 * 100 * 8


def test_rowids_that_a_checkpoint_frees_are_covered_again(tmp_path):
    with Database.open(tmp_path) as database:
        fill(session := database.session())
        assert error_of(session, "INSERT INTO t (id) SELECT 7").sqlstate == "23505"
        rows(session, "FROM t WHERE tag = '7'")
        for sql in ("DELETE FROM t", "CHECKPOINT", "INSERT INTO t SELECT -i, -i, 0 FROM range(50) r(i)"):
            session.execute(sql)
        assert rows(session, "SELECT id FROM t WHERE tag = '-7'") == [(-7,)]
        assert error_of(session, "INSERT INTO t (id) SELECT -7").sqlstate == "23505"


def test_recovery_uses_a_map_only_if_the_shard_has_the_catalogs_types(tmp_path, lookups):
    with Database.open(tmp_path / "live") as database:
        session = database.session()
        for sql in (
            "CREATE TABLE t (id INT PRIMARY KEY, tag INT, v INT) SHARDS 1",
            "CREATE TABLE u (id INT PRIMARY KEY, tag INT, v INT) SHARDS 1",
            *(f"INSERT INTO {name} SELECT i, i, 0 FROM range(50) r(i)" for name in "tu"),
            "CHECKPOINT",
            "UPDATE u SET v = abs(-1) WHERE id = 9",
            "UPDATE t SET v = 1 WHERE tag = '07'",
            "ALTER TABLE t DROP tag",
            "ALTER TABLE t ADD tag VARCHAR",
            "CREATE INDEX by_tag ON t (tag)",
        ):
            session.execute(sql)
        shutil.copytree(tmp_path / "live", tmp_path / "crashed")
    lookups.clear()
    with Database.open(tmp_path / "crashed") as database:
        assert {tuple(one.rowids) for one in lookups} == {(9,)}
        assert rows(database.session(), "SELECT t.id, u.id FROM t JOIN u USING (v) WHERE v = 1") == [(7, 9)]


@pytest.mark.sql
def test_upserts_that_name_only_the_key_or_a_column_called_excluded(session):
    check_like_duckdb(
        session,
        [
            "CREATE TABLE t (id INT PRIMARY KEY, excluded INT)",
            "INSERT OR REPLACE INTO t VALUES (1, 2), (2, 2)",
            "INSERT INTO t VALUES (1, 5) ON CONFLICT DO UPDATE SET excluded = t.excluded + excluded.excluded",
            "INSERT OR REPLACE INTO t (id) VALUES (1) RETURNING *",
        ],
    )


@pytest.mark.parametrize(
    ("kind", "first", "same"),
    [
        ("DOUBLE", "0.0", "'-0.0'"),
        ("DOUBLE", "'nan'", "'-nan'"),
        ("TIMESTAMPTZ", "'2026-01-01 01:00:00+01'", "'2026-01-01 00:00:00+00'"),
        ("DECIMAL(20,2)", "1.5", "1.50"),
        ("ENUM('a', 'b')", "'b'", "'b'"),
        ("BLOB", "'\\xFF'", "'\\xff'"),
        ("HUGEINT", "0", "0"),
    ],
)
def test_equal_values_are_duplicates_on_every_path(session, kind, first, same):
    session.execute(f"CREATE TABLE k (a INT, b {kind}, UNIQUE (a, b)) SHARD BY HASH (a) SHARDS 1")
    session.execute(f"INSERT INTO k SELECT i, {first} FROM range(9) r(i)")
    for source in (f"SELECT 0, {same}", f"VALUES (0, {same})", f"SELECT 0, {same}"):
        assert error_of(session, f"INSERT INTO k {source}").sqlstate == "23505"
    assert session.execute("INSERT INTO k SELECT 0, NULL FROM range(2)").rowcount == 2
