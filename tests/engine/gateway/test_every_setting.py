"""Every DuckDB setting and PRAGMA is either applied wherever statements run, or rejected with a reason."""

from __future__ import annotations

import time
from operator import attrgetter
from pathlib import Path
from typing import Any

import duckdb
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from duckraft.engine.settings import SESSION_SETTINGS
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.slow

VALUES = {
    "Calendar": "'japanese'",
    "TimeZone": "'Asia/Tokyo'",
    "allowed_configs": "['threads']",
    "debug_verification_mode": "'verify_vectors'",
    "default_block_size": "16384",
    "default_collation": "'nocase'",
    "default_null_order": "'nulls_first'",
    "default_order": "'desc'",
    "disabled_compression_methods": "'rle'",
    "disabled_filesystems": "'LocalFileSystem'",
    "disabled_optimizers": "'join_order'",
    "enable_logging": "false",
    "enable_profiling": "'no_output'",
    "explain_output": "'all'",
    "external_file_cache_local_max_block_size": "8192",
    "external_file_cache_remote_max_block_size": "1048576",
    "external_file_cache_remote_min_block_size": "8192",
    "initial_column_segment_size": "4096",
    "max_execution_time": "60000",
    "null_order": "'nulls_first'",
    "operator_memory_limit": "'1GB'",
    "preserve_identifier_case": "'lowercase'",
    "regex_match_operator_semantics": "'full'",
    "schema": "'main'",
    "search_path": "'main'",
}
"""What to set where the value before and its type do not say."""

REFUSED = ("default_collation", "disabled_filesystems", "debug_verification_mode")
IRREVERSIBLE = {"enable_external_access", "lock_configuration"}
"""Settings with tests of their own."""

PRAGMAS_WITH_ARGUMENTS = {
    "add_parquet_key": "('key', '0123456789012345')",
    "copy_database": "(memory, other)",
    "import_database": "('nowhere')",
    "json_execute_serialized_sql": "(json_serialize_sql('SELECT 1'))",
    "metadata_info": "",
    "storage_info": "('t')",
    "table_info": "('t')",
}
REFUSED_PRAGMAS = {"import_database": "58P01"}


@pytest.fixture(autouse=True)
def table(session: Session) -> None:
    """Create the hash-sharded table t with ten rows."""
    session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(10)")


def another_value(name: str, before: object, kind: str) -> str:
    """Return a value that differs from the setting's current one."""
    if name in VALUES:
        return VALUES[name]
    if kind == "BOOLEAN":
        return str(not before).lower()
    if kind in ("BIGINT", "UBIGINT"):
        return str(int(str(before or 0)) + 1)
    if kind == "DOUBLE":
        return "0.25"
    return f"'{before or 'x'}'"


def test_every_setting_is_applied_everywhere_or_refused(
    session: Session, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # DuckDB makes the files that some settings name.
    plain = duckdb.connect()
    known = plain.execute(  # Those for debugging are many, and all handled alike.
        "SELECT name, input_type FROM duckdb_settings(include_all := true)"
        " WHERE NOT regexp_matches(concat(name, aliases::VARCHAR), 'debug_|^force_') ORDER BY name"
    ).fetchall()
    assert len(known) > 150
    wrong: list[str] = []
    for name, kind in known:
        if name in IRREVERSIBLE:
            continue
        before = plain.execute(f"SELECT current_setting('{name}')").fetchone()
        sql = f"SET {name} = {another_value(name, before[0] if before else None, kind)}"
        expected = "0A000" if name in REFUSED else None
        try:
            if expected is None:
                plain.execute(sql)
            duckdb_takes_it = True
        except duckdb.Error:
            duckdb_takes_it = False
        try:
            session.execute(sql)
        except Error as error:
            if error.sqlstate != expected and (expected is not None or duckdb_takes_it):
                wrong.append(f"{sql}: {error.sqlstate} {error.message}")
            continue
        if expected is not None or not duckdb_takes_it:
            wrong.append(f"{sql}: accepted")
        else:
            here = rows(session, f"SELECT current_setting('{name}')")
            on_shard = rows(session, f"SELECT current_setting('{name}') FROM t WHERE k = 1")
            in_duckdb = plain.execute(f"SELECT current_setting('{name}')").fetchall()
            if here != on_shard or (here != in_duckdb and "memory" not in name):
                wrong.append(f"{sql}: {here} at the gateway, {on_shard} on a shard, {in_duckdb} in DuckDB")
        try:
            plain.execute(f"RESET {name}")
        except duckdb.Error:
            assert error_of(session, f"RESET {name}")
            continue
        session.execute(f"RESET {name}")
        here = rows(session, f"SELECT current_setting('{name}')")
        on_shard = rows(session, f"SELECT current_setting('{name}') FROM t WHERE k = 1")
        if here != on_shard:
            wrong.append(f"RESET {name}: {here} at the gateway, {on_shard} on a shard")
    assert not wrong, "\n".join(wrong)
    assert rows(session, "SELECT count(*) FROM t") == [(10,)]


def test_every_pragma_runs_or_is_refused(session: Session) -> None:
    plain = duckdb.connect()
    plain.execute("CREATE TABLE t AS SELECT range AS k FROM range(10)")
    session.execute("ATTACH ':memory:' AS other")
    plain.execute("ATTACH ':memory:' AS other")
    known = plain.execute(
        "SELECT DISTINCT function_name FROM duckdb_functions() WHERE function_type = 'pragma' ORDER BY 1"
    ).fetchall()
    assert len(known) > 30
    wrong: list[str] = []
    for (name,) in known:
        sql = f"PRAGMA {name}{PRAGMAS_WITH_ARGUMENTS.get(name, '')}"
        expected = REFUSED_PRAGMAS.get(name)
        if expected is None:
            try:
                plain.execute(sql).fetchall()
            except duckdb.Error:
                expected = "an error of DuckDB's"
        try:
            rows(session, sql)
            found = None
        except Error as error:
            found = error.sqlstate
        if found != expected and (found is None or expected != "an error of DuckDB's"):
            wrong.append(f"{sql}: {found}, expected {expected}")
    assert wrong == []
    assert rows(session, "SELECT count(*) FROM t") == [(10,)]


@pytest.mark.not_slow
def test_each_refusal_has_a_reason_and_a_hint(session: Session) -> None:
    for name in REFUSED:
        error = error_of(session, f"SET {name} = {VALUES[name]}")
        assert error.sqlstate == "0A000"
        assert error.hint


def test_tables_can_be_created_without_external_access(tmp_path: Path) -> None:
    (tmp_path / "outside").write_text("secret")
    with Database.open(tmp_path / "data", shards=2, threads=2) as database:
        session = database.session()
        session.execute("CREATE TABLE t (k INTEGER)")
        session.execute("SET enable_external_access = false")
        session.execute("CREATE TABLE u (k INTEGER) SHARD BY HASH (k) SHARDS 8")
        session.execute("INSERT INTO u SELECT range FROM range(100)")
        session.execute("CHECKPOINT")
        assert rows(session, "SELECT count(*) FROM u") == [(100,)]
        assert error_of(session, f"FROM read_text('{tmp_path}/outside')").sqlstate == "42501"


@pytest.mark.parametrize("name", sorted(SESSION_SETTINGS))
def test_duckraft_settings_are_read_like_any_other(database: Database, session: Session, name: str) -> None:
    value = {
        "duckraft_binding": "streamed",
        "duckraft_catalog_version": "any",
        "duckraft_switches": "any",
        "duckraft_revocable_reads": "on",
        "default_transaction_isolation": "repeatable read",
        "default_transaction_read_only": "on",
        "default_table_strategy": "reference",
        "consistency": "weak",
        "fast_path": "verify",
        "result_cache": "off",
        "view_rewrite": "off",
        "result_cache_size": "64MB",
        "slow_query_values": "masked",
        "dialect": "duckdb",  # In the other one these queries mean PostgreSQL's settings.
    }.get(name, "1min")
    elsewhere = value if SESSION_SETTINGS[name].is_global else SESSION_SETTINGS[name].default
    assert rows(session, f"SHOW {name}") == [(SESSION_SETTINGS[name].default,)]
    session.execute(f"SET {name} = '{value}'")
    for sql in (
        f"SHOW {name}",
        f"SELECT current_setting('{name}')",
        f"SELECT value FROM duckdb_settings() WHERE name = '{name}'",
        f"SELECT setting FROM pg_settings WHERE name = '{name}'",
    ):
        assert rows(session, sql) == [(value,)], sql
        assert rows(database.session(), sql) == [(elsewhere,)], sql
    assert (
        session.execute(f"SELECT current_setting('{name}')").columns[0].name == f"current_setting('{name}')"
    )
    session.execute(f"RESET {name}")
    assert rows(session, f"SHOW {name}") == [(SESSION_SETTINGS[name].default,)]


@pytest.mark.parametrize(
    ("value", "timeout_s", "shown"),
    [
        ("1500", 1.5, "1500ms"),
        ("'1500'", 1.5, "1500ms"),
        ("'2s'", 2, "2s"),
        ("'0.5 min'", 30, "30s"),
        ("'90min'", 5400, "90min"),
        ("'1d'", 86400, "1d"),
        ("'250us'", None, "0"),
        ("0", None, "0"),
        ("DEFAULT", None, "0"),
    ],
)
def test_a_timeout_is_written_as_postgresql_does(
    session: Session, value: str, timeout_s: float | None, shown: str
) -> None:
    session.execute("SET statement_timeout = '7h'")
    session.execute(f"SET statement_timeout TO {value}")
    assert session.context.settings.statement_timeout_s == timeout_s
    assert rows(session, "SHOW statement_timeout") == [(shown,)]


@pytest.mark.parametrize(
    ("name", "attribute"),
    [
        ("statement_timeout", "settings.statement_timeout_s"),
        ("lock_timeout", "connections.transactions.lock_timeout_s"),
        ("transaction_timeout", "limits.transaction_timeout_s"),
        ("idle_in_transaction_session_timeout", "limits.idle_timeout_s"),
    ],
)
def test_each_timeout_reaches_the_session(session: Session, name: str, attribute: str) -> None:
    value = attrgetter(attribute)
    session.execute(f"SET {name} = '2s'")
    assert value(session.context) == 2
    session.execute(f"RESET {name}")
    assert value(session.context) is None


def test_a_timeout_that_is_too_short_for_anything_can_be_lengthened(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    session.execute("SET statement_timeout = '50ms'")
    execute = duck.execute

    def execute_late(*arguments: Any) -> object:
        time.sleep(0.1)
        return execute(*arguments)

    with monkeypatch.context() as slow:
        slow.setattr(duck, "execute", execute_late)
        session.execute("SET statement_timeout = '20s'")
    assert rows(session, "SHOW statement_timeout") == [("20s",)]


@pytest.mark.not_slow
@pytest.mark.parametrize(("given", "shown"), [("true", "on"), ("ON", "on"), ("1", "on"), ("off", "off")])
def test_the_read_only_setting_is_a_boolean(session: Session, given: str, shown: str) -> None:
    session.execute(f"SET default_transaction_read_only = {given}")
    assert rows(session, "SHOW default_transaction_read_only") == [(shown,)]
    assert session.context.connections.transactions.default_read_only is (shown == "on")


@pytest.mark.not_slow
@pytest.mark.parametrize(
    ("given", "shown"),
    [
        ("'SERIALIZABLE'", "serializable"),
        ("'repeatable  read'", "repeatable read"),
        ("snapshot", "repeatable read"),
    ],
)
def test_the_default_isolation_level(session: Session, given: str, shown: str) -> None:
    session.execute(f"SET default_transaction_isolation TO {given}")
    assert rows(session, "SHOW default_transaction_isolation") == [(shown,)]
    assert session.context.settings.default_isolation == shown


@pytest.mark.not_slow
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("SET statement_timeout = 'soon'", "22023"),
        ("SET statement_timeout = '-1'", "22023"),
        ("SET statement_timeout = '100000000d'", "22023"),
        ("SET statement_timeout", "42601"),
        ("SET lock_timeout = 'soon'", "22023"),
        ("SET default_transaction_isolation = 'chaos'", "22023"),
        ("SET default_transaction_read_only = 'perhaps'", "22023"),
        ("SET consistency = 'perhaps'", "22023"),
        ("SET duckraft_binding = 'loose'", "22023"),
        ("SET GLOBAL duckraft_binding = 'streamed'", "0A000"),
        ("SET duckraft_nosuch = 1", "42501"),
        ("SET VARIABLE duckraft_settings = 1", "42501"),
    ],
)
def test_a_rejected_set_changes_nothing(session: Session, sql: str, sqlstate: str) -> None:
    assert error_of(session, sql).sqlstate == sqlstate
    assert rows(session, "SHOW statement_timeout") == [("0",)]
    assert session.context.settings.binding == "auto"
