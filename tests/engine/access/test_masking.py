"""Secrets in statements are masked before other users see them."""

import pytest

from duckraft.engine.access.masking import is_secret_free, masked
from duckraft.engine.database import Database
from duckraft.engine.settings import CLUSTER_SETTINGS, SESSION_SETTINGS

from .conftest import SessionFactory, refused


@pytest.mark.parametrize(
    ("sql", "shown"),
    [
        ("CREATE USER a PASSWORD 'x'", "CREATE USER a PASSWORD '***'"),
        ("alter user a with encrypted password 'it''s'", "alter user a with encrypted password '***'"),
        ("ALTER USER a PASSWORD /* no */ 'x' LOGIN", "ALTER USER a PASSWORD /* no */ '***' LOGIN"),
        ("ALTER USER a PASSWORD = 'x'", "ALTER USER a PASSWORD = '***'"),
        ("CREATE USER a PASSWORD 'never ends", "CREATE USER a PASSWORD '***'"),
        ("CREATE USER a PASSWORD $$x$$", "CREATE USER a PASSWORD '***'"),
        ("EXPLAIN CREATE USER a PASSWORD e'x'", "EXPLAIN CREATE USER a PASSWORD '***'"),
        ('ALTER USER a PASSWORD "x" LOGIN', "ALTER USER a PASSWORD '***' LOGIN"),
        ("ALTER USER a PASSWORD sesame", "ALTER USER a PASSWORD '***'"),
        ("ALTER USER a PASSWORD NULL", "ALTER USER a PASSWORD NULL"),
        ("SELECT 'SCRAM-SHA-256$4096:a$b:c'", "SELECT '***'"),
        (
            "CREATE SECRET (TYPE s3, KEY_ID 'a', SECRET 'b')",
            "CREATE SECRET (TYPE s3, KEY_ID '***', SECRET '***')",
        ),
        ("SET s3_secret_access_key = 'x'", "SET s3_secret_access_key = '***'"),
        ("SET CLUSTER alert_webhook = 'https://h/x'", "SET CLUSTER alert_webhook = '***'"),
        ("SET GLOBAL Alert_Webhook = 'https://h/x'", "SET GLOBAL Alert_Webhook = '***'"),
        ("ALTER USER a PASWORD 'x'", "ALTER USER a PASWORD '***'"),
        ("CREATE ROLE a VALID UNTIL '2030-01-01' PW 'x'", "CREATE ROLE a VALID UNTIL '2030-01-01' PW '***'"),
        ("ATTACH 'host=h password=x' AS p (TYPE postgres)", "ATTACH '***' AS p (TYPE postgres)"),
        ("ATTACH 'postgres://a:x@h/d' AS p", "ATTACH '***' AS p"),
        ("SELECT password FROM t WHERE a = 'x'", "SELECT password FROM t WHERE a = 'x'"),
        ("SET GLOBAL alert_webhok = 'https://h/x'", "SET GLOBAL alert_webhok = '***'"),
        ("SEET GLOBAL alert_webhok TO $$https://h/x$$", "SEET GLOBAL alert_webhok TO '***'"),
        ("SET GLOBAL alert_webhok https://h/x--y", "SET GLOBAL alert_webhok '***'"),
        ("SET alert_webhok = /* not 'y' */ \"x\"", "SET alert_webhok = '***'"),
        ("SET threads = 4, alert_webhok = 'x'", "SET threads = '***'"),
        ("ALTER SYSTEM SET alert_webhok = 'x'", "ALTER SYSTEM SET alert_webhok = '***'"),
        ("ALTER USER a SET alert_webhok = 'x'", "ALTER USER a SET alert_webhok = '***'"),
        ("SELECT set_config('alert_webhok', 'x', true)", "SELECT set_config('alert_webhok', '***', '***')"),
        ("PRAGMA add_parquet_key('a', 'x')", "PRAGMA add_parquet_key('***')"),
        ("CALL postgres_attach('host=h pasword=x')", "CALL postgres_attach('***')"),
        ("CREATE USER a PASSWROD 'x' LOGIN", "CREATE USER a PASSWROD '***' LOGIN"),
        ("CREATE USER a PASSWROD sesame' LOGIN", "CREATE USER a '***'"),
        ("CREATE USER a PASSWORD 'it's user x' LOGIN", "CREATE USER a PASSWORD '***'"),
        ("CREATE USER a PASSWORD correct user x", "CREATE USER a PASSWORD '***'"),
        ("CREATE SCERET s (TYPE s3, SCERET 'x')", "CREATE SCERET s (TYPE s3, SCERET '***')"),
        ("CREATE SECRET s (TYPE s3, SECRET x, b 'y')", "CREATE SECRET s (TYPE s3, SECRET '***'"),
        ("ATTACH 'a.duckdb' AS a (ENCRYPTION_KEY 'x')", "ATTACH 'a.duckdb' AS a (ENCRYPTION_KEY '***')"),
        ("ATACH 'host=h pasword=x' AS p", "ATACH '***' AS p"),
        ("COPY t TO 's3://b/t.csv?key=x' (FORMAT csv)", "COPY t TO '***' (FORMAT csv)"),
        ("COPY t FROM 's3://b/t' CREDENTIALS 'x'", "COPY t FROM 's3://b/t' CREDENTIALS '***'"),
        ('FROM "s3://b/t.csv?key=x" LIMIT 1', "FROM '***' LIMIT 1"),
        ("FROM postgres_scan('host=h pasword=x', 't')", "FROM postgres_scan('***', 't')"),
        (
            "FROM read_parquet('a', encryption_config = {footer_key_value: 'x'})",
            "FROM read_parquet('a', encryption_config = {footer_key_value'***'})",
        ),
        ("CREATE ALERT a WHEN true WEBHOOK 'x'", "CREATE ALERT a WHEN true WEBHOOK '***'"),
        ("SELECT 'a'; SET alert_webhok = 'x'", "SELECT 'a'; SET alert_webhok = '***'"),
        ("SELECT 'a' SET alert_webhok = 'x'", "SELECT 'a' SET alert_webhok = '***'"),
        ("SELECT 'a; SET GLOBAL alert_webhok = 'x y'", "SELECT '***'"),
        ("SELECT 1 -- SET alert_webhok = 'x'", "SELECT 1 '***'"),
        ("SELECT 1\nATTCH 'a' (ENCRYPTION_KEY 'x')", "SELECT 1\nATTCH 'a' (ENCRYPTION_KEY '***')"),
        (
            "INSERT INTO t VALUES (1)\nSET alert_webhok = 'x'",
            "INSERT INTO t VALUES (1)\nSET alert_webhok = '***'",
        ),
        ("STE alert_webhok = 'x'", "STE alert_webhok = '***'"),
        ("GLOBAL alert_webhok = 'x'", "GLOBAL alert_webhok = '***'"),
        ("'host=h password=x' AS p", "'***' AS p"),
        ("ALTER USER a PASSWORD $x$$", "ALTER USER a PASSWORD '***'"),
    ],
)
def test_secrets_are_masked(sql: str, shown: str) -> None:
    assert masked(sql) == shown


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT 'x' FROM t",
        "SELECT confirm(a, 'x') FROM t WHERE config = 'x' AND b IN (1, 2); SELECT 1",
        "SLECT 'x' FROM t; UPDATE t SET a = 'https://h/x' WHERE b = ';'",
        "CREATE TABLE t (a VARCHAR DEFAULT 'x')",
        "CREATE USER a LOGIN CONNECTION LIMIT 5 VALID UNTIL '2030-01-01' IN ROLE b, c",
        "ALTER USER a RENAME TO b",
        "ALTER USER a SET dialect = 'postgresql'",
        "ALTER USER a RESET dialect",
        "RESET ALERT lock_wait",
        "SELECT a,\n  call b,\n  c\nFROM t\nWHERE a = 'x' -- the \"y\"\n",
        "INSERT INTO t VALUES (1, 'x') ON CONFLICT DO UPDATE SET a = 'y'",
        "COPY FROM DATABASE a TO b (DATA)",
        "COPY t FROM 'a.csv' (BY NAME, HEADER MATCH, NULL 'x', FORCE_QUOTE *) WHERE a = 'y'",
        "ATTACH 'a/b.duckdb' AS b (TYPE sqlite, READ_ONLY)",
        "COPY (SELECT 'x') TO 'a.csv' (FORMAT csv, DELIMITER '|', HEADER, PARTITION_BY (a, b))",
        "SET enable_external_access = false",
        "SET TIME ZONE 'UTC'",
        "CALL enable_logging('QueryLog')",
        "ALTER ALERT a WHEN (FROM t SELECT 'x' = b) FOR '5min' LEVEL INFO MESSAGE 'text'",
        "KILL SESSION 's7'",
        "REFRESH MATERIALIZED VIEW CONCURRENTLY totals",
        r"\i 'file.sql'",
        'CREATE REPLICATION GROUP g1 ON NODES (n1, "n 2")',
    ],
)
def test_a_statement_without_secrets_stays_the_same_object(sql: str) -> None:
    assert masked(sql) is sql


def test_the_settings_of_duckraft_are_shown_unless_they_have_secrets() -> None:
    public = {name for name, setting in CLUSTER_SETTINGS.items() if setting.shown is str}
    for name in public | set(SESSION_SETTINGS):
        sql = f"SET {name} = 'x'"
        assert masked(sql) is sql


@pytest.mark.parametrize("opener", ["/*", "/* ", "--", "---", "-- "])
def test_a_statement_is_noticed_after_any_number_of_comment_openers(opener: str) -> None:
    comment = f"SELECT 1 {opener * 200_000}"  # In quadratic time, this would take an hour.
    assert is_secret_free(f"{comment} */")
    assert not is_secret_free(f"{comment}call f('sesame') */")


def test_a_long_text_with_a_secret_is_truncated_to_bound_the_cost() -> None:
    shown = masked("INSERT INTO t VALUES ('postgres://a:x@h')" + ", ('b')" * 100_000)
    assert shown.startswith("INSERT INTO t VALUES ('***'), ('b')")
    assert shown.endswith(" …")
    assert len(shown) < 21_000


@pytest.mark.parametrize("source", ["duckdb_logs", "duckdb_logs()", "duckdb_logs_parsed('QueryLog')"])
def test_duckdbs_unmasked_log_is_for_superusers_only(
    database: Database, as_user: SessionFactory, source: str
) -> None:
    assert refused(as_user("ada"), "GRANT MONITOR ON SYSTEM TO bob") == ""
    assert refused(as_user("ada"), f"FROM {source}") == ""
    assert refused(as_user("bob"), f"FROM {source}") == "42501"


def test_the_slow_query_log_has_no_parameters_that_may_be_secrets(
    database: Database, as_user: SessionFactory
) -> None:
    database.gateway.monitor.slow_queries.threshold_s = 0
    session = as_user("ada")
    for sql in ("SELECT $1 AS word", "SELECT $1 AS password"):
        session.execute(sql, ["sesame"]).fetchall()
    shown = [entry.parameters for entry in database.gateway.monitor.slow_queries.entries()]
    assert shown[-2:] == ["['sesame']", None]
