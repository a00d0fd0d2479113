"""INSERTs of a known shape: the rows are where those of any other are, whatever happens between two of them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.running.grouped.changes.known_inserts import KnownInserts
from duckraft.engine.session import Session
from tests.engine.running.grouped.in_process import InProcess

pytestmark = pytest.mark.slow

ROWS = range(50)


@pytest.fixture
def session() -> Iterator[Session]:
    groups = {name: Database.open(None, shards=2) for name in ("east", "west")}
    with Database.open(None, shards=2) as home:
        home.gateway.groups = InProcess(groups)
        session = home.session()
        session.execute(
            "CREATE TABLE t (id BIGINT PRIMARY KEY, v VARCHAR) SHARD BY HASH (id) ON GROUPS (east, west)"
        )
        yield session
    for one in groups.values():
        one.close()


def test_rows_are_found_by_their_keys(session: Session) -> None:
    for id_ in ROWS:
        session.execute("INSERT INTO t VALUES (?, ?)", [id_, f"v{id_}"])
        session.execute(f"INSERT INTO t (v, id) VALUES ('it''s', {1000 + id_})")
    assert session.database.gateway.shared(KnownInserts).has(session.context, "INSERT INTO t VALUES (?, ?)")
    for id_ in ROWS:
        found = session.execute(f"SELECT v FROM t WHERE id IN ({id_}, {1000 + id_}) ORDER BY id").fetchall()
        assert found == [(f"v{id_}",), ("it's",)]


def test_what_belongs_to_several_groups_is_dealt_out(session: Session) -> None:
    sql = "INSERT INTO t VALUES (?, 'a'), (?, 'b')"
    for id_ in ROWS:
        assert session.execute(sql, [id_, 100 + id_]).rowcount == 2
    assert session.execute("SELECT count(*), count(DISTINCT id) FROM t").fetchall() == [(100, 100)]


def test_they_are_a_part_of_the_transaction(session: Session) -> None:
    sql = "INSERT INTO t VALUES (?, 'a')"
    session.execute(sql, [0])
    session.execute("BEGIN")
    for id_ in ROWS[1:]:
        session.execute(sql, [id_])
    session.execute("ROLLBACK")
    assert session.execute("SELECT id FROM t").fetchall() == [(0,)]
    with pytest.raises(Error) as caught:
        session.execute(sql, [0])
    assert caught.value.sqlstate == "23505"


def test_another_table_of_the_name_is_another_one(session: Session) -> None:
    sql = "INSERT INTO t VALUES (?, 'a')"
    session.execute(sql, [0])
    session.execute("DROP TABLE t")
    session.execute("CREATE TABLE t (v VARCHAR, id VARCHAR) SHARD BY HASH (id) ON GROUPS (west)")
    session.execute(sql, [1])
    session.execute("CREATE TEMP TABLE t (a INTEGER, b VARCHAR)")
    assert not session.database.gateway.shared(KnownInserts).has(session.context, sql)
    session.execute("DROP TABLE temp.t")
    assert session.execute("FROM t").fetchall() == [("1", "a")]
