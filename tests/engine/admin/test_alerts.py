"""Alerts are managed through SQL statements and Python methods."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.monitoring.alerts.conditions import Conditions
from duckraft.engine.session import Session

LAG = "(SELECT max(lag_s) FROM duckraft.replicas) > 5"


def rule(session: Session, name: str) -> tuple[object, ...]:
    query = "SELECT condition, for_s, level, message FROM duckraft.alerts WHERE name = ?"
    (found,) = session.execute(query, [name]).fetchall()
    return found


def test_rules_persist_and_can_be_partially_altered(tmp_path: Path) -> None:
    with Database.open(tmp_path) as database, database.session() as session:
        session.execute(f"CREATE ALERT lag WHEN {LAG} FOR '30s' LEVEL CRITICAL MESSAGE 'it''s old'")
        session.execute("ALTER ALERT lag FOR '1min'")
        session.execute("SILENCE ALERT lag FOR '1h'")
        session.execute("DROP ALERT shard_skew")
    with Database.open(tmp_path) as database, database.session() as session:
        assert rule(session, "lag") == (LAG, 60.0, "critical", "it's old")
        silenced = (
            "SELECT silenced_until > now() + INTERVAL 50 MINUTES FROM duckraft.alerts WHERE name = 'lag'"
        )
        assert session.execute(silenced).fetchall() == [(True,)]
        names = [known.name for known in database.monitoring.alerts()]
        assert "lag" in names
        assert "shard_skew" not in names
        session.execute("SILENCE ALERT lag FOR '0'")
        assert session.execute(silenced).fetchall() == [(None,)]


def test_a_rule_is_replaced_only_on_request(session: Session) -> None:
    session.execute(f"CREATE ALERT lag WHEN {LAG}")
    with pytest.raises(Error) as caught:
        session.execute("CREATE ALERT LAG WHEN true")
    assert caught.value.sqlstate == "42710"
    session.execute("CREATE OR REPLACE ALERT lag WHEN 1 > 2")
    assert rule(session, "lag") == ("1 > 2", 0.0, "warning", None)


def test_a_built_in_rule_is_altered_and_reset(session: Session) -> None:
    before = rule(session, "lock_wait")
    session.execute("ALTER ALERT lock_wait LEVEL ERROR")
    assert rule(session, "lock_wait")[2] == "error"
    session.execute("RESET ALERT lock_wait")
    assert rule(session, "lock_wait") == before


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("statement", "sqlstate", "position"),
    [
        ("CREATE ALERT lag WHEN (SELECT max(nosuch) FROM duckraft.replicas) > 5", "42703", 35),
        ("CREATE ALERT lag WHEN 5 >", "42601", None),
        ("CREATE ALERT lag WHEN FOR '5s'", "42601", 23),
        ("CREATE ALERT lag", "42601", 14),
        ("CREATE ALERT lag WHEN true FOR '5 parsecs'", "22023", None),
        ("CREATE ALERT lag WHEN true LEVEL high", "42601", 34),
        ("CREATE ALERT lag WHEN true) OR (true", "42601", 27),
        ("CREATE ALERT main.lag WHEN true", "42601", None),
        ("ALTER ALERT nosuch FOR '5s'", "42704", None),
        ("DROP ALERT nosuch", "42704", None),
        ("SILENCE ALERT nosuch FOR '1h'", "42704", None),
        ("TEST ALERT nosuch", "42704", None),
        ("RESET ALERT nosuch", "42704", None),
    ],
)
def test_invalid_statements_fail_with_an_error_position(
    session: Session, statement: str, sqlstate: str, position: int | None
) -> None:
    with pytest.raises(Error) as caught:
        session.execute(statement)
    assert (caught.value.sqlstate, caught.value.position) == (sqlstate, position)
    assert session.execute("FROM duckraft.alerts WHERE name = 'lag'").fetchall() == []


def test_drop_if_exists_ignores_a_missing_rule(session: Session) -> None:
    assert session.execute("DROP ALERT IF EXISTS nosuch").tag == "DROP ALERT"


@pytest.mark.slow
def test_creating_a_rule_needs_privileges_on_the_data_it_reads(database: Database, session: Session) -> None:
    for statement in ("CREATE TABLE t (k INTEGER)", "CREATE USER bob", "GRANT OPERATE ON SYSTEM TO bob"):
        session.execute(statement)
    with database.session(Client("bob", "postgres")) as remote:
        for condition in ("(SELECT count(*) FROM t) > 5", LAG):
            with pytest.raises(Error) as caught:
                remote.execute(f"CREATE ALERT a WHEN {condition}")
            assert caught.value.sqlstate == "42501"
        remote.execute("CREATE ALERT a WHEN 1 > 2")
    assert database.catalog.alerts.defined[0].owner == "bob"


@pytest.mark.slow
def test_a_rule_of_a_client_without_a_user_reads_no_files(database: Database) -> None:
    with database.session(Client("", "postgres")) as remote:
        remote.execute("CREATE MACRO counted() AS 0")
        remote.execute("CREATE ALERT a WHEN counted() > 5")
    database.session().execute("CREATE OR REPLACE MACRO counted() AS (SELECT count(*) FROM glob('/*'))")
    (rule,) = database.catalog.alerts.defined
    looking = Conditions(database.gateway.services.open_alerts_session)
    assert "glob" in looking.evaluate(rule).error
    looking.close()


def test_a_test_alert_appears_in_the_history(database: Database, session: Session) -> None:
    session.execute("TEST ALERT lock_wait")
    history = session.execute("SELECT name, level, event FROM duckraft.alert_history").fetchall()
    assert history == [("lock_wait", "warning", "test")]
    assert [event.name for event in database.monitoring.alert_history()] == ["lock_wait"]


def test_the_full_webhook_url_is_reported(database: Database, session: Session) -> None:
    assert session.execute("SHOW alert_webhook").fetchall() == [(None,)]
    session.execute("SET GLOBAL alert_webhook = 'https://pond.example/secret'")
    assert session.execute("SHOW alert_webhook").fetchall() == [("https://pond.example/secret",)]
    assert database.monitoring.alert_webhook() == "https://pond.example/secret"
