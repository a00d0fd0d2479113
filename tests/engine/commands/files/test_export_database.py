"""Both plain DuckDB and duckraft can import an export, and duckraft also restores its sharding clauses."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.slow

CLAUSES = {
    "t": "SHARD BY HASH (a) SHARDS 3",
    "u": "SHARD BY RANGE (x) (VALUES LESS THAN (5), MAXVALUE)",
    "d": "SHARD BY DIRECTORY (k) (SHARD 0 VALUES ('x', 'it''s', '*/*'), DEFAULT SHARD 1)",
    "we ird": "SHARD BY EVENLY SHARDS 2",
    "r": "REFERENCE",
}
DEFINITIONS = (
    "CREATE SCHEMA s",
    "CREATE TYPE e AS ENUM ('a', 'b')",
    f"CREATE TABLE t (a INT PRIMARY KEY, b e NOT NULL, g INT AS (a + 1), CHECK (a > 0)) {CLAUSES['t']}",
    f"CREATE TABLE s.u (x INT, y VARCHAR DEFAULT 'it''s') {CLAUSES['u']}",
    f"CREATE TABLE d (k VARCHAR, l INT[]) {CLAUSES['d']}",
    f'CREATE TABLE "we ird" ("a b" INT, d TIMESTAMP) {CLAUSES["we ird"]}',
    f"CREATE TABLE r (x INT PRIMARY KEY) {CLAUSES['r']}",
    "CREATE INDEX i ON s.u (x)",
    "CREATE VIEW v AS SELECT * FROM t",
    "CREATE VIEW memory.s.vv AS FROM v",
    "CREATE MACRO m(x) AS x + 1",
    "CREATE OR REPLACE MACRO memory.main.tm() AS TABLE FROM t",
    "CREATE TABLE gone (a INT)",
    "CREATE VIEW dangling AS FROM gone",
    "DROP TABLE gone",
    "CREATE TEMP TABLE mine (a INT)",
    "INSERT INTO t (a, b) VALUES (1, 'a'), (2, 'b'), (3, 'b')",
    "INSERT INTO s.u VALUES (1, 'z'), (7, NULL), (8, '')",
    "INSERT INTO d VALUES ('it''s', [1, NULL]), (NULL, NULL)",
    "INSERT INTO \"we ird\" VALUES (5, '2020-01-01')",
)
CONTENTS = (
    "FROM t",
    "FROM s.u",
    "FROM d",
    'FROM "we ird"',
    "FROM r",
    "FROM s.vv",
    "FROM tm()",
    "SELECT m(1)",
)
INDEXES = "SELECT index_name, table_name FROM duckdb_indexes()"


@pytest.fixture
def filled(session: Session) -> Session:
    """Provide a session on a database with many kinds of object."""
    for sql in DEFINITIONS:
        session.execute(sql)
    return session


@pytest.fixture
def other() -> Iterator[Session]:
    """Provide a session on a second, empty database."""
    with Database.open(shards=5, threads=2) as database:
        yield database.session()


def everything(session: Session) -> list[list[str]]:
    """Return the database's contents in a canonical order."""
    return [sorted(map(repr, rows(session, sql))) for sql in (*CONTENTS, INDEXES)]


def everything_in(plain: duckdb.DuckDBPyConnection) -> list[list[str]]:
    """Return the contents of a plain DuckDB, in the same form as `everything`."""
    return [sorted(map(repr, plain.execute(sql).fetchall())) for sql in (*CONTENTS, INDEXES)]


@pytest.mark.parametrize(
    "options",
    [
        "",
        "(FORMAT parquet)",
        "(FORMAT parquet, COMPRESSION zstd)",
        "(DELIMITER '|')",
        "(FORMAT csv, HEADER false)",
    ],
)
def test_an_export_is_imported_by_both(filled: Session, other: Session, tmp_path: Path, options: str) -> None:
    written, moved = tmp_path / "out", tmp_path / "moved"
    assert filled.execute(f"EXPORT DATABASE '{written}' {options}").tag == "EXPORT"
    plain = duckdb.connect()
    plain.execute(f"IMPORT DATABASE '{written}'")
    assert everything_in(plain) == everything(filled)
    written.rename(moved)
    other.execute(f"IMPORT DATABASE '{moved}'")
    assert everything(other) == everything(filled)
    assert dict(rows(other, "SELECT table_name, clause FROM duckraft.tables")) == CLAUSES


def test_comments_and_sequences_round_trip(session: Session, other: Session, tmp_path: Path) -> None:
    for sql in (
        "CREATE SEQUENCE numbers START 10",
        "CREATE TABLE t (a INT PRIMARY KEY DEFAULT nextval('numbers'), b VARCHAR)",
        "CREATE VIEW v AS FROM t",
        "INSERT INTO t (b) VALUES ('x'), ('y')",
        "COMMENT ON TABLE t IS 'it''s t'",
        "COMMENT ON COLUMN t.b IS 'what b is'",
        "COMMENT ON VIEW v IS 'all of t'",
        f"EXPORT DATABASE '{tmp_path}'",
    ):
        session.execute(sql)
    plain = duckdb.connect()
    plain.execute(f"IMPORT DATABASE '{tmp_path}'")
    other.execute(f"IMPORT DATABASE '{tmp_path}'")
    for sql in ("INSERT INTO t (b) VALUES ('z')",):
        plain.execute(sql)
        other.execute(sql)
    for sql in (
        "SELECT a, b FROM t ORDER BY a",
        "SELECT comment FROM duckdb_tables()",
        "SELECT column_name, comment FROM duckdb_columns() WHERE table_name = 't' ORDER BY 1",
        "SELECT comment FROM duckdb_views() WHERE view_name = 'v'",
    ):
        assert rows(other, sql) == plain.execute(sql).fetchall(), sql
    assert rows(other, "SELECT a FROM t ORDER BY a") == [(10,), (11,), (12,)]


def test_line_endings_in_ddl_round_trip(session: Session, other: Session, tmp_path: Path) -> None:
    text = "a\r\nb\rc\n"
    for sql in (
        f"CREATE TYPE e AS ENUM ('{text}')",
        f"CREATE TABLE t (k VARCHAR DEFAULT '{text}', v e)"
        f" SHARD BY DIRECTORY (k) (SHARD 0 VALUES ('{text}'), DEFAULT SHARD 1)",
        f"CREATE VIEW v AS SELECT '{text}' AS x",
        f"CREATE MACRO m() AS '{text}'",
        f"COMMENT ON TABLE t IS '{text}'",
        f"EXPORT DATABASE '{tmp_path}/all'",
    ):
        session.execute(sql)
    other.execute(f"IMPORT DATABASE '{tmp_path}/all'")
    other.execute(f"INSERT INTO t (v) VALUES ('{text}')")
    comment = "(SELECT comment FROM duckdb_tables() WHERE table_name = 't')"
    assert rows(other, f"SELECT k, v::VARCHAR, (SELECT x FROM v), m(), {comment} FROM t") == [(text,) * 5]


def test_long_strings_round_trip_through_csv(session: Session, other: Session, tmp_path: Path) -> None:
    session.execute("CREATE TABLE t AS SELECT 1 AS a, repeat('\"x', 1500000) AS b UNION ALL SELECT 2, NULL")
    session.execute("CREATE TABLE empty (a VARCHAR)")
    session.execute(f"EXPORT DATABASE '{tmp_path}/all'")
    assert (tmp_path / "all" / "load.sql").read_text().count("max_line_size") == 1
    other.execute(f"IMPORT DATABASE '{tmp_path}/all'")
    with duckdb.connect() as plain:
        plain.execute(f"IMPORT DATABASE '{tmp_path}/all'")
        for found in (
            rows(other, "SELECT a, b FROM t ORDER BY a"),
            plain.execute("FROM t ORDER BY a").fetchall(),
        ):
            assert found == [(1, '"x' * 1_500_000), (2, None)]


def test_tables_with_parentheses_in_their_names_keep_foreign_keys(
    session: Session, other: Session, tmp_path: Path
) -> None:
    session.execute('CREATE TABLE "p(" (k INT PRIMARY KEY) REFERENCE')
    session.execute('CREATE TABLE "c(,d" (k INT REFERENCES "p(") REFERENCE')
    session.execute(f"EXPORT DATABASE '{tmp_path / 'out'}'")
    other.execute(f"IMPORT DATABASE '{tmp_path / 'out'}'")
    assert error_of(other, 'INSERT INTO "c(,d" VALUES (1)').sqlstate == "23503"


def test_a_self_referencing_table_round_trips(session: Session, other: Session, tmp_path: Path) -> None:
    session.execute("CREATE TABLE tree (id INT PRIMARY KEY, up INT REFERENCES tree) REFERENCE")
    session.execute("INSERT INTO tree VALUES (2, 1), (1, NULL)")
    session.execute(f"EXPORT DATABASE '{tmp_path / 'out'}'")
    other.execute(f"IMPORT DATABASE '{tmp_path / 'out'}'")
    assert error_of(other, "INSERT INTO tree VALUES (3, 4)").sqlstate == "23503"
    plain = duckdb.connect()
    plain.execute(f"IMPORT DATABASE '{tmp_path / 'out'}'")
    assert plain.execute("SELECT count(*) FROM tree").fetchall() == [(2,)]


def test_types_that_parquet_lacks_are_preserved(session: Session, other: Session, tmp_path: Path) -> None:
    session.execute(
        """CREATE TABLE t AS SELECT 9007199254740993::HUGEINT AS h, [h] AS l, {'HUGEINT': h, 'n': 1} AS s,
        MAP {h: -1} AS m, 340282366920938463463374607431768211455::UHUGEINT AS u,
        INTERVAL '1 month -1 microsecond' AS i, '01:02:03+05:30'::TIMETZ AS z"""
    )
    session.execute(f"EXPORT DATABASE '{tmp_path}' (FORMAT parquet)")
    other.execute(f"IMPORT DATABASE '{tmp_path}'")
    plain = duckdb.connect()
    plain.execute(f"IMPORT DATABASE '{tmp_path}'")
    texts = "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM t"
    expected = (
        "9007199254740993", "[9007199254740993]", "{'HUGEINT': 9007199254740993, 'n': 1}", "{9007199254740993=-1}",
        "340282366920938463463374607431768211455", "1 month -00:00:00.000001", "01:02:03+05:30",
    )  # fmt: skip
    assert rows(other, texts) == plain.execute(texts).fetchall() == [expected]


def test_nested_values_survive_json(filled: Session, other: Session, tmp_path: Path) -> None:
    filled.execute(f"EXPORT DATABASE '{tmp_path}' (FORMAT json)")
    other.execute(f"IMPORT DATABASE '{tmp_path}'")
    assert everything(other) == everything(filled)


@pytest.mark.not_slow
def test_a_plain_duckdb_export_is_imported(other: Session, tmp_path: Path) -> None:
    plain = duckdb.connect()
    plain.execute("CREATE SCHEMA s")
    plain.execute("CREATE TABLE t (a INT PRIMARY KEY, b VARCHAR NOT NULL, c INT NOT NULL)")
    plain.execute("CREATE TABLE s.u AS SELECT i, [i] AS l FROM range(100) r(i)")
    plain.execute("INSERT INTO t VALUES (1, '', 2), (2, 'x', 3)")
    plain.execute("CREATE VIEW s.v AS SELECT count(*) AS n FROM s.u")
    plain.execute(f"EXPORT DATABASE '{tmp_path}'")
    other.execute(f"IMPORT DATABASE '{tmp_path}'")
    assert rows(other, "FROM t ORDER BY a") == [(1, "", 2), (2, "x", 3)]
    assert rows(other, "SELECT n, (SELECT sum(l[1]) FROM s.u) FROM s.v") == [(100, 4950)]
    assert rows(other, "SELECT strategy FROM duckraft.tables ORDER BY table_name") == [("hash",), ("spread",)]


def test_distributed_tables_are_imported_onto_the_same_groups_or_locally(
    session: Session, other: Session, tmp_path: Path
) -> None:
    groups = {name: Database.open(None, shards=2) for name in ("a", "b")}
    session.database.gateway.groups = InProcess(groups)
    session.execute(
        "CREATE TABLE t (id BIGINT PRIMARY KEY, h HUGEINT, s VARCHAR DEFAULT 'x') ON GROUPS (a, b)"
    )
    session.execute("INSERT INTO t (id, h) SELECT i, 2::HUGEINT ** 100 FROM range(100) r(i)")
    session.execute("CREATE VIEW v AS SELECT count(*) AS n, max(h) AS h FROM t")
    expected = session.execute("FROM v").fetchall()
    session.execute(f"EXPORT DATABASE '{tmp_path}/out' (FORMAT parquet)")
    other.execute(f"IMPORT DATABASE '{tmp_path}/out'")
    assert other.execute("FROM v").fetchall() == expected
    session.execute("DROP VIEW v")
    session.execute("DROP TABLE t")
    session.execute(f"IMPORT DATABASE '{tmp_path}/out'")
    assert session.execute("FROM v").fetchall() == expected
    assert list(session.database.gateway.catalog.grouped) == [("main", "t")]
    for group in groups.values():
        group.close()


@pytest.mark.not_slow
def test_errors_of_export_and_import(filled: Session, tmp_path: Path) -> None:
    assert error_of(filled, f"EXPORT DATABASE '{tmp_path}' (FORMAT nope)").sqlstate == "42883"
    assert error_of(filled, f"EXPORT DATABASE nosuch TO '{tmp_path}'").sqlstate == "42P01"
    assert error_of(filled, "EXPORT DATABASE").sqlstate == "42601"
    assert error_of(filled, f"IMPORT DATABASE '{tmp_path}/nosuch'").sqlstate == "58P01"
    filled.execute(f"EXPORT DATABASE '{tmp_path}'")
    already = error_of(filled, f"IMPORT DATABASE '{tmp_path}'")
    assert (already.sqlstate, already.detail) == (
        "42P06",
        "Failing statement: CREATE SCHEMA s\nIt is at line 1 of schema.sql. Nothing was imported.",
    )
    assert rows(filled, "SELECT count(*) FROM t") == [(3,)]


def names(session: Session) -> list[object]:
    """Return the names of a database's objects."""
    return [
        rows(session, f"SELECT {name} FROM duckdb_{kind}() WHERE NOT internal AND database_name = 'memory' ORDER BY 1")
        for kind, name in (
            ("schemas", "schema_name"), ("tables", "table_name"), ("views", "view_name"), ("types", "type_name"),
            ("functions", "function_name"),
        )
    ]  # fmt: skip


def test_an_import_that_fails_leaves_nothing(filled: Session, other: Session, tmp_path: Path) -> None:
    before = names(other)
    filled.execute("CREATE SEQUENCE numbers")
    filled.execute("CREATE TABLE zz (a INT DEFAULT nextval('numbers'), b INT)")
    filled.execute("INSERT INTO zz VALUES (1, 1), (2, 2)")
    filled.execute(f"EXPORT DATABASE '{tmp_path}'")
    file = tmp_path / "zz.csv"
    file.write_text(file.read_text() + "3,three\n")
    error = error_of(other, f"IMPORT DATABASE '{tmp_path}'")
    assert error.sqlstate == "22P02"
    assert "three" in error.message
    assert error.detail is not None
    assert "of load.sql" in error.detail
    assert names(other) == before
    file.write_text("a,b\n")
    other.execute(f"IMPORT DATABASE '{tmp_path}'")
    assert rows(other, "SELECT count(*) FROM t") == [(3,)]


def test_views_that_depend_on_later_sorting_views_are_imported(
    session: Session, other: Session, tmp_path: Path
) -> None:
    session.execute("CREATE VIEW b AS SELECT 1 AS x")
    session.execute("CREATE VIEW a AS FROM b")
    session.execute("COMMENT ON VIEW a IS 'first'")
    session.execute(f"EXPORT DATABASE '{tmp_path}'")
    other.execute(f"IMPORT DATABASE '{tmp_path}'")
    assert rows(other, "FROM a") == [(1,)]
    assert rows(other, "SELECT comment FROM duckdb_views() WHERE view_name = 'a'") == [("first",)]


@pytest.mark.not_slow
def test_a_failed_import_drops_only_the_tables_that_it_created(session: Session, tmp_path: Path) -> None:
    for name, text in (
        ("schema.sql", "CREATE TABLE IF NOT EXISTS a (n INT); CREATE TABLE IF NOT EXISTS b (n INT);"),
        ("load.sql", f"COPY a FROM '{tmp_path}/a.csv'; COPY b FROM '{tmp_path}/b.csv';"),
        ("a.csv", "1\n"),
        ("b.csv", "x\n1\ny\n"),
    ):
        (tmp_path / name).write_text(text)
    session.execute("CREATE TABLE b AS SELECT 7 AS n")
    assert error_of(session, f"IMPORT DATABASE '{tmp_path}'").sqlstate == "22P02"
    assert rows(session, "SELECT table_name FROM duckdb_tables()") == [("b",)]
    assert rows(session, "FROM b") == [(7,)]


def test_an_import_into_existing_tables_is_atomic(session: Session, tmp_path: Path) -> None:
    for name, text in (
        ("schema.sql", ""),
        ("load.sql", f"COPY a FROM '{tmp_path}/a.csv'; COPY b FROM '{tmp_path}/b.csv';"),
        ("a.csv", "1\n"),
        ("b.csv", "1\nx\n"),
    ):
        (tmp_path / name).write_text(text)
    session.execute("CREATE TABLE a (n INT)")
    session.execute("CREATE TABLE b (n INT)")
    assert error_of(session, f"IMPORT DATABASE '{tmp_path}'").sqlstate == "22P02"
    assert rows(session, "FROM a") == []
    (tmp_path / "b.csv").write_text("2\n")
    session.execute(f"IMPORT DATABASE '{tmp_path}'")
    assert rows(session, "FROM a, b") == [(1, 2)]


def test_a_failed_export_preserves_the_previous_one(filled: Session, other: Session, tmp_path: Path) -> None:
    place = tmp_path / "out"
    filled.execute(f"EXPORT DATABASE '{place}'")
    before = {file.name: file.read_bytes() for file in place.iterdir()}
    filled.execute("INSERT INTO t (a, b) VALUES (4, 'a')")
    filled.execute("CREATE TABLE many AS SELECT range AS n FROM range(100)")
    assert error_of(filled, f"EXPORT DATABASE '{place}' (FORMAT csv, nosuch 1)").sqlstate
    assert {file.name: file.read_bytes() for file in place.iterdir()} == before
    assert error_of(filled, f"EXPORT DATABASE '{tmp_path}/no/such'").sqlstate == "58P01"
    (tmp_path / "file").write_text("")
    assert error_of(filled, f"EXPORT DATABASE '{tmp_path}/file'").sqlstate == "58030"
    assert error_of(filled, f"EXPORT DATABASE '{tmp_path}/new' (FORMAT nope)").sqlstate == "42883"
    assert sorted(file.name for file in tmp_path.iterdir()) == ["file", "out"]


@pytest.mark.parametrize("file_format", ["parquet", "csv", "json"])
def test_types_that_a_format_lacks_round_trip(
    session: Session, other: Session, tmp_path: Path, file_format: str
) -> None:
    session.execute(
        """CREATE TABLE t AS SELECT INTERVAL 1 MONTH::VARIANT AS v, [1::UTINYINT::VARIANT] AS w, '0101'::BIT AS b,
        union_value(a := 1)::UNION(a INTEGER, b VARCHAR) AS u, '{"a":  1e5}'::JSON AS j, MAP {1: -1::BIGNUM} AS m"""
    )
    session.execute(f"EXPORT DATABASE '{tmp_path}/out' (FORMAT {file_format})")
    (tmp_path / "out").rename(tmp_path / "moved")
    other.execute(f"IMPORT DATABASE '{tmp_path}/moved'")
    assert rows(
        other,
        "SELECT variant_typeof(v), v::VARCHAR, variant_typeof(w[1]), b::VARCHAR, union_tag(u)::VARCHAR, j,"
        " m::VARCHAR FROM t",
    ) == [("INTERVAL", "1 month", "UINT8", "0101", "a", '{"a":  1e5}', "{1=-1}")]


def test_a_database_is_copied_into_an_attached_one(filled: Session, tmp_path: Path) -> None:
    file = tmp_path / "copy.duckdb"
    before = everything(filled)
    filled.execute(f"ATTACH '{file}' AS other")
    filled.execute("COPY FROM DATABASE memory TO other")
    filled.execute("DETACH other")
    with duckdb.connect(str(file), read_only=True) as plain:
        assert everything_in(plain) == before


def test_comments_are_copied(session: Session, other: Session, tmp_path: Path) -> None:
    made = (
        "CREATE TABLE t (a INT)",
        "CREATE VIEW v AS FROM t",
        "CREATE MACRO m(x) AS x",
        "CREATE TYPE e AS ENUM ('a')",
        "CREATE SEQUENCE q",
        "CREATE INDEX i ON t (a)",
    )
    said = [
        f"""COMMENT ON {what} IS 'it''s {what}'"""
        for what in (
            "TABLE t",
            "COLUMN t.a",
            "VIEW v",
            "COLUMN v.a",
            "MACRO m",
            "TYPE e",
            "SEQUENCE q",
            "INDEX i",
        )
    ]
    for sql in (
        *made,
        *said,
        f"ATTACH '{tmp_path}/all.duckdb' AS aside",
        "COPY FROM DATABASE memory TO aside",
    ):
        session.execute(sql)
    session.execute("DETACH aside")
    other.execute(f"ATTACH '{tmp_path}/all.duckdb' AS aside")
    other.execute("COPY FROM DATABASE aside TO memory")
    query = "SELECT sql FROM duckraft.definitions WHERE kind = 'comment' ORDER BY sql"
    assert rows(other, query) == rows(session, query)
    assert len(rows(other, query)) == len(said)


def test_a_copy_that_fails_leaves_the_other_database_as_it_was(filled: Session) -> None:
    filled.execute("ATTACH ':memory:' AS other")
    filled.execute("CREATE TABLE other.r AS SELECT 1 AS mine")
    assert error_of(filled, "COPY FROM DATABASE memory TO other").sqlstate == "42P07"
    assert rows(filled, "SHOW TABLES FROM other") == [("r",)]


@pytest.mark.not_slow
def test_a_copy_that_fails_leaves_this_database_as_it_was(other: Session) -> None:
    other.execute("CREATE TABLE b (mine INT)")
    before = names(other)
    other.execute("ATTACH ':memory:' AS source")
    other.execute("CREATE TABLE source.a AS SELECT 1 AS n")
    other.execute("CREATE TABLE source.b AS SELECT 1 AS n")
    assert error_of(other, "COPY FROM DATABASE source TO memory").sqlstate == "42P07"
    assert names(other) == before


def test_a_database_is_copied_from_an_attached_one(filled: Session, other: Session, tmp_path: Path) -> None:
    file = tmp_path / "copy.duckdb"
    filled.execute(f"ATTACH '{file}' AS other")
    filled.execute("COPY FROM DATABASE memory TO other")
    filled.execute("DETACH other")
    other.execute(f"ATTACH '{file}' AS source")
    other.execute("COPY FROM DATABASE source TO memory (SCHEMA)")
    assert rows(other, "SELECT count(*) FROM t") == [(0,)]
    other.execute("COPY FROM DATABASE source TO memory (DATA)")
    other.execute("DETACH source")
    assert everything(other) == everything(filled)


@pytest.mark.not_slow
def test_other_databases_are_exported_and_copied_by_duckdb(session: Session, tmp_path: Path) -> None:
    session.execute("ATTACH ':memory:' AS one")
    session.execute("ATTACH ':memory:' AS two")
    session.execute("CREATE TABLE one.t AS SELECT 5 AS a")
    session.execute("COPY FROM DATABASE one TO two")
    assert rows(session, "FROM two.t") == [(5,)]
    session.execute(f"EXPORT DATABASE two TO '{tmp_path}'")
    session.execute(f"IMPORT DATABASE '{tmp_path}'")
    assert rows(session, "FROM t") == [(5,)]
