"""A subscription validates its request, starts and ends cleanly, and leaves nothing behind."""

from __future__ import annotations

import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

import duckraft
from duckraft.engine.adapter.returning import texts
from duckraft.engine.cdc.stream import subscription
from duckraft.engine.gateway.services.sessions import Client

from .consumer import archived, changes_since, copies, current_position, run

PATIENCE_S = 60


@pytest.fixture
def connection(tmp_path):
    statements = (
        "CREATE TABLE t (id INTEGER PRIMARY KEY, i INTERVAL)",
        "INSERT INTO t VALUES (1, '1 month')",
    )
    with archived(tmp_path, *statements) as connection:
        yield connection


def sqlstate_of(session, sql):
    with pytest.raises(duckraft.Error) as caught:
        session.execute(sql).fetchall()
    return caught.value.sqlstate


def until_error(result):
    with pytest.raises(duckraft.Error) as caught:
        list(result)
    return caught.value


@pytest.mark.slow
def test_a_snapshot_fits_its_position_and_has_exact_values(connection):
    start = current_position(connection)
    run(connection, "INSERT INTO t VALUES (2, NULL)")
    result = connection.session.execute(f"SUBSCRIBE TO t FROM '{start}' WITH SNAPSHOT UNTIL NOW", arrow=texts)
    assert [(one.name, one.type) for one in result.columns[-2:]] == [("id", "INTEGER"), ("i", "INTERVAL")]
    rows = result.fetchall()
    assert [row[3:] for row in rows] == [
        ("t", "snapshot", 1, "1 month"),
        (None, "commit", None, None),
        ("t", "insert", 2, None),
        (None, "commit", None, None),
        (None, "progress", None, None),
    ]
    assert start == rows[0][0] == rows[1][0] < rows[2][0] == rows[3][0] <= rows[4][0]
    assert rows[0][1] < rows[2][1]
    assert rows[2][2] is not None
    assert copies(connection) == []


def test_the_position_advances_while_only_other_tables_change(connection, monkeypatch):
    monkeypatch.setattr(subscription, "PROGRESS_S", 0.0)
    with connection.subscribe("t") as stream:
        run(connection, "CREATE TABLE other AS SELECT 1 AS a")
        behind = current_position(connection)
        for one in stream:
            assert list(one) == []
            if one.position >= behind:
                break


@pytest.mark.slow
def test_a_copy_that_runs_out_of_memory_is_retried_with_more(tmp_path, monkeypatch):
    rows = "SELECT range AS id, md5(range::VARCHAR) AS v FROM range(1000)"
    with archived(tmp_path, f"CREATE TABLE t AS {rows}", f"CREATE TABLE other AS {rows}") as connection:
        start = current_position(connection)
        run(connection, "DELETE FROM t WHERE id = 1", "CREATE VIEW between_batches AS FROM t")
        run(connection, "UPDATE other SET v = repeat(v, 2000)", "DELETE FROM t WHERE id = 2")
        monkeypatch.setattr(subscription, "MIN_MEMORY_BYTES", 32 << 20)
        monkeypatch.setattr("duckraft.engine.cdc.stream.copies.MAX_COPIES", 1 << 20)
        made, make = [], subscription.ReplayFeed.__init__
        monkeypatch.setattr(
            subscription.ReplayFeed, "__init__", lambda *given: made.append(given[-1]) or make(*given)
        )
        assert [[row[0] for _, row in changes] for changes in changes_since(connection, start, "t")] == [
            [1],
            [2],
        ]
        assert made[0] == 32 << 20 < made[1]
        assert copies(connection) == []


def test_unsupported_subscriptions_are_rejected(connection, tmp_path):
    start = current_position(connection)
    timeline, _ = start.split("/")
    run(
        connection,
        "CREATE VIEW v AS FROM t",
        "CREATE TEMP TABLE own (a INTEGER)",
        "CREATE TABLE late (a INTEGER)",
    )
    for rest, sqlstate in {
        "nothing": "42P01",
        "v": "42P01",
        "own": "42P01",
        f"late FROM '{start}'": "42P01",
        "t, main.T": "42712",
        "t FROM '5'": "22023",
        f"t FROM '1{start[1:]}'": "22023",
        f"t FROM '{timeline}/{'9' * 16}'": "22023",
        f"t FROM '{timeline}/{'0' * 16}'": "72000",
        "t": "55000",  # It has no last row.
    }.items():
        assert sqlstate_of(connection, f"SUBSCRIBE TO {rest}") == sqlstate, rest
    with connection.database.session(Client(protocol="postgres")) as session:
        assert sqlstate_of(session, "SUBSCRIBE TO t") == "0A000"
    connection.begin()
    assert sqlstate_of(connection, "SUBSCRIBE TO t") == "25001"
    connection.rollback()
    run(connection, "INSERT INTO t VALUES (2, NULL)")
    current_position(connection)
    shutil.rmtree(tmp_path / "archive" / timeline / "log")
    run(connection, "INSERT INTO t VALUES (3, NULL)")
    assert sqlstate_of(connection, f"SUBSCRIBE TO t FROM '{start}' UNTIL NOW") == "XX001"
    assert copies(connection) == []
    run(connection, "SET GLOBAL archive = ''")
    assert sqlstate_of(connection, "SUBSCRIBE TO t") == "55000"


@pytest.mark.parametrize(
    ("end", "sqlstates"),
    [
        (lambda connection, session: session.cancel(), {"57014"}),
        (lambda connection, session: run(connection, "SET GLOBAL archive = ''"), {"55000"}),
        # Which error it is depends on whether the reader waits already.
        (
            lambda connection, session: connection.database.close(),
            {"57014", "57P01", duckraft.InterfaceError.sqlstate},
        ),
    ],
    ids=["cancel", "no archive", "closing"],
)
def test_a_waiting_subscriber_is_notified_when_the_stream_ends(connection, end, sqlstates):
    session = connection.database.session()
    result = session.execute("SUBSCRIBE TO t WITH SNAPSHOT")
    assert result.fetchone()[4] == "snapshot"
    assert len(copies(connection)) == 1
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(until_error, result)
        end(connection, session)
        assert waiting.result(PATIENCE_S).sqlstate in sqlstates
    assert copies(connection) == []


def test_copies_are_limited_and_the_next_statement_releases_one(connection, monkeypatch):
    monkeypatch.setattr("duckraft.engine.cdc.stream.copies.MAX_COPIES", 1)
    first, second = connection.database.session(), connection.database.session()
    result = first.execute("SUBSCRIBE TO t WITH SNAPSHOT")
    assert sqlstate_of(second, "SUBSCRIBE TO t WITH SNAPSHOT") == "53400"
    assert len(second.execute("SUBSCRIBE TO t UNTIL NOW").fetchall()) == 2
    assert first.execute("SELECT 1").fetchall() == [(1,)]
    assert "next statement" in until_error(result).message
    assert len(second.execute("SUBSCRIBE TO t WITH SNAPSHOT UNTIL NOW").fetchall()) == 3


@pytest.mark.slow
def test_the_select_privilege_is_required_throughout_the_stream(connection):
    before = current_position(connection)
    run(connection, "CREATE USER ada PASSWORD 'secret of ada'")
    ada = connection.database.session(Client(user="ada", protocol="lines"))
    assert sqlstate_of(ada, "SUBSCRIBE TO t") == "42501"
    assert sqlstate_of(ada, f"SUBSCRIBE TO gone FROM '{before}'") == "42P01"
    run(connection, "GRANT SELECT ON t TO ada")
    assert sqlstate_of(ada, f"SUBSCRIBE TO t FROM '{before}' UNTIL NOW") == "42501"
    result = ada.execute("SUBSCRIBE TO t WITH SNAPSHOT")
    granted, *_ = result.fetchone()
    run(connection, "REVOKE SELECT ON t FROM ada")
    assert until_error(result).sqlstate == "42501"
    run(connection, "INSERT INTO t VALUES (2, NULL)", "DELETE FROM t", "GRANT SELECT ON t TO ada")
    result = ada.execute(f"SUBSCRIBE TO t FROM '{granted}' UNTIL NOW")
    assert result.fetchone()[4] == "progress"
    with pytest.raises(duckraft.ProgrammingError, match="as of that position"):
        result.fetchone()


@pytest.mark.slow
def test_a_position_survives_a_restart_and_names_resolve_in_the_session(tmp_path):
    tables = ("CREATE SCHEMA shop", "CREATE TABLE shop.t (a INTEGER)", "CREATE TABLE t (a INTEGER)")
    with archived(tmp_path, *tables) as connection:
        start = current_position(connection)
        run(connection, "INSERT INTO shop.t VALUES (1)", "INSERT INTO t VALUES (0)")
    with duckraft.connect(tmp_path / "data") as connection:
        run(connection, "USE shop", "INSERT INTO t VALUES (2)")
        assert changes_since(connection, start, "t") == [[("insert", (1,))], [("insert", (2,))]]


@pytest.mark.slow
def test_a_long_transaction_delays_capture_but_no_writer_and_the_copy_is_given_up_later(
    connection, monkeypatch
):
    monkeypatch.setattr(subscription, "_CAPTURE_REQUEST_INTERVAL_S", 0.0)
    monkeypatch.setattr("duckraft.engine.transactions.transactions.DDL_WAIT_S", 0.0)
    with connection.duplicate() as other:
        run(other, "BEGIN", "INSERT INTO t VALUES (2, NULL)")
        with connection.subscribe("t") as stream:
            assert len(copies(connection)) == 1
            changes = (change.new["id"] for one in stream for change in one)
            run(other, "COMMIT")
            for key in range(2, 100):
                assert next(changes) == key
                if not copies(connection):
                    break
                run(other, f"INSERT INTO t VALUES ({key + 1}, NULL)")
            assert connection.execute("SELECT current_setting('archive_capture')").fetchall() == [("main.t",)]
            run(other, "RESET GLOBAL archive_capture", "INSERT INTO t VALUES (0, NULL)")
            assert next(changes) == 0


@pytest.mark.slow
@pytest.mark.parametrize("captured", [(), ("t",)])
def test_sorting_a_table_emits_no_changes(tmp_path, captured):
    create = "CREATE TABLE t (id INT PRIMARY KEY, k INT) SORTED BY (k)"
    with archived(tmp_path, create, "INSERT INTO t SELECT range, -range FROM range(20)") as connection:
        start = current_position(connection, *captured)
        run(
            connection,
            "UPDATE t SET k = -99 WHERE k = -3",
            "OPTIMIZE TABLE t",
            "UPDATE t SET k = 7 WHERE id = 4",
        )
        run(connection, "ALTER TABLE t SET SORTED BY (id)", "OPTIMIZE TABLE t", "DELETE FROM t WHERE k = 7")
        assert changes_since(connection, start, "t") == [
            [("update", (3, -3), (3, -99))],
            [("update", (4, -4), (4, 7))],
            [("delete", (4, 7))],
        ]
