"""Changes of published tables are followed, or stop the subscription until a refresh adopts them."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error

pytestmark = [pytest.mark.slow, pytest.mark.timed, pytest.mark.sql("embedded", "distributed")]

TABLES = (
    "CREATE TABLE t (id int PRIMARY KEY, v varchar(5), n int); INSERT INTO t VALUES (1, 'a', 1), (2, 'b', 2);"
    "CREATE TABLE log (n int)"
)
STOP = "WITH (on_schema_change = 'stop')"
BEFORE = "INSERT INTO t VALUES (3, 'c', 3); INSERT INTO log VALUES (1)"
AFTER = "INSERT INTO t (id) VALUES (4); DELETE FROM t WHERE id = 2; INSERT INTO log VALUES (2)"


@pytest.mark.parametrize(
    ("change", "is_copied"),
    [
        ("ALTER TABLE t ADD COLUMN x int", False),
        (
            "ALTER TABLE t ADD COLUMN x text[] DEFAULT '{\"a, b\",NULL}'; ALTER TABLE t ALTER x DROP DEFAULT",
            False,
        ),
        ("ALTER TABLE t ALTER v TYPE text", False),
        ("ALTER TABLE t ADD COLUMN x serial", True),
        (
            "ALTER TABLE t ADD COLUMN x int DEFAULT 7; CLUSTER t USING t_pkey; ALTER TABLE t ALTER x DROP DEFAULT",
            True,
        ),
        ("ALTER TABLE t ALTER v TYPE text USING upper(v)", True),
    ],
)
def test_a_change_is_followed_in_the_middle_of_a_transaction(mirror, change, is_copied):
    mirror.subscribe(TABLES)
    mirror.wait()
    mirror.publisher.run(f"{BEFORE}; {change}; {AFTER}")
    mirror.check("t", "log")
    assert mirror.rows("SELECT generation FROM pg_replication.origins") == [(2 if is_copied else 1,)]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ("ALTER TABLE t DROP COLUMN n", 'column "n" was dropped'),
        ("ALTER TABLE t RENAME n TO m", 'column "n" was dropped, renamed'),
        ("ALTER TABLE t DROP COLUMN n; ALTER TABLE t ADD COLUMN n int", 'column "n" was dropped'),
        ("ALTER TABLE t ALTER n TYPE text USING 'n' || n", 'column "n" has another type'),
        ("ALTER TABLE t ALTER id TYPE bigint", 'column "id" has another type'),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey, REPLICA IDENTITY FULL", "primary key or replica identity"),
        (
            "ALTER TABLE t ADD x int; UPDATE t SET x = 1, n = 9; ALTER TABLE t DROP x",
            "other columns for a while",
        ),
    ],
)
def test_other_schema_changes_stop_the_subscription_until_a_refresh(mirror, change, reason):
    mirror.subscribe(TABLES, options=STOP)
    mirror.wait()
    mirror.publisher.run(f"{BEFORE}; {change}; {AFTER}")
    status = mirror.stopped()
    assert reason in status.error
    assert "ALTER SUBSCRIPTION s REFRESH PUBLICATION" in status.hint
    assert mirror.rows("FROM log") == []
    mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    mirror.check("t", "log")
    mirror.publisher.run("DELETE FROM t WHERE id = 1")
    mirror.check("t")


@pytest.mark.sql("embedded")
def test_changes_that_the_stream_does_not_show_are_noticed(mirror):
    mirror.subscribe(TABLES, "TABLE t (id, v), log")
    mirror.rows("ALTER SUBSCRIPTION s SET (on_schema_change = 'stop')")
    mirror.wait()
    mirror.publisher.run("ALTER PUBLICATION p SET TABLE t, log; INSERT INTO t VALUES (3, 'c', 3)")
    mirror.check("t")
    mirror.publisher.run("ALTER PUBLICATION p SET TABLE t WHERE (id > 1), log")
    assert "row filter" in mirror.stopped().error
    mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    mirror.wait()
    assert mirror.rows("SELECT id FROM t ORDER BY id") == [(2,), (3,)]
    mirror.publisher.run("DROP TABLE log; CREATE TABLE log (v text); INSERT INTO log VALUES ('new')")
    assert "it was dropped" in mirror.stopped().error
    mirror.publisher.run("ALTER PUBLICATION p SET TABLE log")
    mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    mirror.check("log")
    mirror.rows("DELETE FROM t")  # It is an ordinary table now.


@pytest.mark.sql("embedded")
@pytest.mark.parametrize(
    "steps",
    [
        [
            "ALTER TABLE t ADD c int",
            "UPDATE t SET c = 7",
            "ALTER PUBLICATION p SET TABLE t (id, v, n, c), moods",
        ],
        [
            "ALTER PUBLICATION p DROP TABLE t",
            "UPDATE t SET n = 9",
            "ALTER PUBLICATION p ADD TABLE t (id, v, n)",
        ],
        ["DROP PUBLICATION p", "UPDATE t SET n = 9", "CREATE PUBLICATION p FOR TABLE t, moods"],
        ["ALTER TYPE mood RENAME VALUE 'a' TO 'z'", "UPDATE moods SET n = 5 WHERE n = 1"],
    ],
    ids=["column list", "table", "publication", "enum"],
)
def test_data_that_was_never_streamed_is_copied_again(mirror, steps):
    mirror.subscribe(
        f"{TABLES}; CREATE TYPE mood AS ENUM ('a'); CREATE TABLE moods AS SELECT n, 'a'::mood FROM t;"
        "ALTER TABLE moods REPLICA IDENTITY FULL",
        "TABLE t (id, v, n), moods",
    )
    mirror.wait()
    mirror.rows("ALTER SUBSCRIPTION s DISABLE")
    for sql in steps:
        mirror.publisher.run(sql)
    mirror.rows("ALTER SUBSCRIPTION s ENABLE")
    mirror.check("t", "moods")


@pytest.mark.parametrize("column", ["id", "n"])
def test_a_refresh_whose_copy_fails_loses_nothing(mirror, column):
    mirror.subscribe(TABLES)
    mirror.wait()
    mirror.rows("ALTER SUBSCRIPTION s DISABLE")
    mirror.publisher.run(
        f"ALTER TABLE t ALTER {column} TYPE timestamp USING to_timestamp(id);"
        f"UPDATE t SET {column} = '294270-01-01' WHERE v = 'a'"
    )
    mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    mirror.rows("ALTER SUBSCRIPTION s ENABLE")
    assert "294270" in mirror.failing().error
    assert mirror.rows("FROM t ORDER BY id") == [(1, "a", 1), (2, "b", 2)]
    mirror.publisher.run(f"UPDATE t SET {column} = '2026-01-01' WHERE v = 'a'")
    mirror.rows("ALTER SUBSCRIPTION s ENABLE")
    mirror.check("t")


def test_a_renamed_table_is_still_found_by_its_old_name(mirror):
    mirror.subscribe(TABLES)
    mirror.wait()
    mirror.publisher.run("ALTER TABLE t RENAME TO u; DELETE FROM u WHERE id = 1")
    mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    mirror.wait()
    assert mirror.rows("FROM t") == [(2, "b", 2)]


@pytest.mark.sql("embedded")
@pytest.mark.parametrize(
    ("here", "there", "message"),
    [
        ("SELECT 1", 'CREATE TABLE t (a int); CREATE TABLE "T" (a int)', "differ only in case"),
        ("SELECT 1", 'CREATE TABLE t (a int, "A" int)', "differ only in case"),
        ("SELECT 1", "CREATE TABLE t (rowid int)", "rowid"),
        ("SELECT 1", "CREATE SCHEMA temp; CREATE TABLE temp.t (a int)", "reserved name"),
        (
            "CREATE TABLE t AS SELECT 1 AS a",
            "CREATE TABLE a (a int); CREATE TABLE t (a int)",
            "already has rows",
        ),
        ("CREATE VIEW t AS SELECT 1", "CREATE TABLE a (a int); CREATE TABLE t (a int)", "already exists"),
        (
            "CREATE TABLE t (a INT PRIMARY KEY, b INT REFERENCES t (a))",
            "CREATE TABLE t (a int)",
            "foreign key",
        ),
    ],
)
def test_a_refused_subscription_leaves_nothing_behind(mirror, here, there, message):
    mirror.rows(here)
    before = mirror.rows("SHOW TABLES")
    with pytest.raises(Error, match=message):
        mirror.subscribe(there)
    assert (mirror.rows("SHOW TABLES"), mirror.rows("SHOW SUBSCRIPTIONS"), mirror.publisher.slots()) == (
        before,
        [],
        [],
    )
