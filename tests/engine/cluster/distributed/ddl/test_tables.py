"""CREATE TABLE … AS creates distributed tables."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.access.roles import RELATION
from duckraft.engine.errors import Error, OperationalError, QueryCanceledError
from duckraft.engine.executor.remote.group_sessions import GroupSessions
from duckraft.engine.gateway.services.sessions import Client
from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.two_nodes import two_nodes

pytestmark = pytest.mark.slow

ON = "ON GROUPS (east, west)"
BY_ID = f"SHARD BY HASH (id) {ON}"
ROWS = "SELECT i AS id, 'x' || i AS s FROM range(100) r(i)"


@pytest.fixture
def both() -> Iterator[Both]:
    with opened("east", "west") as found:
        yield found


def make(both: Both, name: str, clause: str, query: str, parameters: Any = None) -> None:
    """Create a table in both databases, and assert that the two are equal."""
    result = both.session.execute(f"CREATE TABLE {name} {clause} AS {query}", parameters)
    ((count,),) = both.plain.execute(f"CREATE TABLE {name} AS {query}", parameters).fetchall()
    assert (result.tag, result.rowcount) == (f"SELECT {count}", count)
    name = name.split()[0]
    assert ("main", name) in both.home.catalog.grouped
    both.check(f"FROM {name}")
    both.check(f"SELECT column_name, column_type FROM (DESCRIBE {name})")


def names_in(both: Both) -> set[str]:
    """Return the user tables that exist in any group."""
    found = {table.name for group in both.groups.values() for table in group.catalog.ready_tables()}
    return found - {"group_decisions"}


@pytest.mark.parametrize("clause", [BY_ID, f"REFERENCE {ON}", f"SHARD BY EVENLY {ON}"])
def test_a_table_is_created_from_a_query(both: Both, clause: str) -> None:
    make(both, "t", clause, ROWS)
    both.check("FROM t WHERE id = 7")
    assert all(one.session().execute("FROM t LIMIT 1").fetchall() for one in both.groups.values())
    assert not both.home.catalog.strays


def test_columns_match_duckdb(both: Both) -> None:
    query = (
        "SELECT i, ? AS p, NULL AS n, 'a'::ENUM('a', 'b') AS e, [{'x': i / 2}] AS l, 'Ab' COLLATE NOCASE AS c,"
        " union_value(k := NULL::INT)::UNION(j TEXT, k INT) AS u FROM range(?) r(i)"
    )
    make(both, "t (id)", BY_ID, query, ["given", 9])
    both.check("SELECT union_tag(u), count(*) FROM t WHERE c = 'aB' GROUP BY ALL")


def test_the_query_reads_files_and_tables_of_all_kinds(both: Both, tmp_path: Path) -> None:
    file = tmp_path / "rows.csv"
    file.write_text("\ufeffid,f\n1,a\n2,b\n")
    for each in (both.session, both.plain):
        each.execute(f"CREATE TABLE here AS {ROWS}")
        each.execute("INSERT INTO here VALUES (100, 'late')")
        each.execute("CREATE TEMP TABLE own AS SELECT 2 AS id")
    make(both, "a", BY_ID, f"FROM '{file}'")
    make(both, "b", BY_ID, "FROM here ANTI JOIN own USING (id)")
    make(both, "c", f"REFERENCE {ON}", "FROM a JOIN b USING (id) JOIN here USING (id, s) WHERE id < ?", [5])
    make(both, "d", BY_ID, "FROM b WHERE false")
    assert both.session.execute(f"CREATE TABLE e {BY_ID} AS FROM b WITH NO DATA").rowcount == 0
    assert both.session.execute("SELECT count(s) FROM e").fetchall() == [(0,)]


@pytest.mark.parametrize("first", ["", BY_ID])
@pytest.mark.parametrize("second", ["", BY_ID])
def test_local_and_distributed_tables_share_a_namespace(both: Both, first: str, second: str) -> None:
    both.session.execute(f"CREATE TABLE t {first} AS SELECT 1 AS id")
    both.session.execute(f"CREATE TABLE IF NOT EXISTS t {second} AS {ROWS}")
    with pytest.raises(Error, match="already exists"):
        both.session.execute(f"CREATE TABLE t {second} AS {ROWS}")
    assert both.session.execute("FROM t").fetchall() == [(1,)]


def test_a_query_that_fails_leaves_nothing(both: Both) -> None:
    query = "SELECT if(i < 90000, i, error('too far')) AS id FROM range(100000) r(i)"
    with pytest.raises(Error, match="too far"):
        both.session.execute(f"CREATE TABLE t {BY_ID} AS {query}")
    assert (both.home.catalog.grouped, both.home.catalog.strays, names_in(both)) == ({}, set(), set())
    make(both, "t", BY_ID, ROWS)


def test_rows_committed_by_one_group_are_removed_when_the_next_fails(
    both: Both, monkeypatch: pytest.MonkeyPatch
) -> None:
    submit = GroupSessions.submit

    def failing(self: GroupSessions, group: str, request: Any, *more: Any, **named: Any) -> Any:
        if group == "west" and request.sql.startswith("INSERT"):
            assert not both.home.catalog.grouped
            raise OperationalError("the disk is full", sqlstate="53100")
        return submit(self, group, request, *more, **named)

    monkeypatch.setattr(GroupSessions, "submit", failing)
    with pytest.raises(Error, match="the disk is full"):
        both.session.execute(f"CREATE TABLE t {BY_ID} AS {ROWS}")
    assert (both.home.catalog.grouped, both.home.catalog.strays, names_in(both)) == ({}, set(), set())


def test_an_endless_query_can_be_cancelled(both: Both) -> None:
    both.session.execute("SET statement_timeout = '1s'")
    with pytest.raises(QueryCanceledError):
        both.session.execute(f"CREATE TABLE t {BY_ID} AS FROM range(1e15::BIGINT) r(id) WHERE hash(id) = 0")
    assert (both.home.catalog.grouped, both.home.catalog.strays, names_in(both)) == ({}, set(), set())


def test_a_table_belongs_to_its_creator(both: Both) -> None:
    both.session.execute("CREATE USER ann")
    both.home.session(Client(user="ann")).execute(f"CREATE TABLE t {BY_ID} AS {ROWS}")
    assert both.home.catalog.access.owners == {(RELATION, "main", "t"): "ann"}


def test_a_replica_uploads_its_local_file(both: Both, tmp_path: Path) -> None:
    file = tmp_path / "rows.csv"
    file.write_text("id\n1\n2\n3\n")
    with two_nodes() as node:
        assert node.primary is not None
        node.is_copied = False
        node.primary.gateway.groups = node.database.gateway.groups = InProcess(both.groups)
        result = node.database.session().execute(f"CREATE TABLE u {BY_ID} AS FROM '{file}'")
        assert result.tag == "SELECT 3"
        assert node.primary.session().execute("SELECT sum(id) FROM u").fetchall() == [(6,)]
        # It reads a table over groups by itself, and the primary makes the new one.
        node.database.gateway.catalogs.adopt(
            node.database.catalog.with_distributed(one := node.primary.catalog.grouped["main", "u"])
        )
        node.database.gateway.views.create_stubs([one])
        node.database.session().execute(f"CREATE OR REPLACE TABLE u {BY_ID} AS SELECT id * 2 AS id FROM u")
        assert node.primary.session().execute("SELECT sum(id) FROM u").fetchall() == [(12,)]
