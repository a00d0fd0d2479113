"""Alert conditions are validated and report the compared value, and their evaluation always returns."""

from __future__ import annotations

import pytest

from duckraft.engine.catalog.alert_rules import AlertRule
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.monitoring.alerts import conditions
from duckraft.engine.monitoring.alerts.conditions import Conditions, check, condition_query
from duckraft.engine.session import Session


@pytest.fixture
def evaluator(database: Database) -> Conditions:
    return Conditions(lambda owner: database.session(Client(owner, "alerts" if owner else "embedded")))


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("condition", "is_true", "value"),
    [
        ("(SELECT count(*) FROM duckraft.nodes) > 0", True, "1"),
        ("(SELECT count(*) FROM duckraft.nodes) <> 1", False, "1"),
        ("(SELECT string_agg(node, ', ') FROM duckraft.nodes) IS NOT NULL -- who is there", True, "local"),
        ("1 / 3 < 1", True, "0.333"),
        ("1e6 / 7 > 1", True, "142857"),
        ("EXISTS (FROM duckraft.nodes WHERE role = 'primary')", True, None),
        ("1 > 0 AND 2 > 3", False, None),
        ("NOT 1 > 2", True, None),
        ("NULL > 5", False, None),
        ("(SELECT max(lag_s) FROM duckraft.replicas) > 5", False, None),
    ],
)
def test_an_evaluation_returns_its_outcome_and_the_compared_value(
    evaluator: Conditions, condition: str, is_true: bool, value: str | None
) -> None:
    look = evaluator.evaluate(AlertRule("a", condition))
    assert (look.is_true, look.value, look.error) == (is_true, value, "")


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("condition", "error"),
    [
        ("1 / 0 > 5", "division by zero"),
        ("0 / 0 > 5", "division by zero"),
        ("(SELECT gone FROM duckraft.nodes) > 5", "gone"),
        ("CAST('x' AS INTEGER) > 5", "Could not convert"),
    ],
)
def test_a_failed_evaluation_returns_an_error(evaluator: Conditions, condition: str, error: str) -> None:
    assert error in evaluator.evaluate(AlertRule("a", condition)).error


@pytest.mark.slow
def test_a_slow_evaluation_times_out(evaluator: Conditions, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(conditions, "TIMEOUT_S", 0.1)
    endless = "(SELECT sum(a.range * b.range) FROM range(10000000) a, range(100000) b) > 5"
    look = evaluator.evaluate(AlertRule("a", endless))
    assert "statement timeout" in look.error
    assert look.was_cut_short


@pytest.mark.slow
def test_a_session_whose_setup_failed_is_discarded(
    database: Database, evaluator: Conditions, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(conditions, "_SESSION_SETUP", ("FROM nowhere",))
        assert "nowhere" in evaluator.evaluate(AlertRule("a", "true")).error
        assert database.gateway.sessions.members() == []
    assert evaluator.evaluate(AlertRule("a", "true")).is_true


@pytest.mark.slow
def test_a_session_that_was_ended_is_replaced(database: Database, evaluator: Conditions) -> None:
    assert evaluator.evaluate(AlertRule("a", "true")).is_true
    (member,) = database.gateway.sessions.members()
    member.close()
    assert evaluator.evaluate(AlertRule("a", "true")).is_true


@pytest.mark.slow
def test_a_condition_sees_what_its_owner_may_see(session: Session, evaluator: Conditions) -> None:
    for statement in ("CREATE TABLE t (k INTEGER)", "CREATE USER bob", "GRANT SELECT ON t TO bob"):
        session.execute(statement)
    rule = AlertRule("a", "(SELECT count(*) FROM t) = 0", owner="bob")
    assert evaluator.evaluate(rule).is_true
    session.execute("REVOKE SELECT ON t FROM bob")
    assert "permission denied" in evaluator.evaluate(rule).error


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("condition", "sqlstate", "position"),
    [
        ("(SELECT max(nosuch) FROM duckraft.replicas) > 5", "42703", 13),
        ("1 >", "42601", None),
        ("5 + 5", "42804", None),
        ("nextval('numbers') > 5", "42501", None),
        ("true), (SELECT 2", "42601", None),
    ],
)
def test_an_invalid_condition_is_rejected(
    session: Session, condition: str, sqlstate: str, position: int | None
) -> None:
    with pytest.raises(Error) as caught:
        check(condition, session.execute)
    assert (caught.value.sqlstate, caught.value.position) == (sqlstate, position)


def test_a_comment_at_the_end_hides_nothing() -> None:
    assert condition_query("x > 1 -- why") == "SELECT (x > 1 -- why\n), (x)"
