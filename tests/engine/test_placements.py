"""Tables placed in arbitrary files, with shadow tables in the others, are compared with plain DuckDB."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.admin.measurements import checksums
from duckraft.engine.database import Database
from duckraft.engine.ddl import tables
from duckraft.engine.errors import IntegrityError
from duckraft.engine.gateway.shards.names import table_on
from duckraft.engine.session import Session

pytestmark = pytest.mark.slow

TABLES = {
    "a": (
        "(k INTEGER PRIMARY KEY, v INTEGER, s VARCHAR)",
        "SHARD BY HASH (k) SHARDS 5",
        (0, 1, 4, 2, 3),
        (5,),
    ),
    "b": ("(k INTEGER PRIMARY KEY, v INTEGER, s VARCHAR)", "SHARD BY HASH (k) SHARDS 2", (7, 2), (-1, 0, 1)),
    "c": (
        "(k INTEGER, v INTEGER, s VARCHAR)",
        "SHARD BY RANGE (k) (VALUES LESS THAN (20), VALUES LESS THAN MAXVALUE)",
        (2, 6),
        (0, 7),
    ),
    "d": ("(k INTEGER, v INTEGER, s VARCHAR)", "SHARDS 3", (6, 4, 5), (0, 1, 2)),
    "r": ("(k INTEGER PRIMARY KEY, v INTEGER, s VARCHAR)", "REFERENCE", (-1,), (8,)),
}
"""The columns of each, its clause, its placements, and the files with its shadow."""

QUERIES = [
    *(f"FROM {name}" for name in TABLES),
    *(f"FROM {name} WHERE k = {key}" for name in TABLES for key in (1, 2, 30)),
    *(
        f"SELECT a.s, b.v, c.k FROM a, b, c WHERE a.k = {key} AND b.k = {key + 1} AND c.k = 3"
        for key in range(9)
    ),
    "SELECT count(*) FROM a WHERE k = 1 AND k = 2",
    "SELECT a.k, (SELECT count(*) FROM b WHERE k = 1 AND k = 2) FROM a WHERE k < 6",
    "SELECT count(*), max(v) FROM c WHERE v > 70",
    "SELECT b.k, r.s FROM b JOIN r ON r.k = b.v WHERE b.k = 4",
    "SELECT r.s, sum(b.v) FROM b JOIN r ON r.k = b.v GROUP BY ALL",
    "SELECT a.v % 3, count(*) FROM a JOIN b USING (k) JOIN d ON d.k = b.v GROUP BY ALL",
    "SELECT count(*) FROM r, r AS other WHERE r.k < other.k",
]

CHANGES = [
    *(f"INSERT INTO {name} VALUES (100, 1, 'one')" for name in TABLES),
    *(f"INSERT INTO {name} VALUES (101, 2, 'x'), (102, 3, 'y'), (-5, 4, 'z')" for name in TABLES),
    "INSERT INTO b SELECT k + 200, v, s FROM d",
    "INSERT INTO r VALUES (300, (SELECT count(*) FROM b), 'counted')",
    "INSERT INTO b VALUES (3, 0, '') ON CONFLICT DO UPDATE SET v = -1",
    "UPDATE r SET v = (SELECT max(k) FROM b) WHERE k = 2",
    "UPDATE b SET v = (SELECT count(*) FROM r) WHERE k = 5",
    "UPDATE c SET k = k + 15 WHERE k < 10",
    "UPDATE a SET s = b.s || '!' FROM b WHERE b.v = a.k AND b.k BETWEEN 6 AND 12",
    "DELETE FROM b USING r WHERE r.k = b.k AND r.v = 14",
    "DELETE FROM d WHERE k IN (SELECT v FROM b)",
    "MERGE INTO b USING c ON b.k = c.k + 400 WHEN NOT MATCHED AND c.k > 30 THEN INSERT VALUES (c.k + 400, 0, 'new')",
    "TRUNCATE d",
]

LISTS = [
    "SELECT table_name, estimated_size, column_count, index_count, comment FROM duckdb_tables()",
    "SELECT table_name, column_name, data_type FROM information_schema.columns",
    "SELECT table_name, constraint_text FROM duckdb_constraints()",
    "SELECT table_name, index_name FROM duckdb_indexes()",
    "SELECT view_name FROM duckdb_views() WHERE NOT internal",
    "FROM (SHOW TABLES)",
]


def make_shadow(database: Database, name: str, files: tuple[int, ...]) -> None:
    """Create a shadow with different rows, columns and indexes than its table, so that any use of it is detected."""
    gateway = database.gateway
    with gateway.write_lock:
        gateway.shard_files.ensure(files)
        with gateway.writing() as transactions, transactions.atomic(files) as writers:
            for number, writer in writers.items():
                shadow = table_on(number, "main", name)
                writer.execute(
                    f"CREATE TABLE {shadow} (k INTEGER, v INTEGER, s VARCHAR, junk INTEGER UNIQUE)"
                )
                writer.execute(f"INSERT INTO {shadow} SELECT range, 999, 'junk', range FROM range(7)")
                writer.execute(f"CREATE INDEX junk_{name[0]} ON {shadow} (v)")


@pytest.fixture
def plain() -> Iterator[duckdb.DuckDBPyConnection]:
    with duckdb.connect() as connection:
        for name, (columns, *_) in TABLES.items():
            connection.execute(f"CREATE TABLE {name} {columns}; {filling(name)}")
        yield connection


def filling(name: str) -> str:
    return f"INSERT INTO {name} SELECT range, range * 2, '{name}' || range FROM range(40)"


def fill(database: Database) -> None:
    with database.session() as session, pytest.MonkeyPatch.context() as patch:
        for name, (columns, clause, placements, shadows) in TABLES.items():
            make_shadow(database, name, shadows)  # First, so that DuckDB lists it first.
            patch.setattr(tables, "placements_for", lambda *_, chosen=placements, **__: chosen)
            session.execute(f"CREATE TABLE {name} {columns} {clause}")
            session.execute(filling(name))


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(None, threads=1) as opened:
        fill(opened)
        yield opened


@pytest.fixture
def session(database: Database) -> Iterator[Session]:
    with database.session() as opened:
        yield opened


def compare(session: Session, plain: duckdb.DuckDBPyConnection, queries: list[str]) -> None:
    for sql in queries:
        ours, theirs = session.execute(sql).fetchall(), plain.execute(sql).fetchall()
        assert sorted(ours, key=repr) == sorted(theirs, key=repr), sql


def placements_of(database: Database, name: str) -> tuple[int, ...]:
    return database.gateway.catalog.table("main", name).placements


@pytest.mark.parametrize("binding", ["attached", "streamed"])
def test_queries_read_only_the_placements(session: Session, plain, binding: str) -> None:
    session.context.settings.binding = binding
    compare(session, plain, QUERIES * 2)  # The second time by what the cache knows.


@pytest.mark.parametrize("level", ["", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_writes_modify_only_the_placements(database: Database, session: Session, plain, level: str) -> None:
    if level:
        session.execute(f"BEGIN ISOLATION LEVEL {level}")
    for sql in CHANGES:
        assert [(session.execute(sql).rowcount,)] == plain.execute(sql).fetchall() or "TRUNCATE" in sql, sql
    compare(session, plain, QUERIES)
    if level:
        session.execute("COMMIT")
        compare(session, plain, QUERIES[: len(TABLES)])
    for name, (*_, shadows) in TABLES.items():
        for number in shadows:
            left = f"SELECT count(*), min(s), max(s) FROM {table_on(number, 'main', name)}"
            assert database.gateway.instance.execute(left).fetchall() == [(7, "junk", "junk")]


def test_lists_show_no_shadow(database: Database, session: Session, plain) -> None:
    make_shadow(database, "lone", (0,))
    make_shadow(database, "seen", (1,))
    for sql in ("CREATE VIEW seen AS FROM b", 'CREATE TABLE "x"" y" ("z FROM duckraft_s8." INTEGER)'):
        session.execute(sql)
        plain.execute(sql)
    make_shadow(database, 'x" y', (8,))
    compare(session, plain, LISTS)


def test_a_shadows_index_is_not_a_user_index(session: Session) -> None:
    session.execute("DROP INDEX IF EXISTS junk_r")
    session.execute("CREATE INDEX junk_r ON c (v)")
    assert session.execute("SELECT table_name FROM duckdb_indexes()").fetchall() == [("c",)]
    session.execute("DROP INDEX junk_r")
    kept = "SELECT database_name FROM system.main.duckdb_indexes() WHERE index_name = 'junk_r'"
    assert session.execute(kept).fetchall() == [("duckraft_s8",)]


def test_operators_see_the_placements(database: Database, session: Session) -> None:
    shown = "SELECT shard, database_shard, rows FROM duckraft.shards WHERE table_name = 'c' ORDER BY shard"
    assert session.execute(shown).fetchall() == [(0, 2, 20), (1, 6, 20)]
    with checksums.ChecksumSnapshot(database.gateway) as moment:
        found = {part.shard: one.rows for part, one in moment.checksums().items() if part.table == "c"}
    assert found == {2: 20, 6: 20}


def test_a_new_table_is_colocated_with_similar_tables(
    database: Database, session: Session, monkeypatch
) -> None:
    session.execute("CREATE TABLE alike (id INTEGER PRIMARY KEY) SHARDS 2")
    session.execute("CREATE TABLE unlike (id BIGINT PRIMARY KEY) SHARDS 2")
    assert (placements_of(database, "alike"), placements_of(database, "unlike")) == ((7, 2), (0, 1))
    with monkeypatch.context() as patch:
        patch.setattr(tables, "placements_for", lambda *_, **__: (0, 1))
        session.execute("CREATE TABLE low (id INTEGER PRIMARY KEY) SHARDS 2")
    session.execute("CREATE TABLE later (id INTEGER PRIMARY KEY) SHARDS 2")
    session.execute("CREATE TABLE told (id INTEGER) SHARD BY HASH (id) COLOCATE WITH alike")
    session.execute("CREATE TABLE child (id INTEGER REFERENCES alike (id)) SHARD BY HASH (id) SHARDS 2")
    assert [placements_of(database, name) for name in ("later", "told", "child")] == [(0, 1), (7, 2), (7, 2)]
    session.execute("INSERT INTO alike FROM range(9)")
    session.execute("INSERT INTO child FROM range(9)")
    with pytest.raises(IntegrityError):
        session.execute("INSERT INTO child VALUES (9)")
    session.execute("CREATE TABLE two (id INTEGER PRIMARY KEY REFERENCES alike REFERENCES low) SHARDS 2")
    with pytest.raises(IntegrityError, match="two_id_fkey1"):
        session.execute("INSERT INTO two VALUES (1)")


def test_a_recreated_table_may_use_different_files(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", threads=1) as database, database.session() as session:
        fill(database)
        session.execute("CREATE TABLE e SHARDS 2 AS FROM a")
        session.execute("ALTER TABLE e ADD PRIMARY KEY (k)")
        assert placements_of(database, "e") == (7, 2)
        session.execute("CREATE OR REPLACE TABLE e SHARD BY HASH (k) SHARDS 5 AS FROM e WHERE k < 30")
        session.execute("ALTER TABLE e ADD COLUMN w INTEGER DEFAULT 2")
    with Database.open(tmp_path / "db", threads=1) as database, database.session() as session:
        assert session.execute("SELECT count(*), sum(w) FROM e").fetchall() == [(30, 60)]
        files = session.execute("SELECT count(*) FROM system.main.duckdb_tables() WHERE table_name = 'e'")
        assert (files.fetchall(), placements_of(database, "e")) == ([(5,)], (0, 1, 4, 2, 3))
