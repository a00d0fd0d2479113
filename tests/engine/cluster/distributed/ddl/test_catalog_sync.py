"""Catalog views describe distributed tables as they do local ones."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess

pytestmark = pytest.mark.slow

COLUMNS = "(id BIGINT PRIMARY KEY, v INTEGER NOT NULL, s VARCHAR DEFAULT 'x', UNIQUE (id, v), CHECK (v > 0))"


@pytest.fixture
def groups() -> Iterator[dict[str, Database]]:
    databases = {name: Database.open(None, shards=2) for name in ("east", "west")}
    yield databases
    for database in databases.values():
        database.close()


@pytest.fixture
def session(home: Database) -> Session:
    session = home.session()
    session.execute(f"CREATE TABLE t {COLUMNS} SHARD BY HASH (id) ON GROUPS (east, west)")
    return session


@pytest.fixture
def ordinary() -> Iterator[Session]:
    with Database.open(None, shards=2) as database:
        session = database.session()
        session.execute(f"CREATE TABLE t {COLUMNS}")
        yield session


DEFINED = [
    "DESCRIBE t",
    "SHOW main.t",
    "SELECT column_name, key FROM (DESCRIBE t)",
    "PRAGMA table_info('t')",
    "SHOW ALL TABLES",
    "SHOW TABLES FROM main",
    "SELECT table_name, has_primary_key, index_count, sql FROM duckdb_tables()",
    "SELECT column_name, column_default, is_nullable FROM duckdb_columns() WHERE table_name = 't'",
    "SELECT constraint_type, constraint_text FROM duckdb_constraints() ORDER BY ALL",
    "SELECT view_name FROM duckdb_views() WHERE NOT internal",
    "SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = 'main'",
    "SELECT relname, relkind FROM pg_catalog.pg_class WHERE relname = 't'",
    "SELECT tablename FROM pg_catalog.pg_tables",
    "FROM duckraft.columns",
    "SELECT tables FROM duckraft.databases",
]


@pytest.mark.parametrize("query", DEFINED)
def test_a_distributed_table_is_described_as_an_ordinary_one(
    session: Session, ordinary: Session, query: str
) -> None:
    assert session.execute(query).fetchall() == ordinary.execute(query).fetchall()


def test_definitions_survive_reopening(
    home: Database, session: Session, ordinary: Session, tmp_path: Path
) -> None:
    session.close()
    home.close()
    with Database.open(tmp_path / "home") as database:
        reopened = database.session()
        for query in ("DESCRIBE t", "SELECT sql FROM duckdb_tables()"):
            assert reopened.execute(query).fetchall() == ordinary.execute(query).fetchall()


def test_a_dropped_table_is_no_longer_listed(session: Session) -> None:
    session.execute("DROP TABLE t")
    assert session.execute("SHOW ALL TABLES").fetchall() == []
    assert session.execute("FROM duckdb_tables()").fetchall() == []


def test_each_group_is_listed_as_a_shard_with_its_row_count(session: Session) -> None:
    session.execute("INSERT INTO t SELECT range, 1, 'x' FROM range(100)")
    shards = "SELECT shard, holds, rows, node FROM duckraft.shards ORDER BY shard"
    first, second = session.execute(shards).fetchall()
    assert first[:2] == (0, "64 of 128 hash parts")
    assert first[3] == "east (east1, east2)"
    assert first[2] + second[2] == 100
    assert session.execute("SHOW SHARDS FROM t WHERE shard = 1").fetchall()[0][4] == "west (west1, west2)"
    assert session.execute("SELECT shards, clause, rows FROM duckraft.tables").fetchall() == [
        (2, "SHARD BY HASH (id) ON GROUPS (east, west)", 100)
    ]


@pytest.mark.not_slow
def test_a_group_that_does_not_answer_has_null_for_its_rows(
    session: Session, groups: dict[str, Database], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_self: InProcess, group: str, *_: object) -> NoReturn:
        raise OperationalError(f"{group} is not there", sqlstate="57P03")

    monkeypatch.setattr(InProcess, "open_session", refuse)
    assert session.execute("SELECT rows, node FROM duckraft.shards").fetchall() == [
        (None, "east (east1, east2)"),
        (None, "west (west1, west2)"),
    ]
    assert session.execute("SELECT rows FROM duckraft.tables").fetchall() == [(None,)]


def test_the_group_of_a_key_is_reported(session: Session, groups: dict[str, Database]) -> None:
    session.execute("INSERT INTO t SELECT range, 1, 'x' FROM range(10)")
    for key in range(10):
        (found,) = session.execute(f"SHOW SHARD OF t FOR VALUES ({key})").fetchall()
        there = groups[found[6].split()[0]].session()
        assert there.execute("SELECT count(*) FROM t WHERE id = ?", [key]).fetchall() == [(1,)]


def test_generated_ddl_recreates_the_table_on_the_same_groups(session: Session) -> None:
    ((sql,),) = session.execute("SELECT sql FROM duckraft.definitions").fetchall()
    session.execute("DROP TABLE t")
    session.execute(sql)
    assert session.execute("SELECT sql FROM duckraft.definitions").fetchall() == [(sql,)]


def test_transactions_and_locks_of_groups_are_listed_with_their_group(
    session: Session, home: Database, groups: dict[str, Database]
) -> None:
    there = groups["west"].session()
    there.execute("BEGIN")
    there.execute("INSERT INTO t VALUES (1, 1, 'x')")
    there.execute("PREPARE TRANSACTION 'in doubt'")
    looking = home.session()
    prepared = "west: prepared in doubt"
    assert looking.execute(
        "SELECT session, state FROM duckraft.transactions WHERE state <> 'active'"
    ).fetchall() == [(prepared, "prepared")]
    assert (prepared, "key") in looking.execute("SELECT session, kind FROM duckraft.locks").fetchall()
    there.execute("ROLLBACK PREPARED 'in doubt'")


def test_a_table_of_the_same_name_in_an_attached_database_is_distinct(session: Session) -> None:
    session.execute("INSERT INTO t VALUES (1, 1, 'x')")
    session.execute("ATTACH ':memory:' AS other")
    session.execute("CREATE TABLE other.main.t (a INTEGER)")
    session.execute("INSERT INTO other.main.t VALUES (5), (6)")
    assert session.execute("SELECT sum(a) FROM other.main.t").fetchall() == [(11,)]
    session.execute("DROP TABLE other.main.t")
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1,)]


def test_the_metadata_placeholder_of_a_table_cannot_be_modified(session: Session) -> None:
    for statement in (
        "INSERT INTO {} VALUES (1, 1, 'x')",
        "DROP TABLE {}",
        "ALTER TABLE {} ADD COLUMN a INT",
    ):
        with pytest.raises(ProgrammingError, match="is a system object"):
            session.execute(statement.format("duckraft_elsewhere.main.t"))


def test_a_copy_of_the_database_has_the_rows_of_groups(session: Session) -> None:
    session.execute("INSERT INTO t SELECT range, 1 + range, 'x' FROM range(50)")
    session.execute("ATTACH ':memory:' AS other")
    session.execute("COPY FROM DATABASE memory TO other")
    assert session.execute("SELECT sum(v) FROM other.main.t").fetchall() == [(1275,)]
