"""EXPLAIN shows the work of each group for statements on distributed tables."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess


@pytest.fixture
def session() -> Iterator[Session]:
    groups = {name: Database.open(None, shards=2) for name in ("east", "west")}
    with Database.open(None, shards=2) as home:
        home.gateway.groups = InProcess(groups)
        session = home.session()
        session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, v INT) ON GROUPS (east, west)")
        session.execute("INSERT INTO t SELECT range, range FROM range(100)")
        yield session
    for database in groups.values():
        database.close()


def lines(session: Session, sql: str) -> list[str]:
    return [line for (line,) in session.execute(sql).fetchall()]


@pytest.mark.slow
def test_a_plan_names_the_groups_that_read(session: Session) -> None:
    found = lines(session, "EXPLAIN SELECT count(*) FROM t")
    assert found[0].startswith("Split")
    assert found[2] == "  groups: east, west"


def test_a_key_lookup_is_routed_to_one_group(session: Session) -> None:
    found = lines(session, "EXPLAIN SELECT * FROM t WHERE id = 7")
    (where,) = session.execute("SHOW SHARD OF t FOR VALUES (7)").fetchall()
    assert found[0].startswith("Route")
    assert f"  shard: {where[6].split()[0]}" in found


def test_analyze_counts_the_rows_from_each_group(session: Session) -> None:
    ((told,),) = session.execute("EXPLAIN (ANALYZE, FORMAT json) SELECT * FROM t WHERE v >= 0").fetchall()
    plan = json.loads(told)
    shards = plan["fragments"][0]["shards"]
    assert plan["rows"] == 100
    assert {shard["node"] for shard in shards} == {"east", "west"}
    assert sum(shard["rows"] for shard in shards) == 100


def test_a_write_is_executed_only_with_analyze(session: Session) -> None:
    assert lines(session, "EXPLAIN DELETE FROM t WHERE id < 5")[0] == "DELETE"
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(100,)]
    assert "total: 5 rows" in lines(session, "EXPLAIN ANALYZE DELETE FROM t WHERE id < 5")[1]
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(95,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    ["SELECT * FROM t WHERE id = 7", "DELETE FROM t WHERE id = 7", "INSERT INTO t VALUES (7, 1)"],
)
def test_the_route_of_a_key_is_its_group(session: Session, statement: str) -> None:
    (expected,) = session.execute("SHOW SHARD OF t FOR VALUES (7)").fetchall()
    ((table, shard, holds, node, _),) = session.execute(f"EXPLAIN ROUTE {statement}").fetchall()
    assert (table, shard, holds, node) == (*expected[1:4], expected[6])


@pytest.mark.slow
def test_an_error_has_a_position(session: Session) -> None:
    with pytest.raises(ProgrammingError) as caught:
        session.execute("EXPLAIN SELECT nosuch FROM t")
    assert caught.value.position == 16


@pytest.mark.slow
def test_a_view_is_explained_by_what_it_reads(session: Session) -> None:
    session.execute("CREATE VIEW many AS SELECT v, count(*) AS n FROM t GROUP BY v")
    assert "  groups: east, west" in lines(session, "EXPLAIN SELECT sum(n) FROM many")


def test_a_write_to_a_local_table_is_made_only_with_analyze(session: Session) -> None:
    session.execute("CREATE TABLE here (id BIGINT)")
    for explain, count in (("EXPLAIN", 0), ("EXPLAIN ANALYZE", 100)):
        session.execute(f"{explain} INSERT INTO here SELECT id FROM t")
        assert session.execute("SELECT count(*) FROM here").fetchall() == [(count,)]
