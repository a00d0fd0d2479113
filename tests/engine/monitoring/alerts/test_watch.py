"""The alert watch evaluates a database's rules and notifies subscribers."""

from __future__ import annotations

import queue
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from duckraft.engine.admin.measurements import machine
from duckraft.engine.catalog.alert_rules import AlertRule, AlertRules
from duckraft.engine.database import Database
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN
from duckraft.engine.monitoring.alerts.conditions import Conditions
from duckraft.engine.monitoring.alerts.states import AlertEvent, Evaluation
from duckraft.engine.monitoring.alerts.watch import AlertWatch
from duckraft.engine.session import Session

SOON_S = 20.0


@pytest.fixture
def notifications(database: Database) -> queue.Queue[AlertEvent]:
    """Provide the notifications of a watch with a short evaluation interval."""
    found: queue.Queue[AlertEvent] = queue.Queue()
    database.gateway.alerts.min_interval_s = 0.01
    database.monitoring.on_alert(found.put)
    return found


def is_watched() -> bool:
    """Return whether a watch thread is running."""
    return any(thread.name == "duckraft-alerts" for thread in threading.enumerate())


@pytest.mark.slow
def test_an_alert_fires_and_is_resolved(session: Session, notifications: queue.Queue[AlertEvent]) -> None:
    session.execute("CREATE ALERT locks WHEN (SELECT count(*) FROM duckraft.locks) > 0 MESSAGE 'held'")
    session.execute("LOCK RESOURCE 'import'")
    fired = notifications.get(timeout=SOON_S)
    assert (fired.name, fired.event, fired.value, fired.message) == ("locks", "fired", "1", "held: 1")
    session.execute("UNLOCK RESOURCE 'import'")
    assert notifications.get(timeout=SOON_S).event == "resolved"
    history = session.execute("SELECT name, event FROM duckraft.alert_history").fetchall()
    assert history == [("locks", "fired"), ("locks", "resolved")]


@pytest.mark.slow
def test_a_disk_alert_fires_until_space_is_freed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    notifications: queue.Queue[AlertEvent] = queue.Queue()
    monkeypatch.setattr(machine, "_DISK_LOW", 1.1)
    with Database.open(tmp_path) as database:
        database.gateway.alerts.min_interval_s = 0.01
        database.monitoring.on_alert(notifications.put)
        fired = notifications.get(timeout=SOON_S)
        assert (fired.name, fired.event) == ("disk_full", "fired")
        assert fired.message.startswith("disk space is low: local (the disk is")
        monkeypatch.setattr(machine, "_DISK_LOW", -1.0)
        monkeypatch.setattr(machine, "_DISK_FULL", -1.0)
        assert notifications.get(timeout=SOON_S).event == "resolved"


def test_a_rule_that_is_dropped_or_altered_while_it_fires_is_resolved(
    session: Session, notifications: queue.Queue[AlertEvent]
) -> None:
    session.execute("CREATE ALERT a WHEN 1 > 0")
    assert notifications.get(timeout=SOON_S).event == "fired"
    session.execute("ALTER ALERT a WHEN 1 > 1")
    assert notifications.get(timeout=SOON_S).event == "resolved"
    session.execute("ALTER ALERT a WHEN 1 > 0")
    assert notifications.get(timeout=SOON_S).event == "fired"
    session.execute("DROP ALERT a")
    over = notifications.get(timeout=SOON_S)
    assert (over.event, over.message) == ("resolved", "its rule was dropped: 1 > 0: 1")


@pytest.mark.slow
def test_a_failing_rule_does_not_block_other_rules(
    session: Session, notifications: queue.Queue[AlertEvent]
) -> None:
    session.execute("CREATE ALERT zero WHEN 1 / 0 > 5")
    session.execute("CREATE ALERT fine WHEN 1 > 0")
    found = {
        (event.name, event.event.value)
        for event in (notifications.get(timeout=SOON_S), notifications.get(timeout=SOON_S))
    }
    assert found == {("zero", "failed"), ("fine", "fired")}
    states = session.execute("SELECT name, state FROM duckraft.alerts LIMIT 2").fetchall()
    assert states == [("fine", "firing"), ("zero", "failing")]  # Those that fire come first.


def test_only_a_rule_that_takes_too_long_twice_in_a_row_fails(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A busy machine can delay any evaluation."""
    late = Evaluation(error="statement timeout", was_cut_short=True)
    looks = [late, Evaluation(), late, late, late, Evaluation()]
    conditions = Conditions(lambda _: database.session())
    patience: list[bool] = []

    def look(_: AlertRule, *, patiently: bool) -> Evaluation:
        patience.append(patiently)
        return looks.pop(0)

    monkeypatch.setattr(conditions, "evaluate", look)
    rules = AlertRules((AlertRule("a", "true"),), frozenset(BUILT_IN))
    watch = AlertWatch(lambda: rules, None, lambda: False)
    watch.min_interval_s = 0.0
    states: list[str | None] = []
    while looks:
        left = len(looks)
        while len(looks) == left:
            watch._tick(conditions)
        state = watch.board.state("a")
        states.append(None if state is None else state.state.value)
    assert states == [None, "ok", "ok", "failing", "failing", "ok"]
    assert patience == [False, True, False, True, False, False]


def test_archive_rules_are_evaluated_often_only_with_an_archive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked: list[str] = []
    with Database.open(tmp_path / "data") as database:
        conditions, watch = Conditions(lambda _: database.session()), database.gateway.alerts
        monkeypatch.setattr(
            conditions, "evaluate", lambda rule, patiently: looked.append(rule.key) or Evaluation()
        )
        monkeypatch.setattr("duckraft.engine.monitoring.alerts.watch._MIN_INTERVAL_FACTOR", 0)
        watch.min_interval_s = 0.0
        for _ in range(3):
            watch._tick(conditions)
        assert (looked.count("archive_gap"), watch.board.state("archive_gap").state.value) == (0, "ok")
        database.backups.configure(str(tmp_path / "archive"))
        watch._tick(conditions)
        assert looked.count("archive_gap") == 1


def test_an_altered_built_in_rule_is_evaluated_at_the_normal_interval(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked: list[str] = []
    rules = AlertRules((replace(BUILT_IN["disk_full"], condition="1 > 2"),))
    conditions, watch = (
        Conditions(lambda _: database.session()),
        AlertWatch(lambda: rules, None, lambda: False),
    )
    monkeypatch.setattr(
        conditions, "evaluate", lambda rule, patiently: looked.append(rule.key) or Evaluation()
    )
    monkeypatch.setattr("duckraft.engine.monitoring.alerts.watch._MIN_INTERVAL_FACTOR", 0)
    watch.min_interval_s, watch.inactive_rules = 0.0, lambda: BUILT_IN
    for _ in range(3):
        watch._tick(conditions)
    assert (looked.count("disk_full"), looked.count("archive_gap")) == (3, 0)
    monkeypatch.setattr("duckraft.engine.monitoring.alerts.watch.MAX_INTERVAL_S", 0.0)
    watch._tick(conditions)
    assert looked.count("archive_gap") == 1


def test_rules_are_evaluated_even_if_their_applicability_is_unknown(
    session: Session, database: Database, notifications: queue.Queue[AlertEvent], tmp_path: Path
) -> None:
    database.gateway.alerts.inactive_rules = (tmp_path / "gone").read_text
    session.execute("CREATE ALERT a WHEN 1 > 0")
    assert notifications.get(timeout=SOON_S).event == "fired"


def test_an_evaluator_replaced_mid_evaluation_reports_nothing(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    rules = AlertRules((AlertRule("a", "true"),), frozenset(BUILT_IN))
    watch = AlertWatch(lambda: rules, None, lambda: False)
    conditions = Conditions(lambda _: database.session())

    def look(_: AlertRule, *, patiently: bool) -> Evaluation:
        watch.is_evaluator = lambda: False
        return Evaluation(is_true=True)

    monkeypatch.setattr(conditions, "evaluate", look)
    watch._tick(conditions)
    assert watch.board.history() == []


def test_each_node_reports_that_there_is_no_primary(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    rules = AlertRules((AlertRule("a", "true"),), frozenset(BUILT_IN) - {"no_primary"})
    nodes = [AlertWatch(lambda: rules, None, lambda: True) for _ in range(2)]
    nodes[1].is_evaluator = lambda: False
    nodes[0].share = lambda: nodes[1].adopt(nodes[0].board.snapshot())
    conditions = Conditions(lambda _: database.session())
    monkeypatch.setattr(conditions, "evaluate", lambda *_, **__: Evaluation(is_true=True))
    for node in reversed(nodes):
        node._tick(conditions)
    for node in nodes:
        assert sorted((one.name, one.event) for one in node.board.history()) == [
            ("a", "fired"),
            ("no_primary", "fired"),
        ]
        state = node.board.state("no_primary")
        assert state is not None
        assert state.is_told


@pytest.mark.slow
def test_a_database_with_user_defined_rules_is_watched_on_open(
    tmp_path: Path,
) -> None:
    with Database.open(tmp_path) as database, database.session() as session:
        assert not is_watched()
        session.execute("CREATE ALERT a WHEN 1 > 0")
    assert not is_watched()
    with Database.open(tmp_path):
        assert is_watched()


@pytest.mark.slow
def test_evaluations_do_not_count_as_user_statements(
    session: Session, notifications: queue.Queue[AlertEvent]
) -> None:
    session.execute("CREATE ALERT a WHEN 1 > 0")
    assert notifications.get(timeout=SOON_S).event == "fired"
    asked = "FROM duckraft.statements WHERE statement LIKE '%? > ?%' AND kind = 'query'"
    assert session.execute(asked).fetchall() == []
    firing = (
        "SELECT value FROM duckraft.metrics WHERE name = 'duckraft_firing_alerts' ORDER BY value DESC LIMIT 1"
    )
    assert session.execute(firing).fetchall() == [(1.0,)]


def test_a_closed_database_is_not_watched(database: Database) -> None:
    database.close()
    database.gateway.alerts.start()
    assert not is_watched()


@pytest.mark.slow
def test_closing_cancels_a_slow_evaluation(database: Database, session: Session) -> None:
    database.gateway.alerts.min_interval_s = 0.01
    endless = "(SELECT sum(a.range * b.range) FROM range(10000000) a, range(100000) b) > 5"
    session.execute(f"CREATE ALERT slow WHEN {endless}")
    while not any("range" in member.statement for member in database.gateway.sessions.members()[1:]):
        threading.Event().wait(0.01)
    database.close()
    assert not is_watched()
