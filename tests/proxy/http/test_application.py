"""A node's HTTP endpoints are tested on a real server on a free port."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.http import application
from tests.proxy.http.dashboard_client import Dashboard, serve_dashboard


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    with Database.open(shards=2) as database:
        yield database


@pytest.fixture(scope="module")
def node(database: Database) -> Iterator[Dashboard]:
    with serve_dashboard(database) as node:
        yield node


@pytest.mark.slow
def test_a_node_is_live_and_ready_until_paused(node: Dashboard) -> None:
    assert (node.ask("/healthz").status, node.ask("/readyz").status) == (200, 200)
    node.serving.server.may_run.clear()
    try:
        told = node.ask("/readyz")
        assert (told.status, told.text) == (503, "the server is paused\n")
        assert node.ask("/healthz").status == 200
        while "This server is paused" not in node.ask("/").text:
            pass  # The page is made once a second.
    finally:
        node.serving.server.may_run.set()


def test_the_dashboard_shows_the_node_and_loads_no_external_resources(node: Dashboard) -> None:
    page = node.ask("/")
    assert (page.status, page.headers["content-type"]) == (200, "text/html; charset=utf-8")
    assert "<h3>local</h3>" in page.text
    assert "//" not in page.text
    assert page.headers["content-security-policy"].startswith("default-src 'none'; script-src 'self'")
    for name in ("page.css", "page.js", "icon.svg"):
        assert f'"/{name}"' in page.text
        assert node.ask(f"/{name}").status == 200


@pytest.mark.slow
def test_updates_are_streamed_incrementally(node: Dashboard) -> None:
    with node.changes() as changes:
        first = next(changes)
        assert {"state", "findings", "nodes"} <= first.keys()
        findings = first["findings"]
        while "is paused" in findings:  # It was, a second ago: another test has paused it.
            findings = next(changes).get("findings", findings)
        node.serving.server.may_run.clear()
        try:
            found = next(changed for changed in changes if "is paused" in changed.get("findings", ""))
            assert found.keys() < first.keys()
        finally:
            node.serving.server.may_run.set()


@pytest.mark.parametrize(("host", "status"), [("evil.example", 421), ("localhost:80", 200), ("[::1]", 200)])
def test_untrusted_host_headers_are_rejected_without_users(node: Dashboard, host: str, status: int) -> None:
    assert node.ask("/", Host=host).status == status


def test_an_unknown_resource_is_reported(node: Dashboard) -> None:
    assert node.ask("/nothing").status == 404
    assert node.ask("/", "DELETE").status == 405


def test_a_real_parser_reads_the_metrics(node: Dashboard) -> None:
    from prometheus_client.parser import text_string_to_metric_families

    answer = node.ask("/metrics")
    assert answer.headers["content-type"] == "text/plain; version=0.0.4; charset=utf-8"
    found = {family.name: family for family in text_string_to_metric_families(answer.text)}
    assert found["duckraft_statements"].type == "counter"
    assert found["duckraft_statement_duration_seconds"].type == "histogram"


@pytest.mark.slow
def test_statement_text_is_escaped(database: Database, node: Dashboard) -> None:
    with database.session() as session, node.changes() as changes:
        session.execute("BEGIN")
        session.execute("SELECT '<script>alert(1)</script>'").fetchall()
        shown = next(parts["running"] for parts in changes if "alert(1)" in parts.get("running", ""))
        assert "<script" not in shown
        assert "&lt;script&gt;alert(1)&lt;/script&gt;" in shown


def test_the_plan_of_a_session_is_a_tree(database: Database, node: Dashboard) -> None:
    with database.session() as session:
        session.execute("CREATE TABLE IF NOT EXISTS t (a INTEGER) SHARD BY HASH (a)")
        session.execute("SELECT count(*) FROM t").fetchall()
        plan = node.ask(f"/sessions/{session.name}/plan").text
        assert "<small>tier </small>split" in plan
        assert "fragment_1" in plan
        session.execute("SELECT ?", [1]).fetchall()
        assert "No plan is available" in node.ask(f"/sessions/{session.name}/plan").text
    assert "The statement has finished" in node.ask("/sessions/s0/plan").text


def test_many_viewers_do_not_block_health_probes(node: Dashboard, monkeypatch: pytest.MonkeyPatch) -> None:
    with node.changes() as changes:
        assert next(changes)
        monkeypatch.setattr(application, "MAX_STREAMS", 1)
        refused = node.ask("/changes")
        assert (refused.status, refused.text) == (503, "Too many monitoring pages are open on this node.\n")


def test_sessions_cannot_be_stopped_without_users(database, node: Dashboard) -> None:
    origin = f"http://{node.page.address}"
    with database.session() as session:
        session.execute("BEGIN")
        with node.changes() as changes:
            running = next(parts["running"] for parts in changes if "BEGIN" in parts.get("running", ""))
    assert "<button" not in running
    refused = node.ask("/sessions/s1/end", "POST", Origin=origin)
    assert (refused.status, refused.text) == (
        403,
        "This action requires a logged-in user, and the database has no users.\n",
    )


@pytest.mark.slow
def test_alert_notifications_appear_in_the_events(database: Database, node: Dashboard) -> None:
    with database.session() as session:
        session.execute("CREATE ALERT full WHEN false MESSAGE 'no room for <b>'")
        session.execute("TEST ALERT full")
    with node.changes() as changes:
        shown = next(parts for parts in changes if "alert test" in parts.get("events", ""))
        assert "full: this is a test: no room for &lt;b&gt;" in shown["events"]
        assert "<b>full</b>" in shown["alerts"]


@pytest.mark.slow
def test_a_slow_statement_is_shown_with_its_plan(database: Database, node: Dashboard) -> None:
    with database.session() as session:
        session.execute("CREATE TABLE IF NOT EXISTS t (a INTEGER) SHARD BY HASH (a)")
        session.execute("SET GLOBAL slow_query_threshold = '0ms'")
        session.execute("SELECT count(*) + 4711 FROM t").fetchall()
        session.execute("RESET GLOBAL slow_query_threshold")
    with node.changes() as changes:
        shown = next(parts["slow"] for parts in changes if "4711" in parts.get("slow", ""))
    assert "<pre>SELECT count(*) + 4711 FROM t</pre>" in shown
    assert "└─ fragment_1: on shards 0, 1" in shown
