"""Settings apply to all connections of a session, and unsafe ones are rejected."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

ON_A_SHARD = "SELECT {} FROM t WHERE k = 1"


def fill(session: Session) -> None:
    """Create the hash-sharded table t with ten rows."""
    session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(10)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize("used_before", [False, True])
@pytest.mark.parametrize(
    ("sql", "expression", "value"),
    [
        ("SET VARIABLE x = 5", "getvariable('x')", 5),
        ("SET VARIABLE x = (SELECT count(*) FROM t)", "getvariable('x')", 10),
        ("SET VARIABLE x = NULL", "getvariable('x')", None),
        ("SET VARIABLE x = [1, 2]::UTINYINT[]", "typeof(getvariable('x'))", "UTINYINT[]"),
        ("SET memory_limit = '1GB'", "current_setting('memory_limit')", "953.6 MiB"),
        ("SET enable_progress_bar = false", "current_setting('enable_progress_bar')", False),
        ("PRAGMA disable_progress_bar", "current_setting('enable_progress_bar')", False),
    ],
)
def test_a_setting_applies_at_the_gateway_and_on_shards(
    session: Session, sql: str, expression: str, value: object, used_before: bool
) -> None:
    if used_before:
        rows(session, ON_A_SHARD.format("1"))
    session.execute(sql)
    assert rows(session, ON_A_SHARD.format(expression)) == [(value,)]
    assert rows(session, f"SELECT {expression}") == [(value,)]


def test_reset_undoes_a_setting_everywhere(session: Session) -> None:
    session.execute("SET VARIABLE x = 5")
    assert rows(session, ON_A_SHARD.format("getvariable('x')")) == [(5,)]
    session.execute("RESET VARIABLE x")
    assert rows(session, ON_A_SHARD.format("getvariable('x')")) == [(None,)]


@pytest.mark.parametrize("expression", ["getvariable('x')", "$x"])
@pytest.mark.parametrize(("name", "value"), [("TimeZone", "Asia/Tokyo"), ("perfect_ht_threshold", 10)])
def test_a_connection_opened_later_gets_the_value_that_an_expression_had(
    session: Session, expression: str, name: str, value: object
) -> None:
    session.execute(f"SET VARIABLE x = {value!r}")
    session.execute(f"SET {name} = {expression}")
    session.execute("SET VARIABLE x = 'Europe/Paris'")
    assert rows(session, ON_A_SHARD.format(f"current_setting('{name}')")) == [(value,)]
    session.execute("INSERT INTO t VALUES (10)")
    assert rows(session, "SELECT count(*) FROM t") == [(11,)]


def test_a_setting_that_fails_is_not_remembered(session: Session) -> None:
    for sql in (
        "SET nosuch = 1",
        "SET SESSION nosuch = 1",
        "RESET nosuch",
        "SET threads = 'many'",
        "PRAGMA nosuch",
        "USE",
    ):
        assert error_of(session, sql)
    assert rows(session, ON_A_SHARD.format("k")) == [(1,)]


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("USE duckraft_s0", "42501"),
        ("SET default_collation = 'nocase'", "0A000"),
        ("PRAGMA default_collation = nocase", "0A000"),
        ("SET default_collation = 'no' || 'case'", "0A000"),
        ("SET disabled_filesystems = 'PipeFileSystem,LocalFileSystem'", "0A000"),
        ("SET disabled_filesystems = 'Local' || 'FileSystem'", "0A000"),
    ],
)
def test_unsafe_settings_are_rejected(session: Session, sql: str, sqlstate: str) -> None:
    assert error_of(session, sql).sqlstate == sqlstate
    assert rows(session, "SELECT count(*) FROM t") == [(10,)]


def test_setting_the_current_search_path_is_a_no_op(session: Session) -> None:
    rows(session, ON_A_SHARD.format("1"))
    for sql in (
        "USE memory",
        "SET search_path = 'main'",
        "SET schema = 'memory.main'",
        "RESET search_path",
        "SET default_collation = ''",
    ):
        session.execute(sql)
        assert rows(session, ON_A_SHARD.format("k")) == [(1,)]
        assert rows(session, "SELECT count(*) FROM t") == [(10,)]


def test_a_session_does_not_see_the_variables_of_another(database: Database, session: Session) -> None:
    session.execute("SET VARIABLE x = 5")
    assert rows(database.session(), "SELECT getvariable('x')") == [(None,)]


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize(
    ("setting", "change", "value"),
    [
        ("regex_match_operator_semantics = 'full'", "UPDATE t SET v = 1 WHERE s ~ 'b'", 0),
        ("error_on_division_by_zero = false", "UPDATE t SET v = 1 // 0", None),
        ("integer_division = true", "UPDATE t SET v = 7 / 2", 3),
    ],
)
def test_a_write_uses_session_settings_in_execution_and_wal_replay(
    tmp_path: Path, setting: str, change: str, value: int | None
) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database, database.session() as session:
        session.execute("CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR, v DOUBLE) SHARD BY HASH (id)")
        session.execute("INSERT INTO t SELECT range, 'abc', 0 FROM range(4)")
        session.execute(f"SET {setting}")
        session.execute(change)
        for _ in range(3):  # From the second one on, the shape of the statement may be known.
            session.execute(f"{change} {'AND' if 'WHERE' in change else 'WHERE'} id = 1")
        assert session.execute("SELECT DISTINCT v FROM t").fetchall() == [(value,)]
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed", threads=1) as database, database.session() as session:
        assert session.execute("SELECT DISTINCT v FROM t").fetchall() == [(value,)]
