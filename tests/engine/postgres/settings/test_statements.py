"""SET, SHOW, RESET, set_config and DISCARD work on PostgreSQL's settings."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import ProgrammingError
from duckraft.proxy.postgres.state import ClientState
from tests.proxy.postgres.statements.client import Client

pytestmark = pytest.mark.shared_database


@pytest.mark.parametrize(
    ("statement", "name", "value"),
    [
        ("SET extra_float_digits = 3", "extra_float_digits", "3"),
        ("SET SESSION application_name TO 'a b'", "application_name", "a b"),
        ("SET DateStyle = ISO, DMY", "DateStyle", "ISO, DMY"),
        ("SET client_encoding = 'utf-8'", "client_encoding", "UTF8"),
        ("SET NAMES 'UTF8'", "client_encoding", "UTF8"),
        ("SET TIME ZONE 'europe/berlin'", "TimeZone", "Europe/Berlin"),
        ("SET TIME ZONE -5", "TimeZone", "Etc/GMT+5"),
        ("SET timezone = '+02:00'", "TimeZone", "Etc/GMT-2"),
        ("SET timezone = 'GMT-03:00'", "TimeZone", "Etc/GMT-3"),
        ('SET search_path TO "$user", public', "search_path", '"$user", public'),
        ("SET statement_timeout = '90s'", "statement_timeout", "90s"),
        ("SET lock_timeout = 0", "lock_timeout", "0"),
        ("SET work_mem = '64MB'", "work_mem", "64MB"),
        ("SET jit = off", "jit", "off"),
        ("SET client_min_messages TO WARNING", "client_min_messages", "warning"),
        ("SET my.own = 'x'", "my.own", "x"),
        ("SELECT set_config('jit', 'off', false)", "jit", "off"),
        ("/* why not */ SET jit = 0", "jit", "off"),
    ],
)
def test_show_returns_the_set_value(client: Client, statement: str, name: str, value: str) -> None:
    client.run(statement)
    assert client.value(f"SHOW {name}") == value


def test_timestamps_are_shown_in_the_session_time_zone(client: Client) -> None:
    moment = "SELECT CAST(CAST('2024-01-01 00:00:00+00' AS TIMESTAMPTZ) AS VARCHAR)"
    client.run("SET TIME ZONE 'Asia/Tokyo'")
    assert client.told == [("TimeZone", "Asia/Tokyo")]
    assert client.value(moment) == "2024-01-01 09:00:00+09"
    client.run("SET TIME ZONE DEFAULT")
    client.run("SET TIME ZONE INTERVAL '-02:00' HOUR TO MINUTE")
    assert client.value(moment) == "2023-12-31 22:00:00-02"


def test_a_client_is_notified_of_reported_settings(client: Client) -> None:
    client.run("SET application_name = 'one'")
    assert client.told == [("application_name", "one")]
    client.run("SET application_name = 'one'")
    assert client.told == []
    client.run("SET jit = off")
    assert client.told == []


def test_startup_parameters_apply_and_are_the_reset_values(database: Database) -> None:
    start = {"TimeZone": "Europe/Rome", "application_name": "app", "statement_timeout": "5000"}
    with database.session() as session:
        client = Client(ClientState(database, lambda: session, start))
        assert dict(client.state.settings.reported())["TimeZone"] == "Europe/Rome"
        assert client.value("SELECT current_setting('TimeZone')") == "Europe/Rome"
        assert client.value("SHOW statement_timeout") == "5s"
        client.run("SET application_name = 'other'")
        client.run("RESET ALL")
        assert client.told == [("application_name", "app")]
        assert client.value("SHOW application_name") == "app"


def test_an_invalid_startup_parameter_is_an_error(database: Database) -> None:
    with pytest.raises(ProgrammingError) as caught:
        ClientState(database, database.session, {"TimeZone": "Nowhere"})
    assert caught.value.sqlstate == "22023"


def test_rollback_undoes_what_the_transaction_has_set(client: Client) -> None:
    client.run("SET statement_timeout = '1min'")
    client.run("BEGIN")
    client.run("SET application_name = 'inside'")
    client.run("SET statement_timeout = 0")
    client.run("SET TIME ZONE 'Asia/Tokyo'")
    assert client.value("SHOW statement_timeout") == "0"
    zone = client.state.settings.get("timezone")
    client.run("ROLLBACK")
    assert ("application_name", "") in client.told
    assert client.state.settings.get("timezone") != zone
    assert client.value("SHOW statement_timeout") == "1min"
    assert client.state.session.context.settings.statement_timeout_s == 60


def test_set_local_ends_with_the_transaction(client: Client) -> None:
    client.run("BEGIN")
    client.run("SET application_name = 'stays'")
    client.run("SET LOCAL application_name = 'goes'")
    client.run("SET LOCAL TIME ZONE 'Asia/Tokyo'")
    assert client.value("SELECT current_setting('TimeZone')") == "Asia/Tokyo"
    client.run("COMMIT")
    assert client.value("SHOW application_name") == "stays"
    assert client.value("SELECT current_setting('TimeZone')") != "Asia/Tokyo"


@pytest.mark.internals
@pytest.mark.slow
@pytest.mark.parametrize(
    ("statement", "undo"),
    [
        ("SET default_null_order = 'nulls_first'", "RESET default_null_order"),
        ("SET default_order = DESC", "SET default_order = DEFAULT"),
        ("PRAGMA default_order = desc", "RESET ALL"),
        ("SET SESSION null_order TO nulls_first", "RESET ALL"),
    ],
)
def test_no_session_changes_how_others_sort(
    client: Client, database: Database, statement: str, undo: str
) -> None:
    client.run("CREATE TABLE t (a INTEGER)")
    client.run("INSERT INTO t VALUES (1), (NULL), (3)")
    query, usual = "SELECT a FROM t ORDER BY a", [(1,), (3,), (None,)]
    client.run(statement)
    assert client.rows(query) != usual
    with database.session() as session:
        assert Client(ClientState(database, lambda: session)).rows(query) == usual
    client.run(undo)
    assert client.rows(query) == usual
    client.run("BEGIN")
    client.run(statement)
    client.run("ROLLBACK")
    assert client.rows(query) == usual


def test_a_setting_fails_in_a_transaction_that_has_failed(client: Client) -> None:
    client.run("BEGIN")
    assert client.error("SET jit = maybe").sqlstate == "22023"
    assert client.error("SET jit = off").sqlstate == "25P02"
    assert client.error("SHOW jit").sqlstate == "25P02"
    client.run("ROLLBACK")
    assert client.value("SHOW jit") == "on"


@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("SET nonsense = 1", "42704"),
        ("SET TIME ZONE 'Nowhere'", "22023"),
        ("SET statement_timeout = 'soon'", "22023"),
        ("SET work_mem = 'much'", "22023"),
        ("SET client_encoding = 'LATIN1'", "22023"),
        ("SET standard_conforming_strings = off", "0A000"),
        ("SET bytea_output = escape", "0A000"),
        ("SET IntervalStyle = sql_standard", "0A000"),
        ("SET server_version = '17'", "55P02"),
        ("SHOW my.unknown", "42704"),
        ("SET jit off", "42601"),
        ("RESET jit off", "42601"),
        ("LISTEN channel", "0A000"),
        ("NOTIFY channel, 'text'", "0A000"),
        ("SET SESSION AUTHORIZATION somebody", "0A000"),
        ("SET role = 'somebody'", "22023"),
        ("SELECT set_config('role', 'somebody', false)", "22023"),
        ("SELECT set_config('session_authorization', 'somebody', false)", "0A000"),
    ],
)
def test_invalid_settings_are_rejected(client: Client, statement: str, sqlstate: str) -> None:
    assert client.error(statement).sqlstate == sqlstate


def test_set_config_takes_parameters_and_combines_with_current_setting(client: Client) -> None:
    assert client.value("SELECT pg_catalog.set_config('TimeZone', $1, false)", ["UTC"]) == "UTC"
    sql = "SELECT current_setting('jit') AS cur, set_config('jit', 'off', false) AS new"
    result = client.run(sql)
    assert [column.name for column in result.columns] == ["cur", "new"]
    assert result.fetchall() == [("on", "off")]
    client.run("BEGIN")
    client.run("SELECT set_config('application_name', $1, $2)", ["x", True])
    client.run("COMMIT")
    assert client.value("SHOW application_name") == ""


def test_transaction_characteristics_can_be_shown(client: Client) -> None:
    assert client.value("show transaction isolation level") == "read committed"
    client.run("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY")
    result = client.run("SHOW TRANSACTION ISOLATION LEVEL")
    assert ([column.name for column in result.columns], result.fetchall()) == (
        ["transaction_isolation"],
        [("serializable",)],
    )
    assert client.value("SHOW transaction_read_only") == "on"
    client.run("SET transaction_isolation = 'read committed'")
    assert client.value("SHOW transaction_isolation") == "read committed"
    client.run("COMMIT")
    client.run("SET default_transaction_isolation = 'repeatable read'")
    assert client.value("SHOW transaction_isolation") == "repeatable read"


def test_current_setting_agrees_with_show(client: Client) -> None:
    client.run("SET application_name = 'app'")
    sql = "SELECT current_setting('application_name'), current_setting($1, true) AS none"
    assert client.rows(sql, ["my.own"]) == [("app", None)]
    assert client.value("SELECT pg_catalog.current_setting('server_version_num')") == "150000"
    assert client.error("SELECT current_setting('my.own')").sqlstate == "42704"
    assert client.value("SELECT current_setting('threads')") > 0


def test_show_all_lists_every_setting(client: Client) -> None:
    listed = {name: value for name, value, _ in client.rows("SHOW ALL")}
    assert listed["standard_conforming_strings"] == "on"
    assert listed["default_transaction_isolation"] == "read committed"
    assert "TimeZone" in listed


@pytest.mark.internals
def test_duckdb_settings_are_passed_through(client: Client) -> None:
    client.run("SET threads TO 3")
    assert client.value("SELECT current_setting('threads')") == 3
    client.run("RESET threads")


@pytest.mark.internals
def test_other_reset_statements_go_to_the_engine(client: Client) -> None:
    for statement in (
        "RESET ALERT lock_wait",
        "RESET GLOBAL alert_webhook",
        "RESET GLOBAL threads",
        "RESET STATEMENTS",
    ):
        client.run(statement)
    assert "is not part of a cluster" in client.error("RESET CLUSTER replication_mode").message


def test_discard_all_leaves_a_session_as_new(client: Client) -> None:
    client.run("SET application_name = 'x'")
    client.run("CREATE TEMP TABLE t (a INTEGER)")
    client.run("CREATE TEMP VIEW v AS SELECT 1 AS a")
    client.run("PREPARE p AS SELECT 1")
    client.run("DECLARE c CURSOR WITH HOLD FOR SELECT 1")
    client.state.statements["s"] = object()
    assert client.tag("DISCARD ALL") == "DISCARD ALL"
    assert client.value("SHOW application_name") == ""
    assert client.error("SELECT * FROM t").sqlstate == "42P01"
    assert client.error("SELECT * FROM v").sqlstate == "42P01"
    assert client.error("FETCH c").sqlstate == "34000"
    assert client.error("EXECUTE p").sqlstate[:2] in ("26", "42")
    assert not client.state.statements
    client.run("BEGIN")
    assert client.error("DISCARD ALL").sqlstate == "25001"


@pytest.mark.usefixtures("rows_stay_pending")
def test_discard_drops_temporary_tables_while_rows_are_pending(client: Client) -> None:
    client.run("CREATE TABLE kept (id INTEGER PRIMARY KEY)")
    client.run("CREATE TEMP TABLE t (a INTEGER)")
    client.run("INSERT INTO kept SELECT * FROM generate_series(1, 5)")
    assert client.tag("DISCARD ALL") == "DISCARD ALL"
    assert client.error("SELECT * FROM t").sqlstate == "42P01"
    assert client.value("SELECT count(*) FROM kept") == 5


def test_a_session_gets_cached_plans_again_once_its_temporary_objects_are_discarded(client: Client) -> None:
    temporaries = client.state.session.context.temporaries
    for sql in (
        "CREATE TEMP TABLE t (a INTEGER)",
        "CREATE TEMP MACRO m() AS 1",
        "BEGIN",
        "DISCARD TEMP",
        "ROLLBACK",
    ):
        client.run(sql)
    assert (temporaries.may_affect_statements, temporaries.has_macros) == (True, True)
    client.run("DISCARD ALL")
    assert (temporaries.may_affect_statements, temporaries.has_macros) == (False, False)
    client.run("SELECT setseed(0.5)").fetchall()
    client.run("DISCARD ALL")
    assert temporaries.has_state


def test_connection_pool_reset_queries_succeed(client: Client) -> None:
    for statement in ("SELECT pg_advisory_unlock_all()", "CLOSE ALL", "UNLISTEN *", "RESET ALL"):
        client.run(statement).fetchall()


def test_deallocate_removes_protocol_and_sql_prepared_statements(client: Client) -> None:
    client.state.statements.update(a=object(), B=object())
    assert client.tag("DEALLOCATE A") == "DEALLOCATE"
    assert client.tag('DEALLOCATE "B"') == "DEALLOCATE"
    assert not client.state.statements
    client.run("PREPARE p AS SELECT 1")
    client.run("DEALLOCATE p")
    client.run("PREPARE p AS SELECT 1")
    assert client.tag("DEALLOCATE ALL") == "DEALLOCATE ALL"
    client.run("PREPARE p AS SELECT 1")


@pytest.mark.parametrize(
    ("statement", "tag"),
    [
        ("SELECT 1 UNION ALL SELECT 2", "SELECT 2"),
        ("CREATE TABLE t (a INTEGER)", "CREATE TABLE"),
        ("CREATE TABLE t AS SELECT 1 AS a", "SELECT 1"),
        ("SET jit = off", "SET"),
        ("RESET jit", "RESET"),
        ("SHOW jit", "SHOW"),
        ("UNLISTEN *", "UNLISTEN"),
        ("DISCARD PLANS", "DISCARD PLANS"),
        ("DISCARD TEMPORARY", "DISCARD TEMP"),
        ("CLOSE ALL", "CLOSE CURSOR ALL"),
        ("BEGIN", "BEGIN"),
        ("PRAGMA version", "SELECT 1"),
        ("SET CONSTRAINTS ALL DEFERRED", "SET CONSTRAINTS"),
    ],
)
def test_tags_match_postgresql(client: Client, statement: str, tag: str) -> None:
    assert client.tag(statement) == tag


def test_dml_command_tags_have_row_counts(client: Client) -> None:
    client.run("CREATE TABLE t (a INTEGER)")
    assert client.tag("INSERT INTO t VALUES (1), (2), (3)") == "INSERT 0 3"
    assert client.tag("UPDATE t SET a = 4 WHERE a < 3") == "UPDATE 2"
    assert client.tag("DELETE FROM t WHERE a = 4") == "DELETE 2"
    assert client.tag("TRUNCATE t") == "TRUNCATE TABLE"


def test_a_value_may_be_an_escape_string(client: Client) -> None:
    client.run(r"SET application_name = E'it\'s'")
    assert client.value("SHOW application_name") == "it's"


@pytest.mark.internals
def test_set_config_sets_what_it_reports(client: Client) -> None:
    assert client.value("SELECT set_config('threads', '1', false)") == "1"
    assert client.value("SELECT value FROM duckdb_settings() WHERE name = 'threads'") == "1"
    assert client.rows("SELECT set_config('a.b', upper(x), false) FROM (VALUES ('c')) AS t(x)") == [("C",)]
    assert client.rows("SELECT set_config('a.b', 'never', false) WHERE false") == []
    assert client.value("SHOW a.b") == "C"
    assert client.error("SELECT set_config('nothing', '1', false)").sqlstate == "42704"
    assert client.error("SELECT set_config('a.b', 'd', false), 1").sqlstate == "0A000"


@pytest.mark.slow
def test_a_computed_name_is_never_taken_for_its_first_part(client: Client) -> None:
    client.run("SET my.a = 'one'")
    assert client.error("SELECT 1, current_setting('my.a' || 'b')").sqlstate == "22023"


def test_any_spelling_of_true_makes_a_transaction_read_only(client) -> None:
    client.run("BEGIN")
    client.run("SET transaction_read_only = 't'")
    assert client.value("SHOW transaction_read_only") == "on"


def test_the_isolation_level_can_be_set_to_its_default(client: Client) -> None:
    client.run("BEGIN ISOLATION LEVEL SERIALIZABLE")
    client.run("SET transaction_isolation = DEFAULT")
    assert client.value("SHOW transaction_isolation") == "read committed"


@pytest.mark.slow
def test_pg_settings_agrees_with_show(client: Client) -> None:
    listed = dict(client.rows("SELECT name, setting FROM pg_settings"))
    for name in ("data_checksums", "default_table_access_method", "max_prepared_transactions"):
        assert listed[name] == client.value(f"SHOW {name}")


def test_set_local_outside_a_transaction_warns(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    notices = []
    monkeypatch.setattr(client.state, "add_notice", notices.append)
    for statement in ("SET LOCAL app.tenant = 1", "SET LOCAL ROLE NONE", "BEGIN", "SET LOCAL app.tenant = 1"):
        client.run(statement)
    assert [(notice.severity, notice.sqlstate) for notice in notices] == [("WARNING", "25P01")] * 2


def test_discard_all_removes_variables_temporary_definitions_and_lastval(client: Client) -> None:
    for statement in (
        "SET VARIABLE \"app.tenant\" = '3'",
        'SET VARIABLE "Ä" = 1',
        "SET max_expression_depth = 500",
        "CREATE TEMP MACRO m() AS 1",
        "CREATE TEMP SEQUENCE s",
        "CREATE TEMP TYPE e AS ENUM ('a')",
        "CREATE TEMP TABLE t (a e, b INTEGER DEFAULT nextval('s'))",
        "SELECT nextval('s')",
        "DISCARD ALL",
    ):
        client.run(statement).fetchall()
    assert client.value("SELECT concat(getvariable('app.tenant'), getvariable('Ä'))") == ""
    assert int(client.value("SELECT current_setting('max_expression_depth')")) == 1000
    assert client.error("SELECT lastval()").sqlstate == "55000"
    for expression in ("m()", "nextval('s')", "'a'::e"):
        assert "does not exist" in client.error(f"SELECT {expression}").message
