"""DDL on several shards stays atomic if it fails partway."""

from __future__ import annotations

import shutil
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.store import CatalogStore
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.sequences.blocks import BLOCK_SIZE
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, fail_once, rows

pytestmark = pytest.mark.slow


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """Create a database with the table `t` on two shards."""
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        session.execute("CREATE TABLE t (k INT, v INT) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, 1 FROM range(20)")
    return tmp_path / "db"


def total(session: Session) -> list[tuple[Any, ...]]:
    """Return aggregates that show how many times each shard was changed."""
    return rows(session, "SELECT count(*), min(v), max(v) FROM t")


def test_a_failure_before_the_decision_changes_nothing(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Database.open(path) as database:
        session = database.session()
        before = database.catalog
        with monkeypatch.context() as patch:
            fail_once(patch, "append")
            error = error_of(session, "ALTER TABLE t ALTER v TYPE INT USING v + 1")
        assert error.message.endswith("disk full")
        assert error.outcome_known
        assert (database.catalog, total(session)) == (before, [(20, 1, 1)])
    with Database.open(path) as database:
        assert total(database.session()) == [(20, 1, 1)]


def test_in_doubt_ddl_is_applied_exactly_once(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Database.open(path) as database:
        session = database.session()
        with monkeypatch.context() as patch:
            fail_once(patch, "sync")
            error = error_of(session, "ALTER TABLE t ALTER v TYPE INT USING v + 1")
        assert (error.sqlstate, error.outcome_known) == ("40003", False)
    for _ in range(2):
        with Database.open(path) as database:
            assert total(database.session()) == [(20, 2, 2)]
            assert database.catalog.pending is None


def test_random_values_backfilled_during_recovery_survive_a_crash(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Database.open(path) as database:
        note = database.gateway.catalogs.note

        def note_and_fail(catalog: Catalog) -> None:
            note(catalog)
            raise OperationalError("killed", outcome_known=False)

        monkeypatch.setattr(database.gateway.catalogs, "note", note_and_fail)
        error = error_of(database.session(), "ALTER TABLE t ADD COLUMN new DOUBLE DEFAULT random()")
        assert error.message == "killed"
    killed = path.with_name("killed")
    asked = "SELECT k, new FROM t ORDER BY k"
    with Database.open(path) as database:
        found = rows(database.session(), asked)
        shutil.copytree(path, killed)
    assert len({new for _, new in found}) == 20
    with Database.open(killed) as database:
        assert rows(database.session(), asked) == found


def test_concurrent_nextval_does_not_make_a_crash_lose_the_ddl(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    killed = path.with_name("killed")
    with Database.open(path) as database:
        session = database.session()
        session.execute("CREATE SEQUENCE s")
        note, conclude = database.gateway.catalogs.note, database.gateway.catalogs.conclude

        def note_and_draw(catalog: Catalog) -> None:
            note(catalog)
            with database.gateway.flushed_connection() as other:
                duck.rows(other, "SELECT nextval('s')")

        def kill_and_conclude(catalog: Catalog) -> None:
            shutil.copytree(path, killed)
            conclude(catalog)

        monkeypatch.setattr(database.gateway.catalogs, "note", note_and_draw)
        monkeypatch.setattr(database.gateway.catalogs, "conclude", kill_and_conclude)
        session.execute("ALTER TABLE t ADD COLUMN w INT DEFAULT 3")
    with Database.open(killed) as database:
        session = database.session()
        assert rows(session, "SELECT count(*), min(w), max(w) FROM t") == [(20, 3, 3)]
        assert rows(session, "SELECT nextval('s')") == [(2 + BLOCK_SIZE,)]


def test_concurrently_allocated_sequence_values_stay_reserved(path: Path) -> None:
    with Database.open(path) as database:
        session = database.session()
        session.execute("CREATE SEQUENCE s")
        with database.gateway.flushed_connection() as other:
            duck.rows(other, "SELECT nextval('s')")
        session.execute("ALTER TABLE t ADD COLUMN w INT")
        sequence = database.catalog.sequence("main", "s")
        assert sequence is not None
        assert sequence.reserved == 1 + BLOCK_SIZE


def test_decided_ddl_that_cannot_be_applied_appears_after_a_restart(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Database.open(path) as database:
        session = database.session()
        with monkeypatch.context() as patch:
            cache = database.gateway.transactions.stores[1].memtable.cache
            patch.setattr(cache, "changing", Mock(side_effect=OperationalError("out of memory")))
            error = error_of(session, "ALTER TABLE t ADD COLUMN w INT DEFAULT 3")
        assert (error.sqlstate, error.outcome_known) == ("40003", False)
        assert rows(database.session(), "SELECT count(*), min(w), max(w) FROM t") == [(20, 3, 3)]
    for _ in range(2):
        with Database.open(path) as database:
            assert rows(database.session(), "SELECT count(*), min(w), max(w) FROM t") == [(20, 3, 3)]
            assert database.catalog.pending is None


@pytest.mark.parametrize(
    ("sql", "number"),
    [
        ("ALTER TABLE t ADD COLUMN w INT DEFAULT 3", 1),
        ("CREATE OR REPLACE TABLE t SHARD BY HASH (k) AS SELECT *, 3 AS w FROM t", 2),
    ],
)
def test_applied_ddl_persists_even_if_the_final_catalog_save_fails(
    path: Path, monkeypatch: pytest.MonkeyPatch, sql: str, number: int
) -> None:
    save, calls = CatalogStore.save, count()

    def save_or_fail(store: CatalogStore, catalog: Catalog) -> None:
        if next(calls) == number:
            raise OperationalError("disk full", sqlstate="53100")
        save(store, catalog)

    query = "SELECT count(*), min(w), max(w) FROM t"
    for more in ([], ["CREATE VIEW one AS SELECT 1"]):
        copy = path.with_name(f"copy {len(more)}")
        shutil.copytree(path, copy)
        with Database.open(copy) as database:
            session = database.session()
            calls = count()
            with monkeypatch.context() as patch:
                patch.setattr(CatalogStore, "save", save_or_fail)
                session.execute(sql)
            assert next(calls) == number + 1
            for another in more:
                session.execute(another)
            assert rows(session, query) == [(20, 3, 3)]
        with Database.open(copy) as database:
            assert rows(database.session(), query) == [(20, 3, 3)]
            assert database.catalog.pending is None


@pytest.mark.not_slow
def test_a_random_backfill_works_alongside_values_that_arrow_cannot_represent(session: Session) -> None:
    session.execute("CREATE TABLE t (v VARIANT)")
    session.execute("INSERT INTO t VALUES (1), ('x')")
    session.execute("ALTER TABLE t ADD COLUMN new DOUBLE DEFAULT random()")
    assert rows(session, "SELECT count(DISTINCT new) FROM t") == [(2,)]
