"""The activity view shows lock waits, and lists each client once."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from duckraft.engine.admin.activity import SessionInfo, TransactionInfo
from duckraft.proxy.http.page.activity import locks, running
from duckraft.proxy.http.snapshot import Snapshot

BEGUN = datetime(2026, 12, 20, 12, tzinfo=UTC)


def snapshot(**rows: Any) -> Snapshot:
    now = BEGUN.timestamp() + 60
    return Snapshot(taken_at=now, node="n2", shards=1, state={}, nodes=[], replicas=[], **rows)


def transaction(number: int, *blocked_by: int) -> TransactionInfo:
    waits_for = "rows of t" if blocked_by else None
    blockers = [f"t{one}" for one in blocked_by]
    name = f"s{number}"
    return TransactionInfo(
        f"t{number}", name, "waiting", None, False, BEGUN, [], waits_for, blockers, f"UPDATE {number}"
    )


def test_a_waiter_with_several_blockers_is_shown_once() -> None:
    queue = [transaction(number, *range(number)) for number in range(40)]
    shown = locks(snapshot(transactions={"n1": queue}))
    assert shown.count("<pre>") == 40
    assert shown.index("<b>s0 on n1</b> is waiting, blocking others") < shown.index(
        "<b>s1 on n1</b> is waiting for"
    )


def test_a_forwarded_write_is_shown_on_the_node_that_has_its_locks() -> None:
    def session(name: str, address: str, state: str = "active") -> SessionInfo:
        return SessionInfo(
            name, "ada", "postgres", address, None, state, None, BEGUN, BEGUN, f"SELECT '{name}'"
        )

    sessions = {"n1": [session("s7", "a:1")], "n2": [session("s1", "a:1"), session("s2", "a:2")]}
    shown = running(snapshot(sessions=sessions))
    assert "s7 on n1" in shown
    assert "s1 on n2" not in shown
    # Only what runs here can be stopped and explained here.
    assert (shown.count("data-plan"), shown.count('data-plan="s2"')) == (1, 1)
    assert 'aria-label="End session s2"' in shown


def test_alert_rule_queries_are_hidden() -> None:
    def session(address: str | None) -> SessionInfo:
        return SessionInfo(
            "s1", None, "embedded", address, "alerts", "active", None, BEGUN, BEGUN, "SELECT 1 > 5"
        )

    assert "No running statements" in running(snapshot(sessions={"": [session(None)]}))
    assert "1 &gt; 5" in running(snapshot(sessions={"": [session("a:1")]}))


def test_queued_statements_are_counted_and_do_not_hide_the_running_one() -> None:
    sessions = [
        SessionInfo(f"s{number}", "ada", "postgres", f"a:{number}", None, state, None, BEGUN, BEGUN, "FROM t")
        for number, state in enumerate(["queued"] * 60 + ["active"])
    ]
    shown = running(snapshot(sessions={"n1": sessions}))
    assert "60 queued by admission control" in shown
    assert shown.index("s60 on n1") < shown.index('<span class="warning">queued</span>')
