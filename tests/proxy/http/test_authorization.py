"""HTTP access to a node is subject to authorization."""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.tls import server_context
from tests.proxy.certificates import make_certificate
from tests.proxy.http.dashboard_client import Dashboard, send_request, serve_dashboard


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=2) as database:
        run(database, "CREATE USER root PASSWORD 'long' SUPERUSER")
        run(database, "CREATE USER ada PASSWORD 'löng:'")
        run(database, "CREATE USER bo PASSWORD 'short'")
        run(database, "GRANT MONITOR ON SYSTEM TO ada")
        yield database


@pytest.fixture
def node(database: Database) -> Iterator[Dashboard]:
    with serve_dashboard(database) as node:
        yield node


def run(database: Database, sql: str) -> None:
    with database.session() as session:
        session.execute(sql).close()


def test_a_login_with_the_monitor_privilege_is_required_once_users_exist(node: Dashboard) -> None:
    asked = node.ask("/")
    assert (asked.status, asked.headers["www-authenticate"][:5]) == (401, "Basic")
    assert "local" not in asked.text
    assert node.ask("/", log_in="ada:löng:").status == 200
    assert node.ask("/", log_in="root:long", Host="db.example").status == 200
    refused = node.ask("/", log_in="bo:short")
    assert (refused.status, refused.text) == (
        403,
        "bo needs the MONITOR privilege: GRANT MONITOR ON SYSTEM TO …\n",
    )
    assert node.ask("/", log_in="ada:wrong").status == 401
    assert node.ask("/", log_in="nobody:wrong").status == 401
    assert node.ask("/", Authorization="Basic ???").status == 401
    assert node.ask("/changes").status == 401
    assert (node.ask("/healthz").status, node.ask("/page.css").status) == (200, 200)


@pytest.mark.slow
def test_a_login_is_recorded_once_and_ends_when_the_password_changes(
    database: Database, node: Dashboard
) -> None:
    for _ in range(3):
        assert node.ask("/", log_in="ada:löng:").status == 200
    log_ins = [line for line in database.access.audit() if line.protocol == "http"]
    assert [(line.event, line.user_name) for line in log_ins] == [("log-in", "ada")]
    run(database, "ALTER USER ada PASSWORD 'other'")
    assert node.ask("/", log_in="ada:löng:").status == 401
    assert node.ask("/", log_in="ada:other").status == 200


@pytest.mark.slow
def test_failed_logins_are_throttled(node: Dashboard, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node.serving.server.logins._limit, "_now", lambda: 0.0)
    statuses = [node.ask("/", log_in=f"root:{guess}").status for guess in range(5)]
    assert statuses[0] == 401
    assert statuses[-1] == 429


@pytest.mark.slow
def test_a_stream_ends_when_its_user_loses_access(database: Database, node: Dashboard) -> None:
    with node.changes(log_in="ada:löng:") as changes:
        assert next(changes)
        run(database, "REVOKE MONITOR ON SYSTEM FROM ada")
        assert list(changes) is not None  # It has an end.


def test_https_uses_the_newest_certificate(database: Database, tmp_path: Path) -> None:
    folders = [tmp_path / "old", tmp_path / "new"]
    pairs = []
    for folder in folders:
        folder.mkdir()
        pairs.append(make_certificate(folder))
    with serve_dashboard(database, tls=server_context(*pairs[0])) as node:
        for certificate, key in pairs:
            node.serving.server.tls = server_context(certificate, key)
            connection = node.connect(ssl.create_default_context(cafile=certificate))
            assert send_request(connection, "/", log_in="ada:löng:").status == 200
            connection.close()


@pytest.mark.slow
def test_an_operator_can_end_sessions_only_from_the_dashboard_itself(
    database: Database, node: Dashboard
) -> None:
    here = f"http://{node.page.address}"
    with database.session() as session:
        session.execute("BEGIN").close()
        assert "<button" in node.ask("/", log_in="root:long").text
        assert "<button" not in node.ask("/", log_in="ada:löng:").text
        with node.changes(log_in="ada:löng:") as changes:
            assert "<button" not in next(changes)["running"]
            run(database, "GRANT OPERATE ON SYSTEM TO ada")
            assert any("<button" in parts.get("running", "") for parts in changes)
            run(database, "REVOKE OPERATE ON SYSTEM FROM ada")
            assert any("<button" not in parts.get("running", "<button") for parts in changes)
        path = f"/sessions/{session.name}/end"
        assert node.ask(path, "POST", "root:long").status == 403
        assert node.ask(path, "POST", "root:long", Origin="http://evil.example").status == 403
        assert node.ask(path, "POST", Origin=here).status == 401
        refused = node.ask(path, "POST", "ada:löng:", Origin=here)
        assert (refused.status, "permission denied" in refused.text) == (403, True)
        assert node.ask(path, "GET", "root:long").status == 405
        assert node.ask(path, "POST", "root:long", Origin=here).status == 204
        assert session.closed
        assert node.ask(path, "POST", "root:long", Origin=here).status == 409
    recorded = [
        line.statement for line in database.access.audit() if line.protocol == "http" and line.statement
    ]
    assert f"KILL SESSION '{session.name}'" in recorded
