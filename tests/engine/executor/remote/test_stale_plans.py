"""A node with a stale catalog never routes rows by a table's old layout."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from duckraft.engine.cluster.distributed.ddl import schema_changes
from duckraft.engine.errors import SerializationError
from duckraft.engine.executor.remote.stale_plans import MovedPlanError
from duckraft.engine.node_requests import Execute
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.two_nodes import two_nodes

pytestmark = pytest.mark.slow

CREATE = "CREATE OR REPLACE TABLE u (id INTEGER) SHARD BY HASH (id) ON GROUPS ({})"


@pytest.fixture
def lagging(groups, monkeypatch):
    """Provide a node with a stale definition of u, and a session on it. The node receives DDL only on request."""
    with two_nodes() as node:
        node.is_copied = False
        gateway = node.database.gateway
        node.primary.gateway.groups = gateway.groups = InProcess(groups)

        def catch_up(*_: object, **__: object) -> None:
            node.waits.append("definitions")
            one = node.primary.catalog.grouped["main", "u"]
            gateway.catalogs.adopt(gateway.catalog.with_distributed(one))
            gateway.views.create_stubs([one])

        node.primary.session().execute(CREATE.format("east, west"))
        catch_up()
        monkeypatch.setattr(node, "wait_readable", catch_up)
        session = node.database.session()
        session.execute("INSERT INTO u FROM range(10)")
        yield node, session


def replace(node) -> None:
    node.primary.session().execute(CREATE.format("west, east"))


@pytest.mark.parametrize("rows", ["VALUES (1)", "FROM range(1, 2)"])
def test_writes_follow_the_new_layout(lagging, rows) -> None:
    node, session = lagging
    replace(node)
    session.execute(f"INSERT INTO u {rows}")
    assert node.primary.session().execute("FROM u WHERE id = 1").fetchall() == [(1,)]


def test_a_write_is_replanned_if_groups_have_applied_a_pending_change(lagging, monkeypatch) -> None:
    node, session = lagging
    primary, refresh, catch_up = node.primary.session(), schema_changes.refresh, node.wait_readable
    primary.execute("ALTER TABLE u ADD COLUMN note TEXT DEFAULT 'x'")
    catch_up()

    def write_first(*arguments) -> None:
        monkeypatch.setattr(schema_changes.Retry, "pause", lambda _: (refresh(*arguments), catch_up()))
        session.execute("INSERT INTO u (id) FROM range(10, 20)")

    monkeypatch.setattr(schema_changes, "refresh", write_first)
    primary.execute("ALTER TABLE u DROP COLUMN note")
    assert session.execute("FROM u ORDER BY id").fetchall() == [(number,) for number in range(20)]


@pytest.mark.parametrize("has_written", [False, True])
def test_a_bind_error_that_ddl_has_caused_is_retryable(lagging, has_written) -> None:
    _, session = lagging
    session.execute("BEGIN")
    if has_written:
        session.execute("INSERT INTO u VALUES (10)")
    sessions = session.context.nodes.in_groups()
    submit = sessions.submit

    def moved():
        del sessions.planned.check
        raise MovedPlanError("altered")

    def failing(group, request, **options):
        if not request.sql.startswith("INSERT"):
            return (yield from submit(group, request, **options))
        del sessions.submit
        try:
            return (yield from submit(group, Execute("INSERT INTO u (gone) VALUES (1)"), **options))
        finally:
            sessions.planned.check = moved

    sessions.submit = failing
    with pytest.raises(SerializationError) if has_written else nullcontext():
        session.execute("INSERT INTO u VALUES (10)")
    session.execute("COMMIT")
    assert session.execute("SELECT count(*) FROM u").fetchall() == [(10 if has_written else 11,)]


def test_reads_follow_the_new_layout(lagging) -> None:
    node, session = lagging
    assert session.execute("FROM u WHERE id = 1").fetchall() == [(1,)]
    replace(node)
    node.primary.session().execute("INSERT INTO u VALUES (1)")
    assert session.execute("FROM u WHERE id = 1").fetchall() == [(1,)]


def test_a_stale_transaction_must_be_retried(lagging) -> None:
    node, session = lagging
    replace(node)
    session.execute("BEGIN")
    with pytest.raises(SerializationError, match="was recreated"):
        session.execute("INSERT INTO u VALUES (1)")
    session.execute("ROLLBACK")
    assert node.primary.session().execute("FROM u").fetchall() == []


@pytest.mark.not_slow
def test_a_rollback_does_not_disable_the_staleness_check(lagging) -> None:
    node, _ = lagging
    session = node.database.session()
    for sql in ("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", "FROM u", "ROLLBACK"):
        session.execute(sql).fetchall()
    replace(node)
    session.execute("INSERT INTO u VALUES (1)")
    assert node.primary.session().execute("FROM u WHERE id = 1").fetchall() == [(1,)]


def test_unrelated_ddl_causes_only_one_catalog_refresh(lagging) -> None:
    node, session = lagging
    node.primary.session().execute("CREATE TABLE other (id INTEGER) ON GROUPS (east)")
    node.waits.clear()
    session.execute("BEGIN")
    for number in range(10, 30):
        session.execute(f"INSERT INTO u VALUES ({number})")
    session.execute("COMMIT")
    assert session.execute("SELECT count(*) FROM u").fetchall() == [(30,)]
    assert node.waits == ["definitions"]


def test_a_table_is_used_only_when_the_node_shows_it(lagging, monkeypatch) -> None:
    """A follower installs the catalog first, and creates its DuckDB objects afterwards."""
    node, session = lagging
    gateway = node.database.gateway
    node.primary.session().execute(
        "CREATE TABLE v (id INTEGER DEFAULT 7) SHARD BY HASH (id) ON GROUPS (east, west)"
    )
    new = node.primary.catalog.grouped["main", "v"]
    gateway.catalogs.adopt(gateway.catalog.with_distributed(new))
    monkeypatch.setattr(schema_changes.Retry, "pause", lambda _: gateway.views.create_stubs([new]))
    session.execute("INSERT INTO v DEFAULT VALUES")
    assert session.execute("FROM v WHERE id = 7").fetchall() == [(7,)]
