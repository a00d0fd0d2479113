"""Scratch databases and other sessions' catalog scans do not affect each other."""

from __future__ import annotations

import shutil
from contextlib import contextmanager

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.wal import rows as serialized
from tests.engine.backup.salvage.support import empty_file
from tests.engine.gateway.support import error_of, rows

ALL_ROWS = "FROM t ORDER BY n"
BACKFILL = "ALTER TABLE t ADD COLUMN u UUID DEFAULT gen_random_uuid()"


@pytest.fixture
def stored(tmp_path):
    with Database.open(tmp_path / "data", shards=1) as database, database.session() as session:
        rows(session, "CREATE TABLE t (n INT, tags ENUM('a', 'b')[], v VARIANT)")
        rows(session, "INSERT INTO t VALUES (1, ['a'], 5), (2, [], 6)")
        yield database


@contextmanager
def scanned_after_each_attach(database):
    """Let one open transaction list the tables whenever a database is attached, and check what it sees."""
    execute, listed = duck.execute, []

    def scanning(connection, sql, *more):
        result = execute(connection, sql, *more)
        if sql.startswith("ATTACH"):
            listed.append(rows(other, "SELECT DISTINCT database_name FROM duckdb_schemas() ORDER BY 1"))
            rows(other, "FROM duckdb_tables()")
        return result

    with database.session() as other, pytest.MonkeyPatch.context() as patch:
        rows(other, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")
        rows(other, "FROM duckdb_tables()")
        patch.setattr(duck, "execute", scanning)
        yield
    assert listed
    assert all(names == [("memory",), ("system",), ("temp",)] for names in listed)


@pytest.mark.parametrize("write", [BACKFILL, "INSERT INTO t SELECT range, ['b'], range FROM range(3, 6)"])
def test_rows_that_are_logged_during_a_catalog_scan_can_be_replayed(stored, tmp_path, write):
    session = stored.session()
    with scanned_after_each_attach(stored):
        rows(session, write)
    with Database.open(shutil.copytree(tmp_path / "data", tmp_path / "crashed")) as recovered:
        assert rows(recovered.session(), ALL_ROWS) == rows(session, ALL_ROWS)


@pytest.mark.slow
def test_an_export_during_a_catalog_scan_is_complete(stored, tmp_path):
    session = stored.session()
    with scanned_after_each_attach(stored):
        rows(session, f"EXPORT DATABASE '{tmp_path}/export'")
        assert [path.name for path in tmp_path.glob("export/exact.*")] == ["exact.duckdb"]
        with Database.open() as other:
            rows(other.session(), f"IMPORT DATABASE '{tmp_path}/export'")
            assert rows(other.session(), ALL_ROWS) == rows(session, ALL_ROWS)


@pytest.mark.slow
def test_a_transaction_that_scans_the_catalog_survives_several_copies_of_the_schema(stored, tmp_path):
    with scanned_after_each_attach(stored):
        for name in ("first", "second"):
            rows(stored.session(), f"EXPORT DATABASE '{tmp_path}/{name}'")


@pytest.mark.parametrize("length", [None, pytest.param(5000, marks=pytest.mark.slow)])
def test_a_statement_whose_rows_cannot_be_read_back_has_no_effect(stored, tmp_path, monkeypatch, length):
    monkeypatch.setattr(serialized, "_file_of", lambda *_: empty_file()[:length])
    assert error_of(stored.session(), BACKFILL).sqlstate == "XX001"
    with Database.open(shutil.copytree(tmp_path / "data", tmp_path / "crashed")) as recovered:
        for database in (stored, recovered):
            assert rows(database.session(), ALL_ROWS) == [(1, ["a"], 5), (2, [], 6)]
