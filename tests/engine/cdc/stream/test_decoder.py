"""Physical rewrites are not row changes, whether they come from transactional DDL, table rebuilds or resharding."""

from __future__ import annotations

import pytest

import duckraft

from .consumer import archived, change_tuple, changes_since, current_position, run

pytestmark = pytest.mark.slow

TABLES = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER) SHARD BY RANGE (id) (VALUES LESS THAN (50), MAXVALUE)",
    "CREATE TABLE u (id INTEGER)",
    "INSERT INTO t SELECT range, 0 FROM range(100)",
)
WRITES_AND_DEFINES = ("BEGIN", "UPDATE t SET v = 1 WHERE id = 1", "CREATE TABLE other (a INTEGER)")
UPDATED = ("update", (1, 0), (1, 1))


@pytest.fixture(params=[(), ("t", "u")], ids=["replayed", "captured"])
def connection(request, tmp_path):
    with archived(tmp_path, *TABLES) as connection:
        current_position(connection, *request.param)
        yield connection


def test_resharding_emits_no_changes_and_hides_none(connection):
    start = current_position(connection)
    moves = (
        "SPLIT SHARD 1 OF t AT (95)",
        "ALTER TABLE t SHARD BY HASH (id)",
        "REVERSE TASK 2",
        "ALTER TABLE t REFERENCE",
    )
    for number, move in enumerate(moves):
        run(connection, move, "UPDATE t SET v = v + 1 WHERE id = 97")
        assert connection.execute("SELECT v FROM t WHERE id = 97").fetchall() == [(number + 1,)]
    assert changes_since(connection, start, "t") == [
        [("update", (97, v), (97, v + 1))] for v in range(len(moves))
    ]


def test_a_table_rebuild_emits_only_the_rows_that_differ(connection):
    start = current_position(connection)
    run(
        connection,
        "ALTER TABLE t ADD CHECK (v >= 0)",
        "CREATE INDEX by_v ON t (v)",
        "ALTER TABLE t ALTER v TYPE INTEGER USING (id = 1)::INTEGER",
        "INSERT INTO u VALUES (1), (2)",
        "CREATE OR REPLACE TABLE u AS SELECT id + 1 AS id FROM u",
    )
    assert changes_since(connection, start, "t", "u") == [
        [UPDATED],
        [("insert", (1,)), ("insert", (2,))],
        [("delete", (1,)), ("insert", (3,))],
    ]


def test_a_transaction_with_ddl_is_emitted_atomically(connection):
    start = current_position(connection)
    run(connection, *WRITES_AND_DEFINES, "DROP TABLE u", "ROLLBACK")
    run(connection, *WRITES_AND_DEFINES, "SAVEPOINT s", "DELETE FROM t", "ALTER TABLE t ADD w INTEGER")
    run(connection, "ROLLBACK TO s", "INSERT INTO u VALUES (7)", "COMMIT")
    assert changes_since(connection, start, "t", "u") == [[UPDATED, ("insert", (7,))]]


@pytest.mark.parametrize("backs_up", [False, True])
def test_a_stream_can_resume_inside_a_transaction_with_ddl(connection, backs_up):
    with connection.duplicate() as other:
        run(other, *WRITES_AND_DEFINES)
        run(connection, "INSERT INTO u VALUES (7)", *["BACKUP"] * backs_up)
        middle = current_position(connection)
        assert changes_since(connection, middle, "t", "u") == []
    assert changes_since(connection, middle, "t", "u") == [[UPDATED]]
    with connection.subscribe("t", after=middle, snapshot=True) as subscription:
        first = next(subscription)
        assert first.position > middle
        assert sum(change.new["v"] for change in first) == 1


@pytest.mark.parametrize(
    ("statements", "sqlstate"),
    [
        (["ALTER TABLE t ADD w INTEGER"], "42P16"),
        (["BEGIN", "ALTER TABLE t ADD w INTEGER", "INSERT INTO u VALUES (8)", "COMMIT"], "42P16"),
        (["DROP TABLE t"], "42P01"),
    ],
)
def test_a_schema_change_ends_the_stream_with_a_resume_position(connection, statements, sqlstate):
    start = current_position(connection)
    run(connection, "UPDATE t SET v = 1 WHERE id = 1", *statements, "INSERT INTO u VALUES (9)")
    changes = []
    subscription = connection.subscribe("t", "u", after=start)
    with subscription, pytest.raises(duckraft.ProgrammingError) as caught:
        changes.extend(change_tuple(change) for one in subscription for change in one)
    assert (changes, caught.value.sqlstate) == ([UPDATED], sqlstate)
    behind = subscription.position_behind
    assert behind in caught.value.hint
    tables = ["u"] if sqlstate == "42P01" else ["t", "u"]
    assert changes_since(connection, behind, *tables) == [[("insert", (9,))]]
    with pytest.raises(duckraft.ProgrammingError):  # Who has missed the error gets it again.
        changes_since(connection, subscription.position, "t")
