"""COPY … FROM reads every format as DuckDB does, and an error changes nothing."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import contents, error_of, rows

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    """Create t with two rows and the generated column g."""
    session.execute(
        "CREATE TABLE t (k INT PRIMARY KEY, v VARCHAR DEFAULT 'd', g INT GENERATED ALWAYS AS (k * 2))"
    )
    session.execute("INSERT INTO t (k) VALUES (1), (2)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize(
    ("text", "options", "expected"),
    [
        ("k,v\n5,x\n6,y\n", "", [(5, "x"), (6, "y")]),
        ("5,x\n6,y\n", "(HEADER false)", [(5, "x"), (6, "y")]),
        ("5|x\n6|NIX\n", "(FORMAT csv, DELIMITER '|', NULL 'NIX', HEADER false)", [(5, "x"), (6, None)]),
        ("k;v\n5;'a;b'\n", "WITH (DELIM ';', QUOTE '''', HEADER)", [(5, "a;b")]),
        ("k;v\n5;x\n6;NIX\n", "WITH CSV HEADER DELIMITER ';' NULL AS 'NIX'", [(5, "x"), (6, None)]),
    ],
)
def test_csv(session: Session, tmp_path: Path, text: str, options: str, expected: list[object]) -> None:
    file = tmp_path / "it's.csv"
    file.write_text(text)
    quoted = str(file).replace("'", "''")
    result = session.execute(f"COPY t FROM '{quoted}' {options}")
    assert (result.tag, result.rowcount) == (f"COPY {len(expected)}", len(expected))
    assert rows(session, "SELECT k, v FROM t WHERE k > 2 ORDER BY k") == expected


@pytest.mark.parametrize("ending", ["csv", "parquet", "json", "csv.gz"])
def test_copy_to_and_copy_from_round_trip(session: Session, tmp_path: Path, ending: str) -> None:
    file = tmp_path / f"t.{ending}"
    assert session.execute(f"COPY (SELECT k, v FROM t) TO '{file}'").tag == "COPY 2"
    session.execute("DELETE FROM t")
    assert session.execute("COPY t FROM ?", [str(file)]).tag == "COPY 2"
    assert rows(session, "FROM t ORDER BY k") == [(1, "d", 2), (2, "d", 4)]


@pytest.mark.parametrize("is_array", [True, False])
def test_json_may_be_one_array(session: Session, tmp_path: Path, is_array: bool) -> None:
    file = tmp_path / "t.json"
    session.execute(f"COPY (SELECT 7 AS k, 'x' AS v) TO '{file}' (ARRAY {is_array})")
    session.execute(f"COPY t FROM '{file}' (ARRAY {is_array})")
    assert rows(session, "SELECT k, v FROM t WHERE k > 2") == [(7, "x")]


def test_named_columns_leave_the_others_to_their_defaults(session: Session, tmp_path: Path) -> None:
    file = tmp_path / "t.csv"
    file.write_text("7\n8\n")
    session.execute(f"COPY t (k) FROM '{file}' (HEADER false)")
    assert rows(session, "FROM t WHERE k > 6 ORDER BY k") == [(7, "d", 14), (8, "d", 16)]
    assert error_of(session, f"COPY t (v) FROM '{file}'").sqlstate == "23502"
    assert error_of(session, f"COPY t (nosuch) FROM '{file}'").sqlstate == "42703"


@pytest.mark.parametrize(
    ("text", "options", "sqlstate"),
    [
        ("k,v\n5,x\nnine,y\n", "", None),
        ("k,v\n5,x\n1,again\n", "", "23505"),
        ("k,v\n5,x\n,y\n", "", "23502"),
        ("k,v\n5,x\n", "(FORMAT avro)", "0A000"),
        ("k,v\n5,x\n", "(NOSUCH 1)", None),
    ],
)
def test_an_error_changes_nothing(
    database: Database, session: Session, tmp_path: Path, text: str, options: str, sqlstate: str | None
) -> None:
    file = tmp_path / "t.csv"
    file.write_text(text)
    before = contents(database)
    error = error_of(session, f"COPY t FROM '{file}' {options}")
    assert sqlstate in (None, error.sqlstate)
    assert contents(database) == before
    assert error_of(session, f"COPY t FROM '{file}.nosuch'").sqlstate == "58030"


def test_temporary_and_missing_tables_are_left_to_duckdb(session: Session, tmp_path: Path) -> None:
    file = tmp_path / "t.csv"
    file.write_text("a\n1\n")
    session.execute("CREATE TEMP TABLE mine (a INT)")
    assert session.execute(f"COPY mine FROM '{file}'").tag == "COPY 1"
    assert error_of(session, f"COPY nosuch FROM '{file}'").sqlstate == "42P01"


def test_a_shard_key_that_the_file_leaves_out_gets_its_default(session: Session, tmp_path: Path) -> None:
    session.execute("CREATE TABLE keyed (k INT DEFAULT 4, v VARCHAR) SHARD BY HASH (k)")
    file = tmp_path / "t.csv"
    file.write_text("a\nb\n")
    session.execute(f"COPY keyed (v) FROM '{file}' (HEADER false)")
    assert rows(session, "SELECT v FROM keyed WHERE k = 4 ORDER BY v") == [("a",), ("b",)]


@pytest.mark.parametrize(("ending", "sqlstate"), [("parquet", "22P02"), ("csv", "22P02")])
def test_a_file_must_have_the_columns_that_are_listed(
    session: Session, tmp_path: Path, ending: str, sqlstate: str
) -> None:
    file = tmp_path / f"t.{ending}"
    session.execute(f"COPY (SELECT 'a' AS v, 7 AS k) TO '{file}'")
    assert error_of(session, f"COPY t (k) FROM '{file}'").sqlstate == sqlstate
    assert session.execute(f"COPY t (v, k) FROM '{file}'").rowcount == 1


@pytest.mark.parametrize("in_transaction", [False, True])
def test_skipped_lines_are_reported(session: Session, tmp_path: Path, in_transaction: bool) -> None:
    """The count equals the number of lines that DuckDB skips silently."""
    file = tmp_path / "bad.csv"
    file.write_text("k,v\n5,x\nsix,y\n7,z\n8\n9,w\n")
    if in_transaction:
        session.execute("BEGIN")
    for number in range(2):
        assert session.execute(f"COPY t (k, v) FROM '{file}' (IGNORE_ERRORS true)").rowcount == 3
        (notice,) = session.take_notices()
        assert (notice.message, notice.sqlstate) == ('2 lines were skipped while loading "t"', "01000")
        assert notice.detail is not None
        assert notice.detail.startswith("Line 3: "), number
        session.execute("DELETE FROM t WHERE k > 2")
    file.write_text("k,v\n5,x\n")
    session.execute(f"COPY t (k, v) FROM '{file}' (IGNORE_ERRORS true)")
    assert session.take_notices() == []


def test_store_rejects_keeps_rejected_lines(session: Session, tmp_path: Path) -> None:
    file = tmp_path / "bad.csv"
    file.write_text("k,v\n5,x\nsix,y\n")
    session.execute(f"COPY t (k, v) FROM '{file}' (STORE_REJECTS true)")
    assert rows(session, "SELECT line, column_name FROM reject_errors") == [(3, "k")]


def test_skipped_lines_are_reported_for_a_table_with_a_trigger(session: Session, tmp_path: Path) -> None:
    file = tmp_path / "bad.csv"
    file.write_text("k,v\n5,x\nsix,y\n")
    session.execute("CREATE TABLE seen (k INT)")
    session.execute(
        "CREATE TRIGGER noted AFTER INSERT ON t REFERENCING NEW TABLE AS added FOR EACH STATEMENT"
        " INSERT INTO seen SELECT k FROM added"
    )
    session.take_notices()
    assert session.execute(f"COPY t (k, v) FROM '{file}' (IGNORE_ERRORS true)").rowcount == 1
    assert [one.message for one in session.take_notices()] == ['1 line was skipped while loading "t"']
