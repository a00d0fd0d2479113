"""These tests cover SHOW ADVICE and the statistics that it is based on."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.consensus.coordination.cluster_settings import with_defaults
from duckraft.engine.database import Database
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.session import Session
from tests.engine.admin.fake_cluster import FakeCluster


@pytest.fixture
def session(tmp_path) -> Iterator[Session]:
    with Database.open(tmp_path / "db") as database, database.session() as session:
        session.execute(
            "CREATE TABLE t (k BIGINT PRIMARY KEY, v BIGINT) SHARD BY RANGE (k) (VALUES LESS THAN (100000), MAXVALUE)"
        )
        session.execute("INSERT INTO t SELECT i, i FROM range(100010) r(i)")
        yield session


def rows(session: Session, sql: str) -> list[tuple]:
    return session.execute(sql).fetchall()


def read_hot_keys(session: Session) -> None:
    for count in range(2000):
        session.execute("SELECT v FROM t WHERE k = ?", [1000 + count * 37 % 100]).fetchall()


@pytest.mark.slow
def test_an_embedded_database_reports_its_load(session: Session) -> None:
    read_hot_keys(session)
    hot, cold = rows(session, "SELECT bytes, reads_per_s, middle_key FROM duckraft.shard_load ORDER BY shard")
    assert (hot[0], cold[0], cold[2]) == (1_600_000, 160, None)
    assert hot[1] > 20 * cold[1]
    assert 1010 < int(hot[2]) < 1090
    ((node, groups, _, reads, _, size, free, _),) = rows(session, "SHOW NODE_LOAD")
    assert (node, groups, size) == ("local", [], 1_600_160)
    assert min(reads, free) > 0
    assert rows(session, "SHOW ADVICE") == []


def test_an_embedded_database_is_advised_by_the_default_limits(session: Session, monkeypatch) -> None:
    lower = with_defaults({"shard_size_limit": "1MB"})
    monkeypatch.setattr("duckraft.engine.admin.measurements.survey.with_defaults", lambda _: lower)
    assert rows(session, "SHOW ADVICE") == [
        (
            "large shard",
            "shard 0 of t",
            "split it in the middle",
            "1.6 MB; the limit is 1 MB",
            "SPLIT SHARD 0 OF t",
            True,
        )
    ]


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["", "SHARD BY HASH (k) SHARDS 1"])
def test_the_advised_statement_helps(session: Session, layout: str, monkeypatch) -> None:
    session.execute(f'CREATE TABLE "check" {layout or "SHARD BY EVENLY SHARDS 1"} AS FROM t')
    lower = with_defaults({"shard_size_limit": "1MB"})
    monkeypatch.setattr("duckraft.engine.admin.measurements.survey.with_defaults", lambda _: lower)
    statements = rows(session, "SELECT statement FROM duckraft.advice")
    assert len(statements) == 2
    for (statement,) in statements:
        session.execute(statement)
    assert rows(session, "SHOW ADVICE") == []


@pytest.mark.slow
def test_a_table_with_an_unfinished_task_is_left_alone(session: Session, monkeypatch) -> None:
    lower = with_defaults({"shard_size_limit": "1MB"})
    monkeypatch.setattr("duckraft.engine.admin.measurements.survey.with_defaults", lambda _: lower)
    ((task, *_),) = rows(session, "ALTER TABLE t SHARD BY HASH (k) SHARDS 1")
    assert rows(session, "SELECT is_automatic FROM duckraft.advice") == [(False,)]
    session.execute(f"CONFIRM TASK {task}")
    assert rows(session, "SELECT is_automatic FROM duckraft.advice") == [(True,)]


@pytest.mark.slow
def test_cluster_settings_control_the_advice(session: Session) -> None:
    read_hot_keys(session)
    session.database.gateway.cluster = FakeCluster()
    session.execute("SET CLUSTER shard_load_limit = 10")
    session.execute("SET CLUSTER shard_size_limit = '1 mb'")
    assert rows(session, "SELECT kind FROM duckraft.advice WHERE about = 'shard 0 of t'") == [
        ("busy shard",),
        ("large shard",),
    ]
    session.execute("SET CLUSTER balancing = 'OFF'")
    assert rows(session, "SHOW ADVICE") == []


@pytest.mark.parametrize(
    "setting",
    ["balancing = 'yes'", "shard_size_limit = 5", "shard_size_limit = '0GB'", "shard_load_limit = 0"],
)
def test_invalid_values_are_rejected(session: Session, setting: str) -> None:
    session.database.gateway.cluster = FakeCluster()
    with pytest.raises(ProgrammingError) as caught:
        session.execute(f"SET CLUSTER {setting}")
    assert caught.value.sqlstate == "22023"
