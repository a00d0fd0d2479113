"""A database opens with all its rows even if an earlier version logged a row that an index rejects."""

from __future__ import annotations

import logging
import shutil
from contextlib import suppress
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.ddl import index_detachment
from duckraft.engine.errors import OperationalError
from tests.engine.gateway.support import contents, error_of, rows

pytestmark = pytest.mark.usefixtures("legacy")

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, s VARCHAR) SHARD BY HASH (id)"
INDEXES = ("CREATE INDEX i ON t ((CAST(s AS INTEGER)))", "CREATE INDEX j ON t ((id + 1))")


def create_legacy_database(path: Path, *statements: str) -> Path:
    """Simulate a version that does not check indexes first, whose last statement is committed but not applied."""
    with Database.open(path, shards=2, threads=1) as database, database.session() as session:
        database.gateway.transactions.indexes_written = lambda _: ()
        for statement in statements[:-1]:
            session.execute(statement)
        supervisor = database.gateway.transactions.supervisor
        supervisor.close()  # Those versions did not restart DuckDB.
        with suppress(OperationalError):
            session.execute(statements[-1])
        assert supervisor.is_down
        copy = path.with_name("left")
        shutil.copytree(path, copy)
    return copy


@pytest.mark.slow
@pytest.mark.parametrize("checkpoint", [(), ("CHECKPOINT",)])
@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("INSERT INTO t VALUES (3, 'abc')", [(1, "1"), (2, "2"), (3, "abc")]),
        (
            "INSERT INTO t SELECT range, 'abc' FROM range(3, 6)",
            [(1, "1"), (2, "2"), *((k, "abc") for k in (3, 4, 5))],
        ),
        ("UPDATE t SET s = 'abc'", [(1, "abc"), (2, "abc")]),
    ],
)
def test_the_row_is_recovered_and_the_index_is_dropped(
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
    checkpoint: tuple[str, ...],
    change: str,
    expected: list[tuple[int, str]],
) -> None:
    path = create_legacy_database(
        tmp_path / "db", TABLE, *INDEXES, "INSERT INTO t VALUES (1, '1'), (2, '2')", *checkpoint, change
    )
    with caplog.at_level(logging.WARNING), Database.open(path) as database, database.session() as session:
        assert rows(session, "FROM t ORDER BY id") == expected
        assert rows(session, "SELECT DISTINCT index_name FROM duckdb_indexes()") == [("j",)]
        assert [record.getMessage()[:30] for record in caplog.records] == ['dropped index "i" of table "t"']
        session.execute("INSERT INTO t VALUES (10, 'x')")
        shutil.copytree(path, tmp_path / "again")
        session.execute("UPDATE t SET s = '7'")
        session.execute(INDEXES[0])
        shutil.copytree(path, tmp_path / "mended")
    with Database.open(tmp_path / "again") as database, database.session() as session:
        assert rows(session, "FROM t ORDER BY id") == [*expected, (10, "x")]
        assert rows(session, "SELECT DISTINCT index_name FROM duckdb_indexes()") == [("j",)]
    with Database.open(tmp_path / "mended") as database, database.session() as session:
        assert len(rows(session, "FROM t WHERE CAST(s AS INTEGER) = 7")) == len(expected) + 1
        assert error_of(session, "INSERT INTO t VALUES (11, 'x')").sqlstate == "22P02"


def test_an_alteration_is_made_without_the_index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(index_detachment, "check_new_indexes", lambda _: None)
    path = create_legacy_database(
        tmp_path / "db",
        "CREATE TABLE t (id INT PRIMARY KEY, v INT) SHARD BY HASH (id)",
        "CREATE INDEX j ON t ((v + 1))",
        "CREATE INDEX k ON t (v)",
        "INSERT INTO t SELECT range, 127 FROM range(5)",
        "ALTER TABLE t ALTER v TYPE TINYINT",
    )
    with Database.open(path) as database, database.session() as session:
        assert rows(session, "SELECT count(*), sum(v), any_value(typeof(v)) FROM t") == [(5, 635, "TINYINT")]
        assert rows(session, "SELECT DISTINCT index_name FROM duckdb_indexes()") == [("k",)]
        assert database.catalog.pending is None
        assert len(contents(database)) == 2
