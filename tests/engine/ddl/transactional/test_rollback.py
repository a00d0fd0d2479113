"""A transaction with DDL is atomic, whatever interrupts it or its commit or rollback."""

from __future__ import annotations

import os
import shutil
import signal
import sys
from pathlib import Path

import pytest

from duckraft.engine import crashpoints
from duckraft.engine.catalog.store import CatalogStore, decode, encode
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.session import Session
from tests.engine.ddl.transactional import migration
from tests.engine.ddl.transactional.migration import CHANGES, DEADLY, SETUP, orphaned_objects, run, seen
from tests.engine.gateway.support import error_of, rows
from tests.support import zygote
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, dict, dict]:
    """Return a database directory, and the database's visible state before and after the migration."""
    path = tmp_path_factory.mktemp("made") / "db"
    with Database.open(path, shards=2) as database:
        run(database.session(), *SETUP)
    with Database.open(shutil.copytree(path, path.with_name("changed"))) as database:
        session = database.session()
        before = seen(session)
        run(session, *CHANGES)
        return path, before, seen(session)


@pytest.mark.parametrize("point", DEADLY)
def test_a_crash_during_commit_or_rollback_is_atomic(
    made: tuple[Path, dict, dict], tmp_path: Path, point: str
) -> None:
    path = shutil.copytree(made[0], tmp_path / "db")
    environment = {**os.environ, crashpoints.VARIABLE: point, "PYTHONPATH": os.pathsep.join(sys.path)}
    command = [sys.executable, "-m", migration.__name__, str(path), DEADLY[point]]
    assert zygote.run(command, env=environment, timeout=120, check=False).returncode == -signal.SIGKILL
    with Database.open(path) as database:
        expected = made[2] if point == "definitions-committed" else made[1]
        assert (seen(database.session()), orphaned_objects(database)) == (expected, [])


def test_a_crash_whenever_the_catalog_is_saved(
    made: tuple[Path, dict, dict], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Copies of the directory simulate crashes before and after each save. A sample of them is checked."""
    path, save, copies = shutil.copytree(made[0], tmp_path / "db"), CatalogStore.save, []
    step = 1 if "DUCKRAFT_EVERY_CRASH" in os.environ else 13

    def crash() -> None:
        copies.append(None if len(copies) % step else shutil.copytree(path, tmp_path / str(len(copies))))

    def saving(store: CatalogStore, catalog) -> None:
        assert decode(encode(catalog)) == catalog
        crash()
        save(store, catalog)
        crash()

    with Database.open(path) as database, monkeypatch.context() as patch:
        patch.setattr(CatalogStore, "save", saving)
        run(
            database.session(),
            "BEGIN",
            *CHANGES[:6],
            "SAVEPOINT s",
            *CHANGES[6:],
            "ROLLBACK TO s",
            "ROLLBACK",
        )
    assert len(copies) > 80
    for copy in filter(None, copies):
        with Database.open(copy) as database:
            assert (seen(database.session()), orphaned_objects(database)) == (made[1], []), copy.name


def test_a_failed_rollback_is_completed_by_the_next_caller(
    made: tuple[Path, dict, dict], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise OperationalError("the disk is full", sqlstate="53100")

    with Database.open(shutil.copytree(made[0], tmp_path / "db")) as database:
        session, other = database.session(), database.session()
        run(session, "BEGIN", *CHANGES[:7])
        with monkeypatch.context() as patch:
            patch.setattr(CatalogStore, "save", full)
            run(session, "ROLLBACK")
            run(other, "INSERT INTO kinds VALUES ('c')")
            assert rows(other, "SELECT count(*) FROM kinds") == [(3,)]
            run(other, "DELETE FROM kinds WHERE kind = 'c'")
            for sql in ("FROM shop.items", "DELETE FROM people", "DROP TABLE notes"):
                assert error_of(other, sql).sqlstate == "53100"
        assert (rows(other, "SELECT count(*) FROM shop.items"), orphaned_objects(database)) == ([(7,)], [])
        assert seen(other) == made[1]


def test_closing_a_session_rolls_back_its_ddl(database: Database, session: Session) -> None:
    before = seen(session)
    run(session, "BEGIN", *CHANGES[:7])
    session.close()
    assert (orphaned_objects(database), seen(database.session())) == ([], before)


def test_a_killed_transaction_is_rolled_back_immediately(database: Database, session: Session) -> None:
    before = seen(session)
    run(session, "BEGIN", *CHANGES[:7], "SET idle_in_transaction_session_timeout = '10ms'")
    until(lambda: database.catalog.uncommitted is None)
    assert error_of(session, "COMMIT").sqlstate == "25P03"
    assert (seen(session), orphaned_objects(database)) == (before, [])


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_prepared_ddl_survives_a_restart(made: tuple[Path, dict, dict], tmp_path: Path, end: str) -> None:
    path = shutil.copytree(made[0], tmp_path / "db")
    with Database.open(path) as database:
        session = database.session()
        run(session, "BEGIN", *CHANGES, "PREPARE TRANSACTION 'p'", "SET lock_timeout = '10ms'")
        assert error_of(session, "FROM people").sqlstate == "55P03"
        shutil.copytree(path, tmp_path / "crashed")
    with Database.open(tmp_path / "crashed") as database:
        session = database.session()
        run(session, "SET lock_timeout = '10ms'")
        assert error_of(session, "FROM people").sqlstate == "55P03"
        run(session, f"{end} PREPARED 'p'")
        assert (orphaned_objects(database), seen(session)) == ([], made[2 if end == "COMMIT" else 1])
