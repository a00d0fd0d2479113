"""SQL reads the current value of a duckraft setting by every way, although SET itself does not call DuckDB."""

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.executor.settings.setting_variables import SettingVariables
from tests.engine.row_security.support import run

READ = "current_setting('lock_timeout')"
WAYS = {
    "gateway": ([], [f"SELECT {READ}"]),
    "shard": ([], [f"SELECT {READ} FROM t WHERE k = 1"]),
    "all shards": ([], [f"SELECT max({READ} || v) FROM t"]),
    "listing": ([], ["SELECT value FROM duckdb_settings() WHERE name = 'lock_timeout'"]),
    "system table": ([], ["SELECT value FROM duckraft.settings WHERE name = 'lock_timeout'"]),
    "computed": (
        ["SET VARIABLE q = $$SELECT value FROM duckdb_settings() WHERE name = 'lock_timeout'$$"],
        ["FROM query(getvariable('q'))"],
    ),
    "view": ([f"CREATE VIEW w AS SELECT {READ} AS a"], ["FROM w"]),
    "temporary view": ([f"CREATE TEMP VIEW w AS SELECT {READ} AS a"], ["FROM w"]),
    "macro": ([f"CREATE MACRO m() AS {READ}"], ["SELECT m()"]),
    "prepared": ([f"PREPARE p AS SELECT {READ}"], ["EXECUTE p"]),
    "update": ([], [f"UPDATE t SET v = {READ} WHERE k = 1", "SELECT v FROM t WHERE k = 1"]),
    "filter": ([], [f"SELECT any_value({READ}) FROM t WHERE k = left({READ}, 1)::INT"]),
    "view of a table": ([f"CREATE VIEW w AS SELECT max({READ} || v) FROM t"], ["FROM w"]),
    "view of a row": ([f"CREATE VIEW w AS SELECT k, {READ} AS a FROM t"], ["SELECT a FROM w WHERE k = 1"]),
    "view of a tenant": (
        [f"CREATE VIEW w AS SELECT k, {READ} AS a FROM t"],
        ["SELECT max(a) FROM w WHERE k = 1"],
    ),
    "after another of its shape": (
        3 * ["SELECT max(current_setting('TimeZone')) FROM t WHERE k = 1"],
        [f"SELECT max({READ}) FROM t WHERE k = 1"],
    ),
    "new table": ([], [f"CREATE OR REPLACE TABLE u AS SELECT {READ} AS a FROM t WHERE k = 1", "FROM u"]),
    "insert": ([], ["DELETE FROM t", f"INSERT INTO t VALUES (1, {READ})", "SELECT v FROM t"]),
    "upsert": (
        [],
        [
            f"INSERT INTO t VALUES (1, ''), (2, '') ON CONFLICT DO UPDATE SET v = {READ}",
            "SELECT v FROM t WHERE k = 1",
        ],
    ),
}


@pytest.mark.sql
@pytest.mark.parametrize("way", WAYS)
def test_sql_reads_the_current_value(session, way):
    setup, statements = WAYS[way]
    run(session, "CREATE TABLE t (k INT PRIMARY KEY, v TEXT) SHARD BY HASH (k)")
    run(session, "INSERT INTO t SELECT range, '' FROM range(10)", *setup)
    for value in ("1s", "2s", "3s", "4s"):
        assert run(session, f"SET lock_timeout = '{value}'", *statements) == [(value,)]


@pytest.mark.sql
def test_a_result_column_is_named_as_written(session):
    run(session, "CREATE TABLE t (k INT) SHARD BY HASH (k)")
    assert [column.name for column in session.execute(f"SELECT {READ} FROM t").columns] == [READ]


def test_a_setting_that_no_sql_reads_costs_no_query(monkeypatch):
    with Database.open(shards=1) as database, database.session() as session:
        run(session, "CREATE TABLE t (k INT) SHARD BY HASH (k)")
        sent, execute = [], duck.execute
        monkeypatch.setattr(
            duck, "execute", lambda *call, **named: sent.append(call[1]) or execute(*call, **named)
        )
        assert run(session, "SET lock_timeout = '1s'", "SELECT count(*) FROM t WHERE k = 1") == [(0,)]
        assert not [sql for sql in sent if "VARIABLE" in sql]
        assert run(session, f"SELECT {READ}") == [("1s",)]
        assert [sql for sql in sent if "VARIABLE" in sql]


def test_a_timeout_can_be_reset_however_long_copying_the_settings_takes(monkeypatch):
    with Database.open(shards=1) as database, database.session() as session:
        run(session, f"CREATE VIEW w AS SELECT {READ} AS a", "SET statement_timeout = '10s'")
        monkeypatch.setattr(SettingVariables, "_update_own", lambda _: pytest.fail("it was copied"))
        run(session, "SET statement_timeout = '20s'", "RESET statement_timeout")
