"""Files with real-world encodings and quirks are read correctly, or rejected with the name of their format."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows
from tests.engine.two_nodes import two_nodes

pytestmark = pytest.mark.sql

CSV = "id,name\n1,Ada\n2,Zoë\n"
JSON = '[{"id": 1, "name": "Ada"}, {"id": 2, "name": "Zoë"}]'
LINES = '{"id": 1, "name": "Ada"}\n{"id": 2, "name": "Zoë"}\n'
ROWS = [(1, "Ada"), (2, "Zoë")]


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("file", ["t.csv", "t.json", "lines.json"])
@pytest.mark.parametrize(
    ("before", "behind"),
    [("\ufeff", ""), ("", "\x1a"), ("", "\0\0\0\0"), ("\ufeff", "\x1a\0")],
    ids=["mark", "Ctrl-Z", "zero bytes", "all of it"],
)
def test_non_text_markers_are_ignored(session: Session, file: str, before: str, behind: str) -> None:
    text = {"t.csv": CSV, "t.json": JSON, "lines.json": LINES}[file]
    Path(file).write_text(before + text + behind, encoding="utf-8")
    assert rows(session, f"SELECT * FROM '{file}'") == ROWS
    session.execute(f"CREATE TABLE t AS FROM '{file}'")
    session.execute(f"COPY t FROM '{file}'")
    session.execute("COPY t FROM ?", [file])
    assert rows(session, "SELECT * FROM t ORDER BY id, name") == [ROWS[0]] * 3 + [ROWS[1]] * 3
    assert session.take_notices() == []


@pytest.mark.parametrize("end", ["\x1a", ""], ids=["Ctrl-Z", "plain"])
def test_all_files_of_a_pattern_a_list_or_a_directory(session: Session, tmp_path: Path, end: str) -> None:
    for year, text in ((2025, f"id,name\n1,Ada\n{end}"), (2026, "id,name\n2,Zoë\n")):
        Path(f"all/year={year}").mkdir(parents=True)
        Path(f"all/year={year}/t.csv").write_text(text, encoding="utf-8")
    years = [(1, "Ada", 2025), (2, "Zoë", 2026)]
    for files in ("'all/*/*.csv'", "'all'", f"'{tmp_path}/all/**/*.csv'", "'all/../all/*/t.csv'"):
        assert rows(session, f"FROM read_csv({files}) ORDER BY id") == years
    assert rows(session, "FROM 'all/*/*.csv' ORDER BY id") == years
    both = "['all/year=2025/t.csv', 'all/year=2026/t.csv']"
    assert rows(session, f"SELECT id, name FROM read_csv({both}) ORDER BY id") == ROWS
    assert rows(session, "SELECT id FROM read_csv('all/year=' || '2026/t.csv')") == [(2,)]
    session.execute("CREATE TABLE t (id INTEGER, name VARCHAR)")
    session.execute("COPY t FROM 'all/*/*.csv'")
    session.execute("COPY t FROM 'all'")
    assert rows(session, "SELECT * FROM t ORDER BY id") == [ROWS[0]] * 2 + [ROWS[1]] * 2


def test_names_of_files_that_look_like_patterns(session: Session) -> None:
    for name, number in (("[x].csv", 1), ("a*.csv", 2), ("a.csv", 3)):
        Path(name).write_text(f"id,name\n{number},x\n\x1a")
    assert rows(session, "SELECT id FROM '[x].csv'") == [(1,)]
    assert rows(session, "SELECT id FROM 'a*.csv' ORDER BY id") == [(2,), (3,)]


def test_a_file_is_read_the_same_wherever_a_statement_names_it(session: Session) -> None:
    Path("t.csv").write_text(f"{CSV}\x1a", encoding="utf-8")
    session.execute("CREATE TABLE t (id INTEGER, name VARCHAR)")
    session.execute(
        "MERGE INTO t USING 't.csv' s ON t.id = s.id WHEN NOT MATCHED THEN INSERT VALUES (s.id, s.name)"
    )
    assert rows(session, "FROM t ORDER BY id") == ROWS
    assert rows(session, "SELECT count(*) FROM 't.csv' a, 't.csv' b") == [(4,)]
    assert [row[0] for row in rows(session, "SUMMARIZE 't.csv'")] == ["id", "name"]
    assert rows(session, "EXPLAIN SELECT id FROM 't.csv'")
    session.execute("DELETE FROM t USING 't.csv' s WHERE t.id = s.id")
    assert rows(session, "FROM t") == []


def test_the_filename_column_has_the_original_names(session: Session, tmp_path: Path) -> None:
    Path("t.csv").write_text(f"{CSV}\x1a", encoding="utf-8")
    names = "SELECT DISTINCT {} FROM read_csv('{}', filename = {})"
    assert rows(session, names.format("filename", "t.csv", "true")) == [("t.csv",)]
    assert rows(session, names.format("source", f"{tmp_path}/*.csv", "'source'")) == [(f"{tmp_path}/t.csv",)]


@pytest.mark.internals
def test_mixed_line_endings(session: Session) -> None:
    Path("t.csv").write_bytes(b'id,name\r\n1,"a\r\nb"\r\n2,"c\nd"\n3,e\n')
    assert rows(session, "FROM 't.csv'") == [(1, "a\r\nb"), (2, "c\nd"), (3, "e")]
    Path("t.csv").write_bytes(b'id,name\r\n1,"a\nb"\r\n')
    session.execute("FROM 't.csv'")
    assert session.context.session.file_copies == []  # What is in quotes does not count.


@pytest.mark.parametrize("newline", ["\r", "\r\n"])
def test_line_endings_of_other_platforms(session: Session, newline: str) -> None:
    Path("t.csv").write_text(CSV, encoding="utf-8", newline=newline)
    assert rows(session, "SELECT * FROM 't.csv'") == ROWS


@pytest.mark.parametrize(
    ("codec", "names"),
    [
        ("utf-16", ("utf-16", "UTF16")),
        ("utf-16-be", ("utf-16-be",)),
        ("cp1252", ("windows-1252", "WIN1252", "cp1252")),
        ("latin-1", ("latin-1", "LATIN1")),
        ("utf-8", ("UTF8", "utf-8")),
    ],
)
def test_an_explicit_encoding(session: Session, codec: str, names: tuple[str, ...]) -> None:
    Path("t.csv").write_text(CSV, encoding=codec)
    session.execute("CREATE TABLE t (id INTEGER, name VARCHAR)")
    for name in names:
        assert rows(session, f"SELECT * FROM read_csv('t.csv', encoding = '{name}', header = true)") == ROWS
        session.execute("TRUNCATE t")
        session.execute(f"COPY t FROM 't.csv' (ENCODING '{name}')")
        assert rows(session, "SELECT * FROM t ORDER BY id") == ROWS


@pytest.mark.parametrize(
    ("codec", "shown"), [("utf-16", "UTF-16"), ("utf-16-le", "UTF-16LE"), ("cp1252", "Windows-1252")]
)
def test_an_undeclared_encoding_is_rejected(session: Session, codec: str, shown: str) -> None:
    session.execute("CREATE TABLE t (id INTEGER, name VARCHAR)")
    Path("t.csv").write_text(CSV, encoding=codec)
    Path("t.json").write_text(JSON, encoding=codec)
    for sql in ("FROM 't.csv'", "COPY t FROM 't.csv'", "SELECT * FROM 't.json'", "COPY t FROM 't.json'"):
        error = error_of(session, sql)
        assert (error.sqlstate, error.message) == (
            "22021",
            f"{'t.json' if 'json' in sql else 't.csv'} is not UTF-8: it looks like {shown}",
        )
    assert rows(session, "SELECT count(*) FROM t") == [(0,)]


@pytest.mark.parametrize("codec", ["utf-8-sig", "utf-16"])
def test_a_delimiter_declaration_is_not_a_row(session: Session, codec: str) -> None:
    Path("t.csv").write_text("sep=;\nid;name\n1;Ada\n2;Zoë\n", encoding=codec, newline="\r\n")
    encoding = codec.removesuffix("-sig")
    assert rows(session, f"FROM read_csv('t.csv', encoding = '{encoding}')") == ROWS
    assert rows(session, f"FROM read_csv('t.csv', encoding = '{encoding}', skip = 1)") == ROWS
    session.execute("CREATE TABLE t (id VARCHAR, name VARCHAR)")
    session.execute(f"COPY t FROM 't.csv' (ENCODING '{encoding}')")
    assert rows(session, "FROM t ORDER BY id") == [("1", "Ada"), ("2", "Zoë")]
    assert session.take_notices() == []


def test_a_column_may_be_named_like_a_delimiter_declaration(session: Session) -> None:
    Path("t.csv").write_text("sep=;\nx\ny\n")
    assert rows(session, "FROM read_csv('t.csv', header = true)") == [("x",), ("y",)]


@pytest.mark.slow
def test_an_encoding_applies_to_all_files(session: Session) -> None:
    Path("1.csv").write_text("id,name\n1,5 €\n", encoding="cp1252")
    Path("2.csv").write_text("id,name\n2,6 €\n", encoding="cp1252")
    assert rows(session, "FROM read_csv('*.csv', encoding = 'cp1252') ORDER BY id") == [
        (1, "5 €"),
        (2, "6 €"),
    ]
    Path("t.csv.gz").write_bytes(gzip.compress(Path("1.csv").read_bytes()))
    assert "cp1252" in error_of(session, "FROM read_csv('t.csv.gz', encoding = 'cp1252')").message
    Path("t.csv.gz").write_bytes(gzip.compress(CSV.encode("utf-16")))
    assert rows(session, "FROM read_csv('t.csv.gz', encoding = 'utf-16')") == ROWS


def test_utf_16_without_a_byte_order_mark(session: Session) -> None:
    for codec in ("utf-16-le", "utf-16-be"):
        Path("t.csv").write_text(CSV, encoding=codec)
        assert rows(session, "FROM read_csv('t.csv', encoding = 'utf-16')") == ROWS


def test_an_encoding_detected_late_in_the_file_is_rejected_by_name(session: Session) -> None:
    Path("t.csv").write_text("id,name\n" + "1,Ada\n" * 20_000 + "2,Zoë\n", encoding="cp1252")
    assert error_of(session, "SELECT max(name) FROM 't.csv'").message.endswith("it looks like Windows-1252")


def test_a_workbook_is_not_read_as_text_whatever_its_name(session: Session) -> None:
    session.execute("CREATE TABLE t (id INTEGER, name VARCHAR)")
    Path("t.csv").write_bytes(b"PK\x03\x04" + bytes(100))
    for sql in ("FROM 't.csv'", "COPY t FROM 't.csv'"):
        error = error_of(session, sql)
        assert (error.sqlstate, error.message[:27]) == ("22021", "t.csv is an Excel workbook ")


def test_parquet_is_not_read_as_text_but_a_column_may_be_named_like_its_magic_bytes(session: Session) -> None:
    Path("t.csv").write_text("PAR1,PAR2\n1,2\n")
    assert rows(session, "SELECT PAR1 FROM 't.csv'") == [(1,)]
    session.execute("COPY (SELECT 1 AS a) TO 't.csv' (FORMAT parquet)")
    assert error_of(session, "FROM 't.csv'").message == "t.csv is a Parquet file, not text"


def test_an_invalid_encoding_name(session: Session) -> None:
    Path("t.csv").write_bytes(b"id,name\n1,\x81\n")
    assert error_of(session, "FROM read_csv('t.csv', encoding = 'cp1252')").sqlstate == "22021"
    assert error_of(session, "FROM read_csv('t.csv', encoding = 'nosuch')").sqlstate == "22023"


@pytest.mark.internals
def test_an_error_names_the_users_file_and_temporary_copies_are_removed(session: Session) -> None:
    Path("t.csv").write_text("id,name\n1,Ada\nx,Bo\n\x1a")
    session.execute("CREATE TABLE t (id INTEGER, name VARCHAR)")
    scratch = session.database.gateway.scratch.path
    error = error_of(session, "COPY t FROM 't.csv'")
    assert str(scratch) not in error.message
    assert "t.csv" in error.message
    assert list(scratch.iterdir()) == []
    session.execute("SELECT * FROM read_csv('t.csv', all_varchar = true)")
    assert len(list(scratch.iterdir())) == 1
    session.close()
    assert list(scratch.iterdir()) == []


def test_a_ctrl_z_that_is_a_value_stays(session: Session) -> None:
    session.execute("CREATE TABLE t (v VARCHAR)")
    session.execute("INSERT INTO t VALUES (chr(26))")
    session.execute("COPY t TO 't.csv' (HEADER false)")
    session.execute("COPY t FROM 't.csv' (HEADER false)")
    assert rows(session, "FROM t") == [("\x1a",), ("\x1a",)]


def test_a_file_error_includes_the_file_name(session: Session) -> None:
    session.execute("CREATE TABLE t (id INTEGER, name VARCHAR)")
    Path("folder.csv").mkdir()
    Path("t.csv").write_text("id,name\n1,Ada\nx,Bo\n")
    for name in ("t.csv.zst", "t.csv.gz", "t.json", "t.parquet"):
        Path(name).write_text("neither of them")
    for name, found in (
        ("folder.csv", "is a directory"),
        ("t.csv", "line 3"),
        ("t.csv", 'column "id"'),
        ("t.csv.zst", ""),
        ("t.csv.gz", "GZIP"),
        ("t.json", "byte 1"),
        ("t.parquet", ""),
        ("nosuch.csv", ""),
    ):
        error = error_of(session, f"COPY t FROM '{name}'")
        assert name in error.message
        assert found in error.message
        assert "Traceback" not in error.message


def test_copy_by_name(session: Session) -> None:
    Path("t.csv").write_text("last,id\nLovelace,1\nTuring,2\n")
    session.execute("CREATE TABLE t (id INTEGER, first VARCHAR DEFAULT 'somebody', last VARCHAR)")
    session.execute("COPY t FROM 't.csv' (BY NAME)")
    assert rows(session, "SELECT * FROM t ORDER BY id") == [
        (1, "somebody", "Lovelace"),
        (2, "somebody", "Turing"),
    ]
    session.execute("COPY (SELECT 3 AS id, 'Hopper' AS last, 'Grace' AS first) TO 't.parquet'")
    session.execute("COPY t FROM 't.parquet' (BY NAME)")
    assert rows(session, "SELECT first, last FROM t WHERE id = 3") == [("Grace", "Hopper")]
    Path("t.csv").write_text("id,nosuch\n1,2\n")
    assert error_of(session, "COPY t FROM 't.csv' (BY NAME)").sqlstate == "42703"
    assert error_of(session, "COPY t (id) FROM 't.csv' (BY NAME)").sqlstate == "42601"


def test_header_match_is_enforced_on_request(session: Session) -> None:
    Path("t.csv").write_text("id,last,first\n1,Lovelace,Ada\n")
    session.execute("CREATE TABLE t (id INTEGER, first VARCHAR, last VARCHAR)")
    error = error_of(session, "COPY t FROM 't.csv' (HEADER MATCH)")
    assert (error.sqlstate, error.message) == (
        "22P04",
        'column name mismatch in header line field 2: got "last", expected "first"',
    )
    assert error_of(session, "COPY t (id) FROM 't.csv' (HEADER MATCH)").sqlstate == "22P04"
    session.execute("COPY t (id, last, first) FROM 't.csv' (HEADER MATCH)")
    assert rows(session, "FROM t") == [(1, "Ada", "Lovelace")]


@pytest.mark.slow
def test_a_node_reads_its_files_in_the_same_way() -> None:
    Path("t.csv").write_text("n,id\nx,4\ny,5\n", encoding="utf-16")
    with two_nodes() as node, node.database.session() as session:
        assert error_of(session, "COPY t FROM 't.csv'").sqlstate == "22021"
        session.execute("COPY t FROM 't.csv' (BY NAME, ENCODING 'utf-16')")
        assert rows(session, "SELECT * FROM t WHERE id > 3 ORDER BY id") == [(4, "x"), (5, "y")]


_PM = "2026-01-01 11:00:00 PM"


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("file", ["t.csv", "t.json", "t.csv.gz", "t.csv.zst", "t.parquet"])
def test_copy_keeps_pm_in_the_last_row_and_leaves_text_alone(session: Session, file: str) -> None:
    note = f'a", {{\n{_PM},'
    times = f"if(range < 9000, '2026-01-01 00:30:00', '{_PM}')"
    session.execute(
        f"COPY (SELECT if(range = 9000, '{note}', 'x') AS note, {times} AS t FROM range(9001)) TO '{file}'"
    )
    session.execute("CREATE TABLE t (note VARCHAR, t TIMESTAMP)")
    session.execute(f"COPY t FROM '{file}'")
    assert rows(session, "SELECT note, hour(t) FROM t WHERE hour(t) > 0") == [(note, 23)]


@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    ("text", "options", "value"),
    [
        ("2026-01-02 12:30 am", "", "2026-01-02 00:30:00"),
        ("01-02-2026 11:00:00 PM", "", "2026-01-02 23:00:00"),
        (_PM, ", TIMESTAMPFORMAT '%Y-%m-%d %I:%M:%S %p'", "2026-01-01 23:00:00"),
        (_PM, ", TIMESTAMPFORMAT '%d.%m.%Y'", None),
        ("12/11/25 11:00 PM", "", None),
        ("2026-01-02 13:00:00 AM", "", None),
    ],
)
def test_a_12_hour_time_is_read_or_refused(
    session: Session, text: str, options: str, value: str | None
) -> None:
    Path("t.csv").write_text(f"id;t\n1;{text}\n")
    session.execute("CREATE TABLE t (id INTEGER, t TIMESTAMP)")
    copy = f"COPY t FROM 't.csv' (HEADER{options})"
    if value is None:
        assert error_of(session, copy).message.startswith("t.csv, line 2")
    else:
        session.execute(copy)
        assert rows(session, "SELECT t::VARCHAR FROM t") == [(value,)]
