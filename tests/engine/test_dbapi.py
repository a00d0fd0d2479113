"""The Python interface follows DB-API 2.0 (PEP 249)."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

import duckraft
from duckraft.engine import dbapi
from tests.engine.executor.support import cancelling


@pytest.fixture
def connection() -> Iterator[dbapi.Connection]:
    """Connect to an in-memory database with a table of three rows."""
    connection = dbapi.connect(shards=2)
    connection.execute("CREATE TABLE t (k INT PRIMARY KEY, v VARCHAR)")
    connection.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL)")
    yield connection
    connection.close()


def test_module_globals() -> None:
    assert (dbapi.apilevel, dbapi.threadsafety, dbapi.paramstyle) == ("2.0", 1, "qmark")
    for name in (
        "Warning",
        "Error",
        "InterfaceError",
        "DatabaseError",
        "DataError",
        "OperationalError",
        "IntegrityError",
    ):
        assert issubclass(getattr(dbapi, name), Exception)
        assert getattr(dbapi.Connection, name) is getattr(dbapi, name)
    for name in ("DataError", "OperationalError", "IntegrityError", "InternalError", "ProgrammingError"):
        assert issubclass(getattr(dbapi, name), dbapi.DatabaseError)
    assert issubclass(dbapi.DatabaseError, dbapi.Error)
    assert not issubclass(dbapi.InterfaceError, dbapi.DatabaseError)


@pytest.mark.slow
def test_description_and_rowcount(connection: dbapi.Connection) -> None:
    assert connection.cursor().description is None
    assert connection.cursor().rowcount == -1
    cursor = connection.cursor()
    cursor.execute("SELECT k, v AS word FROM t")
    assert cursor.description == [
        ("k", "INTEGER", None, None, None, None, None),
        ("word", "VARCHAR", None, None, None, None, None),
    ]
    changed = cursor.execute("UPDATE t SET v = 'x' WHERE k > 1")
    assert (changed.description or []) == []
    assert changed.rowcount == 2


@pytest.mark.slow
def test_fetching(connection: dbapi.Connection) -> None:
    cursor = connection.cursor()
    cursor.execute("SELECT k FROM t ORDER BY k")
    assert cursor.fetchone() == (1,)
    assert cursor.fetchmany() == [(2,)]
    assert cursor.fetchmany(9) == [(3,)]
    assert (cursor.fetchone(), cursor.fetchmany(), cursor.fetchall()) == (None, [], [])
    cursor.arraysize = 2
    cursor.execute("SELECT k FROM t ORDER BY k")
    assert cursor.fetchmany() == [(1,), (2,)]
    assert list(cursor) == [(3,)]
    with pytest.raises(dbapi.ProgrammingError):
        connection.execute("DELETE FROM t").fetchall()
    with pytest.raises(dbapi.ProgrammingError):
        connection.cursor().fetchone()


@pytest.mark.slow
@pytest.mark.parametrize("sets", [[(10, "x")], [(10, "x"), (11, "y")]])
def test_executemany_rejects_statements_that_return_rows_without_effect(
    connection: dbapi.Connection, sets: list[tuple[int, str]]
) -> None:
    cursor = connection.cursor()
    with pytest.raises(dbapi.ProgrammingError, match="statements that return rows"):
        cursor.executemany("INSERT INTO t VALUES (?, ?) returning *", sets)
    assert cursor.execute("SELECT count(*) FROM t WHERE k >= 10").fetchall() == [(0,)]


def test_executemany(connection: dbapi.Connection) -> None:
    cursor = connection.cursor()
    cursor.executemany("INSERT INTO t VALUES (?, ?)", [(10, "x"), (11, "y")])
    assert cursor.rowcount == 2
    cursor.executemany("INSERT INTO t VALUES (?, ?)", [])
    assert cursor.rowcount == 0
    with pytest.raises(dbapi.ProgrammingError):
        cursor.executemany("SELECT ?", [(1,)])
    assert connection.execute("SELECT count(*) FROM t").fetchone() == (5,)


def test_rows_that_an_iteration_has_left_can_still_be_fetched(connection: dbapi.Connection) -> None:
    cursor = connection.execute("SELECT * FROM range(5000) ORDER BY 1")
    assert next(iter(cursor)) == (0,)
    assert cursor.fetchone() == (1,)
    assert next(cursor) == (2,)
    assert cursor.fetchmany(2) == [(3,), (4,)]
    connection.execute("SELECT 1")
    assert [row for (row,) in cursor] == list(range(5, 5000))
    cursor.execute("SELECT * FROM range(5000)")
    iterator = iter(cursor)
    next(iterator)
    cursor.execute("SELECT 1")
    with pytest.raises(dbapi.InterfaceError):
        next(iterator)


def test_a_fetch_returns_the_requested_number_of_rows(connection: dbapi.Connection) -> None:
    cursor = connection.execute("SELECT * FROM range(10_000)")
    cursor.fetchone()
    connection.execute("SELECT 1")
    assert cursor.fetchmany(0) == []
    assert len(cursor.fetchmany(9000)) == 9000
    assert len(cursor.fetchmany(9000)) == 999
    for wrong in (-1, "2", 1.5):
        with pytest.raises(dbapi.ProgrammingError, match="invalid number of rows"):
            cursor.fetchmany(wrong)  # type: ignore[arg-type]


@pytest.mark.parametrize("parameters", ["ab", b"cd", 7, {7}, iter([7]), object()])
def test_invalid_parameters_are_rejected(connection: dbapi.Connection, parameters: Any) -> None:
    cursor = connection.cursor()
    with pytest.raises(dbapi.ProgrammingError, match="parameters must be a sequence") as refused:
        cursor.execute("SELECT ?, ?", parameters)
    assert refused.value.sqlstate == "22023"
    with pytest.raises(dbapi.ProgrammingError, match="parameters must be a sequence"):
        cursor.executemany("INSERT INTO t VALUES (?, ?)", [parameters])
    with pytest.raises(dbapi.ProgrammingError, match="parameters must be a sequence"):
        cursor.executemany("INSERT INTO t VALUES (?, ?)", None)  # type: ignore[arg-type]


@pytest.mark.slow
@pytest.mark.parametrize("sql", [None, b"SELECT 1", 7])
def test_an_invalid_statement_argument_is_rejected_without_side_effects(
    connection: dbapi.Connection, sql: Any
) -> None:
    with pytest.raises(dbapi.ProgrammingError, match="statement must be a str"):
        connection.execute(sql)
    with pytest.raises(dbapi.ProgrammingError, match="statement must be a str"):
        connection.executemany(sql, [])
    assert connection.execute("SELECT 1").fetchall() == [(1,)]


def test_the_path_of_a_database_in_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with dbapi.connect(":memory:") as connection:
        connection.execute("CREATE TABLE t (k INT)")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_errors_have_the_standard_classes(connection: dbapi.Connection) -> None:
    for sql, kind in (
        ("INSERT INTO t VALUES (1, 'again')", dbapi.IntegrityError),
        ("SELECT nosuch FROM t", dbapi.ProgrammingError),
        ("SELECT CAST('x' AS INT)", dbapi.DataError),
        ("EXPLAIN BEGIN", dbapi.NotSupportedError),
    ):
        with pytest.raises(kind) as caught:
            connection.execute(sql).fetchall()
        assert isinstance(caught.value, dbapi.DatabaseError)


@pytest.mark.slow
def test_cursors_share_the_transaction_of_their_connection(tmp_path: Path) -> None:
    with duckraft.connect(tmp_path / "db") as connection, connection.duplicate() as other:
        connection.execute("CREATE TABLE t (a INTEGER)")
        for end, count in ((connection.rollback, 0), (connection.commit, 1)):
            connection.begin()
            connection.execute("INSERT INTO t VALUES (1)")
            assert connection.in_transaction
            assert connection.execute("SELECT count(*) FROM t").fetchall() == [(1,)]
            assert other.execute("SELECT count(*) FROM t").fetchall() == [(0,)]
            end()
            assert other.execute("SELECT count(*) FROM t").fetchall() == [(count,)]
    with duckraft.connect(tmp_path / "db") as connection:
        assert connection.execute("FROM t").fetchall() == [(1,)]


@pytest.mark.slow
def test_commit_and_rollback_do_nothing_outside_a_transaction(connection: dbapi.Connection) -> None:
    connection.execute("INSERT INTO t VALUES (4, 'd')")
    connection.commit()
    connection.rollback()
    assert connection.execute("SELECT count(*) FROM t").fetchone() == (4,)


def test_without_autocommit_the_first_statement_begins_a_transaction(connection: dbapi.Connection) -> None:
    connection.autocommit = False
    connection.execute("SELECT count(*) FROM t").fetchall()
    assert connection.in_transaction
    with pytest.raises(dbapi.ProgrammingError, match="inside a transaction"):
        connection.autocommit = True
    connection.execute("INSERT INTO t VALUES (4, 'd')")
    connection.rollback()
    assert connection.execute("SELECT count(*) FROM t").fetchone() == (3,)
    connection.executemany("INSERT INTO t VALUES (?, ?)", [(5, "e")])
    connection.commit()
    connection.autocommit = True
    assert connection.execute("SELECT count(*) FROM t").fetchone() == (4,)
    assert not connection.in_transaction


@pytest.mark.slow
def test_ddl_ends_a_transaction_that_has_only_read(connection: dbapi.Connection) -> None:
    connection.autocommit = False
    connection.execute("SELECT count(*) FROM t").fetchall()
    connection.execute("CREATE TABLE u (a INTEGER)")
    assert not connection.in_transaction
    connection.execute("SELECT count(*) FROM t").fetchall()
    connection.execute("INSERT INTO u VALUES (1)")
    connection.execute("DROP TABLE u")
    connection.rollback()
    assert connection.execute("SELECT count(*) FROM u").fetchone() == (0,)


@pytest.mark.slow
def test_a_block_commits_unless_it_raises(tmp_path: Path) -> None:
    with duckraft.connect(tmp_path / "db", autocommit=False) as connection:
        connection.execute("CREATE TABLE t (a INTEGER)")
        connection.execute("INSERT INTO t VALUES (1)")

    def fail() -> None:
        with duckraft.connect(tmp_path / "db", autocommit=False) as connection:
            connection.execute("INSERT INTO t VALUES (2)")
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    with duckraft.connect(tmp_path / "db") as connection:
        assert connection.execute("FROM t").fetchall() == [(1,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "sets",
    [
        [(index, f"v{index}") for index in range(600)],
        [(index, index if index % 2 else "text") for index in range(600)],
        [[index, None] for index in range(600)],
        [(index, 10**30 + index) for index in range(20)],
    ],
    ids=["uniform", "mixed", "nulls", "large"],
)
@pytest.mark.parametrize("sql", ["INSERT INTO m VALUES (?, ?)", "insert into m (k, v) values (?,?) ;"])
def test_a_batch_insert_matches_row_by_row_inserts(sql: str, sets: list[Sequence[object]]) -> None:
    with duckraft.connect(shards=2) as connection:
        connection.execute("CREATE TABLE m (k INTEGER, v VARCHAR) SHARD BY HASH (k)")
        assert connection.executemany(sql, sets).rowcount == len(sets)
        many = connection.execute("SELECT * FROM m ORDER BY k").fetchall()
        connection.execute("DELETE FROM m")
        for parameters in sets:
            connection.execute("INSERT INTO m VALUES ($1, $2)", parameters)
        assert connection.execute("SELECT * FROM m ORDER BY k").fetchall() == many


def test_executemany_is_atomic(connection: dbapi.Connection) -> None:
    for count in (3, 300):
        sets = [(100 + index, "x") for index in range(count)] + [(1, "again")]
        with pytest.raises(dbapi.IntegrityError):
            connection.executemany("INSERT INTO t VALUES (?, ?)", sets)
        assert connection.execute("SELECT count(*) FROM t").fetchone() == (3,)
    changed = connection.executemany("UPDATE t SET v = ? WHERE k = ?", [("x", 1), ("y", 2), ("z", 99)])
    assert changed.rowcount == 2


def test_executemany_reports_an_error_in_a_later_parameter_set(connection: dbapi.Connection) -> None:
    with pytest.raises(dbapi.DataError, match="Could not convert string 'x'"):
        connection.executemany("INSERT INTO t VALUES (?, ?)", [(10, "a"), ("x", "b")])
    assert connection.execute("SELECT count(*) FROM t").fetchall() == [(3,)]


@pytest.mark.slow
def test_threads_that_share_a_connection_get_their_own_rows(connection: dbapi.Connection) -> None:
    wrong: list[object] = []

    def ask(number: int) -> None:
        try:
            for _ in range(20):
                cursor = connection.execute(f"SELECT {number} FROM range(3000)")
                rows = [*cursor.fetchmany(10), *cursor.fetchall()]
                if rows != [(number,)] * 3000:
                    wrong.append(rows)
        except dbapi.Error as error:
            wrong.append(error)

    threads = [threading.Thread(target=ask, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert wrong == []


def test_type_codes_match_type_objects(connection: dbapi.Connection) -> None:
    cursor = connection.execute(
        "SELECT 1 AS a, 1.50::DECIMAL(9, 2) AS b, 'x' AS c, 'x'::BLOB AS d, now() AS e, [1] AS f,"
        " [1.5::DECIMAL(4, 1)] AS g"
    )
    assert cursor.description is not None
    kinds = [dbapi.NUMBER, dbapi.NUMBER, dbapi.STRING, dbapi.BINARY, dbapi.DATETIME, None, None]
    for column, kind in zip(cursor.description, kinds, strict=True):
        for one in (dbapi.NUMBER, dbapi.STRING, dbapi.BINARY, dbapi.DATETIME, dbapi.ROWID):
            assert (column[1] == one) is (one is kind)
    assert [column[4:6] for column in cursor.description][:3] == [(None, None), (9, 2), (None, None)]
    assert len({dbapi.NUMBER, dbapi.STRING, dbapi.ROWID}) == 3


def test_standard_value_constructors() -> None:
    noon = time.mktime((2026, 11, 24, 12, 0, 0, 0, 0, -1))
    assert dbapi.DateFromTicks(noon) == dbapi.Date(2026, 11, 24)
    assert dbapi.TimeFromTicks(noon) == dbapi.Time(12, 0, 0)
    assert dbapi.TimestampFromTicks(noon) == dbapi.Timestamp(2026, 11, 24, 12, 0, 0)
    assert dbapi.Binary(b"x") == b"x"


@pytest.mark.slow
def test_a_cursor_gives_arrow_and_frames(connection: dbapi.Connection) -> None:
    cursor = connection.cursor()
    assert cursor.execute("SELECT k FROM t ORDER BY k").fetch_arrow_table().to_pydict() == {"k": [1, 2, 3]}
    assert [len(batch) for batch in cursor.execute("SELECT k FROM t").fetch_record_batch(2)] in (
        [2, 1],
        [1, 2],
        [1, 1, 1],
    )
    pytest.importorskip("pandas")
    assert list(cursor.execute("SELECT k FROM t ORDER BY k").fetchdf()["k"]) == [1, 2, 3]


def test_another_thread_can_cancel(connection: dbapi.Connection) -> None:
    endless = "SELECT count(*) FROM range(100_000_000_000) r WHERE hash(range) = 1"
    with cancelling(connection.cancel), pytest.raises(dbapi.OperationalError, match="user request"):
        connection.execute(endless).fetchall()


def test_closed_objects_are_refused(connection: dbapi.Connection) -> None:
    cursor = connection.cursor()
    cursor.setinputsizes([1])
    cursor.setoutputsize(1)
    cursor.close()
    cursor.close()
    with pytest.raises(dbapi.InterfaceError):
        cursor.execute("SELECT 1")
    with pytest.raises(dbapi.InterfaceError), cursor:
        pass
    with connection.cursor() as other:
        other.execute("SELECT 1")
    connection.close()
    connection.close()
    for call in (connection.cursor, connection.commit, connection.rollback, lambda: connection.database):
        with pytest.raises(dbapi.InterfaceError):
            call()


@pytest.mark.slow
def test_the_last_statement_takes_the_parameters_and_errors_have_a_position() -> None:
    with duckraft.connect(shards=2) as connection:
        found = connection.execute("CREATE TABLE t AS SELECT 1 AS x; SELECT x + ? FROM t", [2])
        assert found.fetchall() == [(3,)]
        sql = "INSERT INTO t VALUES (2); SELECT nosuch FROM t; DELETE FROM t"
        with pytest.raises(duckraft.ProgrammingError) as raised:
            connection.execute(sql)
        assert raised.value.position == sql.index("nosuch") + 1
        assert connection.execute("SELECT count(*) FROM t").fetchall() == [(2,)]


class DeadlineError(Exception):
    """An application's signal handler might raise this exception."""


@pytest.mark.parametrize(
    "where", ["duckraft.engine.dispatch.pipeline.run", "duckraft.engine.adapter.duck.guarded"]
)
def test_an_internal_exception_is_an_internal_error(where: str, monkeypatch: pytest.MonkeyPatch) -> None:
    raised: list[Exception] = [DeadlineError(), IndexError("out of range")]

    def fail(*_: object) -> None:
        raise raised.pop()

    is_in_fetch = where.endswith("guarded")
    with duckraft.connect(shards=1, threads=1) as connection:
        for expected in (duckraft.InternalError, DeadlineError):
            with monkeypatch.context() as patch:
                if is_in_fetch:
                    connection.execute("FROM range(100000)")
                patch.setattr(where, fail)
                with pytest.raises(expected) as caught:
                    connection.fetchall() if is_in_fetch else connection.duplicate().execute("SELECT 1")
            if expected is duckraft.InternalError:
                assert (caught.value.sqlstate, type(caught.value.__cause__)) == ("XX000", IndexError)
        assert connection.execute("SELECT 2").fetchall() == [(2,)]
