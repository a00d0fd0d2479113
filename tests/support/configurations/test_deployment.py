"""The configurations work as described, and no state leaks between tests."""

from __future__ import annotations

from contextlib import closing

import pytest

from duckraft.engine.session import Session
from duckraft.proxy.client.session import RemoteSession
from tests.engine.gateway.support import contents, error_of, rows

from .deployment import Configuration, Deployment
from .groups import with_groups


def fill(session: Session) -> None:
    session.execute("CREATE SEQUENCE s")
    session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY)")
    session.execute("INSERT INTO t FROM range(100)")


@pytest.mark.slow
def test_a_server_is_reached_over_a_socket() -> None:
    with closing(Deployment(Configuration.SERVER)) as deployment:
        session = deployment.database.session()
        assert isinstance(session, RemoteSession)
        assert rows(session, f"SELECT protocol FROM duckraft.sessions WHERE session = '{session.name}'") == [
            ("lines",)
        ]


@pytest.mark.slow
@pytest.mark.parametrize("clause", ["", "SHARD BY RANGE (k) (VALUES LESS THAN (50), MAXVALUE)", "REFERENCE"])
def test_every_table_is_distributed_over_both_groups(clause: str) -> None:
    with closing(Deployment(Configuration.DISTRIBUTED)) as deployment:
        deployment.database.session().execute(f"CREATE TABLE t {clause} AS SELECT range AS k FROM range(100)")
        home, *groups = with_groups(deployment.engine)
        assert not home.catalog.tables
        counts = [rows(group.session(), "SELECT count(*) FROM t")[0][0] for group in groups]
        assert counts == ([100, 100] if clause == "REFERENCE" else [50, 50])
        assert sum(map(len, contents(home).values())) == sum(counts)


@pytest.mark.slow
@pytest.mark.parametrize("configuration", Configuration)
def test_a_database_is_filled_again_only_after_a_change(configuration: Configuration) -> None:
    fills = []
    with closing(Deployment(configuration, lambda session: fills.append(fill(session)))) as deployment:
        for statements, is_change in (
            (["BEGIN", "DELETE FROM t"], False),
            (["CREATE TEMP TABLE u (k INTEGER)"], False),
            (["DELETE FROM t WHERE k = 7"], True),
            (["SELECT nextval('s')"], True),
            (["CREATE INDEX i ON t (k)"], True),
            (["CREATE VIEW u AS FROM t"], True),
        ):
            deployment.prepare()
            session, before = deployment.database.session(), len(fills)
            assert error_of(session, "INSERT INTO t VALUES (200), (7)").sqlstate == "23505"
            assert error_of(session, "FROM u").sqlstate == "42P01"
            for sql in statements:
                session.execute(sql).fetchall()
            assert deployment.recycle()
            deployment.prepare()
            assert len(fills) == before + is_change, statements


@pytest.mark.slow
def test_round_robin_placement_restarts_in_a_recycled_database() -> None:
    placements = []
    with closing(Deployment(Configuration.DISTRIBUTED)) as deployment:
        for _ in range(3):
            deployment.prepare()
            session = deployment.database.session()
            session.execute("CREATE TABLE t (v INTEGER) SHARD BY EVENLY")
            session.execute("INSERT INTO t VALUES (1)")
            placements.append(contents(deployment.engine))
            assert deployment.recycle()
    assert placements == [placements[0]] * 3


@pytest.mark.parametrize("sql", ["SET GLOBAL threads = 1", "CREATE ROLE staff", "ATTACH ':memory:' AS other"])
def test_a_database_that_cannot_be_emptied_is_not_used_again(sql: str) -> None:
    with closing(Deployment(Configuration.EMBEDDED)) as deployment:
        deployment.database.session().execute(sql)
        assert not deployment.recycle()
