"""What the files go through is no change of rows: definitions in transactions, tables built anew, other layouts."""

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


def test_another_layout_is_no_change_and_hides_none(connection):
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


def test_of_a_table_that_is_built_again_only_the_rows_that_differ_are_told(connection):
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


def test_a_transaction_with_definitions_is_told_whole_or_not_at_all(connection):
    start = current_position(connection)
    run(connection, *WRITES_AND_DEFINES, "DROP TABLE u", "ROLLBACK")
    run(connection, *WRITES_AND_DEFINES, "SAVEPOINT s", "DELETE FROM t", "ALTER TABLE t ADD w INTEGER")
    run(connection, "ROLLBACK TO s", "INSERT INTO u VALUES (7)", "COMMIT")
    assert changes_since(connection, start, "t", "u") == [[UPDATED, ("insert", (7,))]]


@pytest.mark.parametrize("backs_up", [False, True])
def test_one_can_go_on_from_the_middle_of_such_a_transaction(connection, backs_up):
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
def test_another_definition_ends_the_stream_and_tells_where_to_go_on(connection, statements, sqlstate):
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
