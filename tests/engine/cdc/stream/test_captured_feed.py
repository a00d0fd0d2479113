"""Rows are captured for every kind of operation, either at commit or by replay on a copy."""

from __future__ import annotations

import threading
from collections import Counter

import pytest

from duckraft.engine.cdc.stream.copies import ReplayFeed
from duckraft.engine.gateway.participants import affected_rows

from . import model
from .consumer import archived, changes_since, current_position, run

KEYED = "CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (id)"


@pytest.fixture
def without_scans(monkeypatch):
    monkeypatch.setattr(affected_rows, "all_rows", lambda table: pytest.fail(f"all of {table} is looked at"))


@pytest.fixture(params=["captured", "replayed"])
def begin(request, monkeypatch):
    """Provide a function that returns the position from which a test follows some tables."""
    if request.param == "replayed":
        return lambda connection, *_: current_position(connection)
    monkeypatch.setattr(ReplayFeed, "__init__", lambda *_: pytest.fail("a copy is made"))
    return current_position


@pytest.mark.slow
@pytest.mark.parametrize("is_captured", [False, True])
def test_a_disconnected_subscriber_sees_each_table_state_once(tmp_path, is_captured):
    assert model.check(2, tmp_path, steps=40, is_captured=is_captured) > 10


@pytest.mark.slow
@pytest.mark.usefixtures("without_scans")
def test_each_kind_of_write_is_captured_without_a_full_scan(tmp_path, begin):
    steps = {
        "INSERT INTO t VALUES (1, 'a'), (2, 'b')": [("insert", (1, "a")), ("insert", (2, "b"))],
        "UPDATE t AS x SET v = v || '!' WHERE x.id = 1 RETURNING *": [("update", (1, "a"), (1, "a!"))],
        "UPDATE t SET v = v": None,
        "INSERT OR IGNORE INTO t VALUES (1, 'no'), (3, 'c')": [("insert", (3, "c"))],
        "INSERT OR REPLACE INTO t VALUES ('3', 'C')": [("update", (3, "c"), (3, "C"))],
        "INSERT INTO t SELECT range, 'n' FROM range(3, 5) ON CONFLICT DO UPDATE SET v = excluded.v": [
            ("update", (3, "C"), (3, "n")),
            ("insert", (4, "n")),
        ],
        "UPDATE t SET id = 40 WHERE id = 4": [("delete", (4, "n")), ("insert", (40, "n"))],
        "MERGE INTO t USING (VALUES (1), (2), (5)) s(i) ON id = i WHEN MATCHED AND i = 1 THEN DELETE"
        " WHEN MATCHED THEN UPDATE SET v = 'm' WHEN NOT MATCHED THEN INSERT VALUES (i, NULL)": [
            ("delete", (1, "a!")),
            ("update", (2, "b"), (2, "m")),
            ("insert", (5, None)),
        ],
        "DELETE FROM t WHERE id > (SELECT min(id) FROM t) AND v = 'n'": [
            ("delete", (3, "n")),
            ("delete", (40, "n")),
        ],
        "TRUNCATE t": [("delete", (2, "m")), ("delete", (5, None))],
    }
    with archived(tmp_path, KEYED) as connection:
        start = begin(connection, "t")
        run(connection, *steps)
        assert changes_since(connection, start, "t") == [changes for changes in steps.values() if changes]


@pytest.mark.usefixtures("without_scans")
def test_an_upsert_matches_on_any_key_and_generated_columns_are_omitted(tmp_path, begin):
    table = (
        "CREATE TABLE t (id INTEGER PRIMARY KEY, number AS (mail::INTEGER), mail VARCHAR UNIQUE) REFERENCE"
    )
    with archived(tmp_path, table, "INSERT INTO t VALUES (1, '5')") as connection:
        start = begin(connection, "t")
        connection.execute(
            "INSERT INTO t VALUES (?, ?) ON CONFLICT (mail) DO UPDATE SET mail = ?", [7, "5", "6"]
        )
        run(connection, *["ALTER TABLE t DROP number"] * (begin is not current_position), "DELETE FROM t")
        assert changes_since(connection, start, "t") == [
            [("update", (1, "5"), (1, "6"))],
            [("delete", (1, "6"))],
        ]


@pytest.mark.slow
def test_trigger_and_foreign_key_effects_are_part_of_the_transaction(tmp_path, begin):
    with archived(
        tmp_path,
        KEYED,
        "CREATE SCHEMA s",
        "CREATE TABLE s.t (parent INTEGER REFERENCES main.t ON DELETE CASCADE, n INTEGER) SHARD BY HASH (n)",
        "CREATE TABLE gone (id INTEGER)",
        "CREATE TRIGGER noting AFTER DELETE ON t REFERENCING OLD TABLE AS o INSERT INTO gone SELECT id FROM o",
        "INSERT INTO t VALUES (1, 'a')",
        "INSERT INTO s.t VALUES (1, 5), (1, 5)",
    ) as connection:
        start = begin(connection, "t", "s.t", "gone")
        run(connection, "DELETE FROM t")
        assert changes_since(connection, start, "t", "s.t", "gone") == [
            [("delete", (1, "a")), ("delete", (1, 5)), ("delete", (1, 5)), ("insert", (1,))]
        ]


def test_columns_may_have_any_name(tmp_path, begin):
    table = 'CREATE TABLE "a.b" (rowid INTEGER PRIMARY KEY, change INTEGER, _kind VARCHAR)'
    with archived(tmp_path, table, 'CREATE TABLE a ("b.c" INTEGER, number INTEGER)') as connection:
        start = begin(connection, '"a.b"', "a")
        run(connection, """INSERT INTO "a.b" VALUES (1, 1, 'x')""", 'UPDATE "a.b" SET change = 2')
        run(connection, "INSERT INTO a VALUES (3, 4)")
        with connection.subscribe('"a.b"', "a", after=start, until_now=True) as subscription:
            assert [(change.table, change.new) for one in subscription for change in one] == [
                ('"a.b"', {"rowid": 1, "change": 1, "_kind": "x"}),
                ('"a.b"', {"rowid": 1, "change": 2, "_kind": "x"}),
                ("a", {"b.c": 3, "number": 4}),
            ]


@pytest.mark.slow
def test_concurrent_small_inserts_stay_ordered_and_atomic(tmp_path, begin):
    def write(own, name):
        with own:
            for number in range(0, 200, 2):
                own.execute("INSERT INTO t VALUES (?, ?), (?, ?)", [number, name, number + 1, name])

    with archived(tmp_path, "CREATE TABLE t (n INTEGER, who VARCHAR) SHARD BY HASH (n)") as connection:
        start = begin(connection, "t")
        threads = [threading.Thread(target=write, args=(connection.duplicate(), name)) for name in "abc"]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        counts = Counter()
        for changes in changes_since(connection, start, "t"):
            for who in "abc":
                numbers = sorted(row[0] for _, row in changes if row[1] == who)
                assert numbers == list(range(counts[who], counts[who] + len(numbers)))
                assert len(numbers) % 2 == 0
                counts[who] += len(numbers)
        assert counts == dict.fromkeys("abc", 200)


@pytest.mark.parametrize("count", [1, 100_000])
def test_a_prepared_transaction_is_emitted_at_its_commit(tmp_path, begin, count):
    with archived(tmp_path, KEYED) as connection:
        begin(connection, "t")
        load = f"INSERT INTO t SELECT range, md5(range::VARCHAR) FROM range({count})"
        run(connection, "BEGIN", load, "PREPARE TRANSACTION 'kept'", "BACKUP")
        start = current_position(connection)
        run(connection, "COMMIT PREPARED 'kept'", "BEGIN", "DELETE FROM t", "PREPARE TRANSACTION 'lost'")
        run(connection, "ROLLBACK PREPARED 'lost'")
        assert [len(changes) for changes in changes_since(connection, start, "t")] == [count]


def test_point_writes_keep_the_fast_path_and_savepoints_roll_back_captured_rows(tmp_path, begin):
    with archived(tmp_path, "CREATE TABLE t (v DECIMAL(4, 1), id INTEGER PRIMARY KEY)") as connection:
        start = begin(connection, "t")
        run(connection, *(f"INSERT INTO t VALUES (0.5, {key})" for key in range(3)), "BEGIN")
        assert "write set" in str(connection.execute("EXPLAIN UPDATE t SET v = 1 WHERE id = 1").fetchall())
        run(connection, "UPDATE t SET v = 1 WHERE id = 0", "SAVEPOINT s", "UPDATE t SET v = 2 WHERE id = 1")
        run(connection, "ROLLBACK TO s", "COMMIT", "UPDATE t SET v = 3 WHERE id = 2")
        assert [change for changes in changes_since(connection, start, "t") for change in changes] == [
            *(("insert", (0.5, key)) for key in range(3)),
            ("update", (0.5, 0), (1, 0)),
            ("update", (0.5, 2), (3, 2)),
        ]


def test_a_table_whose_name_the_wal_lowercases_is_followed(tmp_path, begin):
    with archived(tmp_path, 'CREATE TABLE "Ä" (id INTEGER PRIMARY KEY)') as connection:
        start = begin(connection, '"Ä"')
        run(connection, *(f'INSERT INTO "Ä" VALUES ({number})' for number in range(3)))
        assert changes_since(connection, start, '"Ä"') == [[("insert", (number,))] for number in range(3)]
