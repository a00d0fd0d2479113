"""No setting of DuckDB changes how a node replays its log or writes its files."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from unittest.mock import Mock

import duckdb
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.cluster.replication.replay import Replay
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.executor.settings import duckdb_settings, emulated_settings, paths
from duckraft.engine.executor.settings.setting_classes import (
    ALIASES,
    NEUTRAL,
    REFUSED,
    SESSION_BY_DEFAULT,
    SESSION_ONLY,
    canonical,
)
from duckraft.engine.session import Session
from tests.engine.cluster.replication.in_process import Members, others
from tests.engine.gateway.support import error_of, rows
from tests.support.waiting import until

LISTED = "SELECT lower(name), value, aliases FROM system.main.duckdb_settings(include_all := true)"
HARMFUL = {
    "storage_compatibility_version": "'v1.0.0'",
    "fsync_mode": "'none'",
    "default_block_size": "16384",
    "force_bitpacking_mode": "'for'",
    "debug_checkpoint_sleep_ms": "1",
    "immediate_transaction_mode": "true",
    "max_execution_time": "60000",
    "max_expression_depth": "900",
    "null_order": "'nulls_first'",
    "old_implicit_casting": "true",
}


def instance_settings(database: Database) -> list[tuple[object, ...]]:
    """Return the settings of a connection that belongs to no session."""
    with database.gateway.flushed_connection() as connection:
        return duck.rows(connection, LISTED)


def test_every_setting_of_duckdb_is_in_exactly_one_class() -> None:
    listed = duckdb.connect().execute(LISTED).fetchall()
    assert {alias: name for name, _, aliases in listed for alias in aliases} == ALIASES
    classified = Counter([*NEUTRAL, *SESSION_ONLY, *REFUSED, *emulated_settings.NAMES, *paths.NAMES])
    unlisted = ["current_schema", "disable_checkpoint_on_shutdown", "enable_checkpoint_on_shutdown"]
    assert classified == Counter({*unlisted, *(canonical(name) for name, *_ in listed)})


def test_a_setting_that_is_not_classified_is_refused(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(duckdb_settings, "NEUTRAL", NEUTRAL - {"threads"})
    assert error_of(session, "SET worker_threads = 1").sqlstate == "0A000"
    assert error_of(session, "SET no_such_setting = 1").sqlstate == "42704"


@pytest.mark.parametrize(
    "form", ["SET {} = {}", 'SET GLOBAL "{}" TO {}', "PRAGMA {} = {}", "EXPLAIN ANALYZE SET {} = {}"]
)
@pytest.mark.slow_except(1)
def test_no_form_of_statement_reaches_the_instance(database: Database, session: Session, form: str) -> None:
    before = instance_settings(database)
    for name, value in HARMFUL.items():
        sql = form.format(name.upper(), value)
        if "GLOBAL" in form and canonical(name) in SESSION_ONLY:
            assert error_of(session, sql).sqlstate == "0A000"
        else:
            session.execute(sql)
    session.execute("RESET write_buffer_row_group_count")
    session.execute("RESET temp_directory")
    assert instance_settings(database) == before


def test_a_temporary_directory_must_be_usable(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with Database.open(tmp_path / "db", shards=1, threads=1) as database, database.session() as session:
        assert "temporary files" in error_of(session, f"SET temp_directory = '{tmp_path}/file/x'").message
        session.execute("SET temp_directory = ''")
        assert error_of(session, "SET enable_external_access = false").sqlstate == "55000"
        session.execute("RESET temp_directory")
        session.execute("SET enable_external_access = 1 > 2")
        session.execute("CREATE TABLE t (k INT) SHARD BY HASH (k) SHARDS 2")
        assert rows(session, "FROM t") == []


@pytest.fixture
def members(tmp_path: Path) -> Iterator[Members]:
    with Members(tmp_path, count=2, shards=1) as members:
        yield members


@pytest.mark.slow
def test_a_replica_replays_by_the_settings_of_the_writer(members: Members) -> None:
    primary = members.primary()
    (replica,) = others(members, primary)
    harmful = HARMFUL | {"max_expression_depth": "2", "max_execution_time": "1", "default_order": "'desc'"}
    for name, value in harmful.items():
        for scope in ("", "GLOBAL"):
            with suppress(Error):
                replica.run(f"SET {scope} {name} = {value}")
    primary.run("CREATE TABLE t (k INT PRIMARY KEY, l INT[] CHECK (list_sort(l)[1] = 1))")
    primary.run("CREATE VIEW v AS SELECT k FROM t")
    primary.run("INSERT INTO t VALUES (1, [2, NULL, 1])")
    with primary.database.session() as session:
        session.execute("SET default_order = 'desc'")
        session.execute("INSERT INTO t VALUES (2, [0, 1])")
        session.execute("SET old_implicit_casting = true")
        for sql in (
            "CREATE TABLE c (k INT CHECK (length(k) > 0))",
            "ALTER TABLE t ADD CHECK (length(k) > 0)",
        ):
            assert error_of(session, sql).sqlstate == "42883"
        session.execute("SET integer_division = true")
        session.execute("CREATE TABLE halves (k INT PRIMARY KEY, half AS (k / 2))")
    replica.caught_up()
    assert [row[1] for row in replica.run("DESCRIBE FROM halves")] == ["INTEGER", "INTEGER"]
    assert replica.run("FROM v ORDER BY k") == [(1,), (2,)]
    assert replica.failures == []


@pytest.mark.slow
def test_a_replica_exceeds_its_memory_limit_to_replay_a_commit(members: Members) -> None:
    primary = members.primary()
    (replica,) = others(members, primary)
    primary.run("CREATE TABLE t (k BIGINT PRIMARY KEY)")
    replica.caught_up()
    replica.run("SET memory_limit = '3MB'")
    primary.run("INSERT INTO t FROM range(200000)")
    replica.caught_up()
    assert replica.failures == []
    replica.run("RESET memory_limit")
    assert replica.run("SELECT count(*) FROM t") == [(200000,)]


@pytest.mark.slow
def test_a_replica_waits_for_memory_that_it_cannot_get(members, caplog, monkeypatch):
    primary = members.primary()
    (replica,) = others(members, primary)
    primary.run("CREATE TABLE t (k BIGINT PRIMARY KEY)")
    replica.caught_up()
    with monkeypatch.context() as patch:
        patch.setattr(Replay, "_try", Mock(side_effect=OperationalError("out of memory", sqlstate="53200")))
        primary.run("INSERT INTO t FROM range(50000)")  # A change batch would go to the memtable.
        until(lambda: replica.failures or "is waiting for memory" in caplog.text or None)
    replica.caught_up()
    assert replica.failures == []
    assert replica.run("SELECT count(*) FROM t") == [(50000,)]


@pytest.mark.parametrize("name", sorted(SESSION_BY_DEFAULT - SESSION_ONLY))
def test_duckdb_gives_these_settings_session_scope_by_default(name: str) -> None:
    with duckdb.connect() as connection:
        ((value,),) = connection.execute("SELECT current_setting(?)::VARCHAR", [name]).fetchall()
        connection.execute(f"SET {name} = '{value}'")
        scope = "SELECT scope FROM duckdb_settings(include_all := true) WHERE lower(name) = ?"
        assert connection.execute(scope, [name]).fetchall() == [("LOCAL",)]


@pytest.mark.parametrize("reset", ["RESET TimeZone", "RESET SESSION TimeZone"])
def test_a_session_that_resets_its_setting_leaves_the_global_one_for_a_restart(reset: str) -> None:
    with Database.open(shards=1) as database, database.session() as session:
        session.execute("SET GLOBAL TimeZone = 'Asia/Tokyo'")
        session.execute(reset)
        assert database.gateway.settings.duckdb == {"timezone": "Asia/Tokyo"}


def test_sessions_share_what_is_read_from_their_settings_only_while_these_are_equal() -> None:
    with Database.open(shards=1) as database:
        sessions = [database.session() for _ in range(3)]

        def zones() -> list[tuple[str, str]]:
            own = [session.context.connections for session in sessions]
            return [(one.time_zone(), dict(one.nondefault_settings())["TimeZone"]) for one in own]

        sessions[0].execute("SET GLOBAL TimeZone = 'Asia/Tokyo'")
        sessions[1].execute("SET TimeZone = 'Europe/Paris'")
        assert zones() == [(zone, zone) for zone in ("Asia/Tokyo", "Europe/Paris", "Asia/Tokyo")]
        sessions[0].execute("SET GLOBAL TimeZone = 'Asia/Dubai'")
        sessions[1].execute("RESET TimeZone")
        sessions[2].execute("SET TimeZone = 'Europe/Paris'")
        assert zones() == [(zone, zone) for zone in ("Asia/Dubai", "Asia/Dubai", "Europe/Paris")]
