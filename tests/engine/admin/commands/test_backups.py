"""These tests cover the archive's settings, the privileges to change them, and its monitoring."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from duckraft.engine.catalog.store import FORMAT_WITH_ARCHIVE, CatalogStore
from duckraft.engine.commands.describe import describe
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.gateway.settings.archive_settings import ARCHIVE_SETTINGS
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN
from duckraft.engine.monitoring.alerts.conditions import Conditions
from duckraft.engine.session import Session
from tests.engine.backup.command_support import archived_in, error_of
from tests.support.waiting import until


def firing(database: Database) -> set[str]:
    conditions = Conditions(lambda _: database.session())
    return {
        key
        for key, rule in BUILT_IN.items()
        if key.startswith(("archive", "backup")) and conditions.evaluate(rule).is_true
    }


def metrics(database: Database) -> dict[str, float]:
    sql = "SELECT name, value FROM duckraft.metrics WHERE name SIMILAR TO 'duckraft_(archive|backup).*'"
    return dict(database.queries.run(sql).fetchall())


def test_archive_settings_are_readable_and_survive_a_restart(tmp_path: Path) -> None:
    with archived_in(tmp_path) as db:
        db.run("SET GLOBAL archive_retention TO '90 days'", "SET GLOBAL archive_backup_interval = '90min'")
        audited = [row for (row,) in db.run("SELECT statement FROM duckraft.audit")]
        assert f"SET GLOBAL archive = '{db.location}'" in audited
    with Database.open(tmp_path / "data") as database, database.session() as session:
        for name, value in zip(ARCHIVE_SETTINGS, (str(db.location), "", "90d", "90min", ""), strict=True):
            for sql in (
                f"SHOW {name}",
                f"SELECT current_setting('{name}')",
                f"SELECT value FROM duckdb_settings() WHERE name = '{name}'",
            ):
                assert session.execute(sql).fetchall()[0][0] == value, sql
        session.execute("SET GLOBAL archive_retention = DEFAULT;")
        session.execute("RESET GLOBAL archive")
        both = "SELECT current_setting('archive'), current_setting('archive_retention')"
        assert session.execute(both).fetchall() == [("", "7d")]
        assert (database.backups.status(), database.backups.backups()) == (None, [])


def test_a_key_file_is_stored_as_an_absolute_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "key").write_text("k" * 32)
    with Database.open("data") as database:
        database.backups.configure("archive", key_file="key", retention=timedelta(days=30))
        settings = database.catalog.archive
        assert (settings.key_file, settings.retention_s) == (str(tmp_path / "key"), 30 * 86_400)


@pytest.mark.slow
def test_invalid_settings_are_rejected(tmp_path: Path) -> None:
    with archived_in(tmp_path) as db:
        before = db.database.catalog.archive
        for sql, sqlstate in (
            ("SET GLOBAL archive_retention = 7", "22023"),
            ("SET GLOBAL archive_backup_interval = '0s'", "22023"),
            ("SET GLOBAL archive = 'ftp://host/x'", "22023"),
            ("SET archive = 'x'", "42601"),
            ("SHOW COMMITS LIMIT 1.5", "42601"),
            ("RESTORE TABLE t", "42601"),
        ):
            assert error_of(db.session, sql).sqlstate == sqlstate, sql
        for sql in ("RESET GLOBAL archive", "BACKUP", "VERIFY BACKUP", "RESTORE TABLE t AS OF 'now'"):
            db.run("BEGIN")
            assert error_of(db.session, sql).sqlstate == "25001"
            db.run("ROLLBACK")
        db.run("CREATE TABLE v AS SELECT [1] AS k", "SET GLOBAL enable_external_access = false")
        assert error_of(db.session, f"SET GLOBAL archive = '{tmp_path}/other'").sqlstate == "42501"
        assert db.run("RESTORE TABLE v AS OF 'now' AS w", "FROM w") == [([1],)]
        db.run("SET default_transaction_read_only = on")
        assert error_of(db.session, "RESTORE TABLE t AS OF 'now'").sqlstate == "25006"
        assert db.database.catalog.archive == before


@pytest.mark.slow
@pytest.mark.parametrize("name", ARCHIVE_SETTINGS)
def test_no_privilege_is_enough_to_change_a_setting(database: Database, session: Session, name: str) -> None:
    def refusals(client: Client) -> set[str]:
        with database.session(client) as remote:
            return {
                error_of(remote, sql).sqlstate
                for sql in (f"SET GLOBAL {name} = '1h'", f"RESET GLOBAL {name}")
            }

    assert refusals(Client(protocol="postgres")) == {"42501"}
    for sql in ("CREATE USER ada", "GRANT ALL ON SYSTEM TO ada", "CREATE USER root SUPERUSER"):
        session.execute(sql)
    assert refusals(Client("ada", "postgres")) == {"42501"}
    assert refusals(Client("root", "postgres")) == {"0A000"}


def test_the_archive_location_is_hidden_from_unprivileged_users(database: Database, session: Session) -> None:
    session.execute("CREATE USER ada")
    with database.session(Client("ada", "postgres")) as ada:
        for sql in (
            *("SHOW ARCHIVE", "SHOW archive_key_file", "SELECT current_setting('archive')"),
            *("SELECT duckraft_option('archive')", "FROM duckraft.all_archive"),
        ):
            assert error_of(ada, sql).sqlstate == "42501", sql
        assert ada.execute("SELECT current_setting('archive_retention')").fetchall() == [("7d",)]


def test_the_built_in_role_is_immutable_and_unavailable_to_earlier_releases(tmp_path: Path) -> None:
    with Database.open(tmp_path) as database, database.session() as session:
        for sql in ("CREATE USER ada", "CREATE ROLE backup", "GRANT duckraft_backup TO ada"):
            session.execute(sql)
        for sql in (
            *("DROP ROLE duckraft_backup", "ALTER ROLE duckraft_backup LOGIN", "CREATE ROLE duckraft_backup"),
            *("GRANT OPERATE ON SYSTEM TO duckraft_backup", "ALTER ROLE duckraft_backup RENAME TO other"),
        ):
            assert error_of(session, sql).sqlstate == "42939", sql
        ada = database.session(Client("ada", "postgres"))
        assert error_of(ada, "BACKUP").sqlstate == "55000"
        session.execute("REVOKE duckraft_backup FROM ada")
        assert error_of(ada, "BACKUP").sqlstate == "42501"
    store = CatalogStore(tmp_path)
    store.load()
    assert store.format == FORMAT_WITH_ARCHIVE


@pytest.mark.slow
def test_columns_are_described_before_a_command_runs(tmp_path: Path) -> None:
    with archived_in(tmp_path) as db:
        db.run("CREATE TABLE t (k INTEGER)")
        for sql in (
            "BACKUP",
            "VERIFY BACKUP",
            "SHOW COMMITS",
            "RESTORE TABLE t AS OF 'now' AS u",
        ):
            assert describe(db.session.context, sql).columns == db.session.execute(sql).columns


@pytest.mark.slow
def test_an_unavailable_store_alerts_until_it_recovers(tmp_path: Path) -> None:
    with archived_in(tmp_path) as db:
        backups = db.database.backups
        assert (backups.status().state, firing(db.database)) == ("sending", set())
        db.location.rename(tmp_path / "away")
        db.run("CREATE TABLE t AS SELECT 1 AS k")
        until(lambda: firing(db.database) == {"archive_failing"})
        found = metrics(db.database)
        assert found["duckraft_archive_failing"] == 1
        assert min(found["duckraft_archive_waiting_bytes"], found["duckraft_backup_age_seconds"]) > 0
        (tmp_path / "away").rename(db.location)
        until(lambda: not firing(db.database))
        assert backups.restore_table("t", timedelta(0), name="u").rows == 1


@pytest.mark.slow
def test_archive_lag_gaps_and_overdue_backups_raise_alerts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with archived_in(tmp_path) as db:
        service = db.database.gateway.services.backups
        well = service.status()
        for changes, expected in (
            ({"lag_s": 61.0}, {"archive_stale"}),
            ({"gaps": 1}, {"archive_gap"}),
            ({"next_backup_at": well.last_backup_at}, {"backup_overdue"}),
            ({"next_backup_at": None}, {"backup_overdue"}),
            ({"next_backup_at": None, "lag_s": 61.0, "state": "standing by"}, set()),
        ):
            monkeypatch.setattr(service, "status", lambda changes=changes: replace(well, **changes))
            assert firing(db.database) == expected
