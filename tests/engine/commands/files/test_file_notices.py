"""Guesses about a CSV file are reported as notices, and an unambiguous file causes none."""

from __future__ import annotations

import gzip
from contextlib import suppress
from pathlib import Path

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows
from tests.engine.two_nodes import two_nodes


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def notices_of(session: Session, sql: str) -> list[str]:
    """Run a statement, and return the messages of its notices."""
    session.execute(sql).fetchall()
    return [notice.message for notice in session.take_notices()]


PLAIN = {
    "usual": "id,name,day,amount\n1,Ada,2026-01-05,1234.50\n2,Bo,2026-02-14,99.95\n",
    "semicolons": "id;name;amount\n1;Ada;12.50\n2;Bo;0.5\n",
    "semicolons, decimal commas": "id;amount\n1;12,50\n2;0,5\n",
    "semicolons, whole numbers": "id;amount\n1;1234\n2;500\n",
    "semicolons, three decimals and others": "id;a;b\n1;1.234;0.5\n2;2.500;12.75\n",
    "semicolons, no thousands": "id;a\n1;1.234\n2;0.500\n3;1500.125\n",
    "tabs": "id\tname\tweight\n1\tx\t1.234\n2\ty\t2.500\n",
    "pipes": "id|name\n1|x\n2|y\n",
    "three decimals": "id,weight\n1,1.234\n2,2.500\n",
    "quotes": 'id,name\n1,"a, b"\n2,"say ""hi"""\n',
    "line breaks in names": '"full\nname","of\nbirth"\nAda,1815\n',
    "line breaks in quotes": 'id,name\n1,"a\nb"\n2,c\n',
    "one column": "name\nAda\nBo\n",
    "one column of numbers": "a\n1\n2\n",
    "no header": "1,2026-01-05\n2,2026-02-14\n",
    "day first": "id,day\n1,13/04/2026\n2,05/06/2026\n",
    "month first": "id,day\n1,04/13/2026\n2,05/06/2026\n",
    "month first, years of two digits": "id,day\n1,3/14/26\n",
    "years of two digits that are no days": "id,day\n1,40-04-13\n2,45-05-14\n",
    "dots": "id,day\n1,03.04.2026\n2,05.06.2026\n",
    "the same either way": "id,day\n1,03/03/2026\n2,05/05/2026\n",
    "times": "id,at\n1,2026-01-05 10:00:00\n2,2026-01-05T11:00:00\n",
    "postal codes": "id,code\n1,01234\n2,10115\n",
    "no line break at the end": "id,name\n1,x",
    "only a header": "id,name\n",
    "empty": "",
    "blank lines": "id,name\n\n1,x\n\n2,y\n",
    "Windows": "id,name\r\n1,x\r\n2,y\r\n",
    "comments": "# made by hand\nid,name\n1,x\n2,y\n",
    "for a spreadsheet": "sep=;\nid;name;x\n1;x;2\n2;y;3\n",
    "line separators of Unicode": "id,name\n1,a\u2028b\n2,c\x0bd\n",
    "an index without a name": ",a,b\n0,1,2\n1,3,4\n",
    "empty values": "id,name,day\n1,,\n,x,2026-01-05\n",
    "percent signs": "id,part\n1,50%\n2,7%\n",
    "fractions": "id,part\n1,1/2\n2,3/4\n",
    "versions": "id,version\n1,1.234.567\n2,2.500.1\n",
    "phone numbers": "id,phone\n1,+49 30 1234\n2,030/1234\n",
}


@pytest.mark.slow
@pytest.mark.parametrize("text", PLAIN.values(), ids=PLAIN.keys())
def test_an_unambiguous_file_causes_no_notice(session: Session, text: str) -> None:
    Path("t.csv").write_text(text, newline="")
    assert notices_of(session, "FROM 't.csv'") == []
    if text:
        assert notices_of(session, "CREATE TABLE t AS FROM read_csv('t.csv')") == []
        assert notices_of(session, "INSERT INTO t SELECT * FROM 't.csv'") == []
        with suppress(Error):  # DuckDB cannot read each of them so.
            assert notices_of(session, "COPY t FROM 't.csv'") == []


READ_BOTH_WAYS = (
    'column "day": 03/04/2026 is read with the day first, as 2026-04-03;'
    " all its dates could have the month first"
)


@pytest.mark.slow
def test_ambiguous_dates(session: Session) -> None:
    Path("t.csv").write_text("id,day\n1,03/04/2026\n2,05/06/2026\n")
    session.execute("CREATE TABLE t (id INTEGER, day DATE)")
    for sql in ("COPY t FROM 't.csv'", "FROM 't.csv'", "INSERT INTO t FROM read_csv('t.csv')"):
        assert notices_of(session, sql) == [READ_BOTH_WAYS]
    session.execute("FROM 't.csv'")
    [notice] = session.take_notices()
    assert notice.hint == (
        "Specify dateformat = '%d/%m/%Y' to confirm this, or '%m/%d/%Y' to read it the other way."
    )
    session.execute("TRUNCATE t")
    assert notices_of(session, "COPY t FROM 't.csv' (DATEFORMAT '%m/%d/%Y')") == []
    assert rows(session, "SELECT day::VARCHAR FROM t ORDER BY id") == [("2026-03-04",), ("2026-05-06",)]
    session.execute("CREATE TABLE texts (id INTEGER, day VARCHAR)")
    assert notices_of(session, "COPY texts FROM 't.csv'") == []


@pytest.mark.parametrize(
    ("day", "column", "message", "hint"),
    [
        (
            "31.12.26",
            "DATE",
            "with the year first, as 2031-12-26; all its dates could have the day first",
            "dateformat = '%y.%m.%d' to confirm this, or '%d.%m.%y' to read",
        ),
        (
            "03/04/26",
            "DATE",
            "with the year first, as 2003-04-26; all its dates could have the day or the month first",
            "dateformat = '%y/%m/%d' to confirm this, or '%d/%m/%y' or '%m/%d/%y' to read",
        ),
        (
            "3/4/26 10:30",
            "TIMESTAMP",
            "with the year first, as 0003-04-26; all its dates could have the day or the month first",
            "timestampformat = '%y/%m/%d %H:%M' to confirm this, or '%d/%m/%y %H:%M' or '%m/%d/%y %H:%M' to read",
        ),
    ],
)
def test_two_digit_years(session: Session, day: str, column: str, message: str, hint: str) -> None:
    Path("t.csv").write_text(f"id,day\n1,{day}\n")
    assert rows(session, "SELECT typeof(day) FROM 't.csv'") == [(column,)]
    [notice] = session.take_notices()
    assert notice.message == f'column "day": {day} is read {message}'
    assert str(notice.hint).startswith(f"Specify {hint} ")


def test_a_point_that_may_be_a_thousands_separator(session: Session) -> None:
    Path("t.csv").write_text("id;price\n1;1.234\n2;2.500\n")
    assert notices_of(session, "CREATE TABLE t AS FROM 't.csv'") == [
        'column "price": the point in 1.234 is read as the decimal separator, not as a thousands separator'
    ]
    assert notices_of(session, "COPY t FROM 't.csv' (DECIMAL_SEPARATOR '.')") == []
    session.execute("TRUNCATE t")
    assert notices_of(session, "COPY t FROM 't.csv' (DECIMAL_SEPARATOR ',', THOUSANDS '.')") == []
    assert rows(session, "SELECT price FROM t ORDER BY id") == [(1234.0,), (2500.0,)]


def test_a_header_in_another_order_than_the_table(session: Session) -> None:
    Path("t.csv").write_text("id,last,first\n1,Lovelace,Ada\n")
    session.execute("CREATE TABLE t (id INTEGER, first VARCHAR, last VARCHAR)")
    other = (
        "t.csv: the column order in the header (id, last, first)"
        " differs from the target columns (id, first, last)"
    )
    assert notices_of(session, "COPY t FROM 't.csv'") == [other]
    assert notices_of(session, "INSERT INTO t SELECT * FROM 't.csv'") == [other]
    assert notices_of(session, "COPY t (id, last, first) FROM 't.csv'") == []
    assert notices_of(session, "INSERT INTO t BY NAME FROM 't.csv'") == []


def test_a_title_above_the_header(session: Session) -> None:
    Path("t.csv").write_text("Report of 2026\n\nid,name\n1,a\n2,b\n")
    assert notices_of(session, "FROM 't.csv'") == [
        't.csv: the first 2 lines are skipped ("Report of 2026") because the header appears to be further down'
    ]
    assert notices_of(session, "FROM read_csv('t.csv', skip = 2)") == []
    Path("t.csv").write_text("Report of 2026,,\nid,name,x\n1,a,2\n")
    [message] = notices_of(session, "FROM 't.csv'")
    assert "looks like the header and is read as a row" in message


@pytest.mark.parametrize("text", ["Details,,,Values\nid,name,x,y\n1,a,2,3\n", "Report,\nid,name\n1,a\n"])
def test_a_header_that_is_read_as_a_row(session: Session, text: str) -> None:
    Path("t.csv").write_text(text)
    assert "looks like the header and is read as a row" in notices_of(session, "FROM 't.csv'")[0]


def test_lines_that_are_read_as_a_single_column(session: Session) -> None:
    Path("t.csv").write_text("id,name\n1,a\n   \n2,b\n3,c\n")
    [message] = notices_of(session, "FROM 't.csv'")
    assert message.startswith(
        "t.csv: each line is read as one value, although most have 2 fields separated by ','"
    )


@pytest.mark.slow
@pytest.mark.parametrize(("last", "lost"), [("1.5", "1.5 is rounded"), ("0123", "0123 loses its zeros")])
def test_a_type_that_only_the_first_rows_suggest(session: Session, last: str, lost: str) -> None:
    Path("t.csv").write_text(
        "".join(["a,b\n", *(f"{number},x\n" for number in range(30_000)), f"{last},x\n"])
    )
    assert notices_of(session, "SELECT max(a) FROM 't.csv'") == [
        f'column "a" is read as BIGINT, in which {lost}'
    ]
    Path("t.csv").write_text(f"a,b\n1,x\n{last},x\n")
    assert notices_of(session, "SELECT max(a) FROM 't.csv'") == []  # DuckDB has seen it.


@pytest.mark.slow
def test_a_first_row_that_may_not_be_a_header(session: Session) -> None:
    Path("t.csv").write_text("Ada,Berlin\nBo,Paris\n")
    session.execute("CREATE TABLE t (name VARCHAR, city VARCHAR)")
    assert notices_of(session, "COPY t FROM 't.csv'") == [
        "t.csv: the first line (Ada, Berlin) is read as a header, although it names no column of the table"
    ]
    assert notices_of(session, "COPY t FROM 't.csv' (HEADER false)") == []
    Path("t.csv").write_text("Name,Place\nBo,Paris\n")
    assert notices_of(session, "COPY t FROM 't.csv'") == []


PLAIN_JSON = (
    '[{"id": 1, "day": "03/04/2026", "price": "1.234", "code": "0123"}, {"id": 2, "day": null}]',
    '{"a": 1, "b": 2.5, "c": {"d": [1, 2]}}\n{"a": 2, "b": 3, "c": {"d": []}}\n',
    '{"id": 18446744073709551615}\n',
    "[]",
    "[1, 2]",
    "",
)


@pytest.mark.parametrize("text", PLAIN_JSON)
def test_unambiguous_json_causes_no_notice(session: Session, text: str) -> None:
    Path("t.json").write_text(text)
    assert notices_of(session, "FROM 't.json'") == []


@pytest.mark.slow
def test_ambiguous_json_dates(session: Session) -> None:
    Path("t.json").write_text('[{"id": 1, "day": "03-04-2026"}]')
    assert notices_of(session, "FROM 't.json'") == [READ_BOTH_WAYS.replace("/", "-")]
    assert notices_of(session, "FROM read_json('t.json', dateformat = '%m-%d-%Y')") == []
    Path("t.json").write_text('[{"id": 1, "day": "03-04-26"}]')
    session.execute("CREATE TABLE t (id INTEGER, day DATE)")
    [message] = notices_of(session, "COPY t FROM 't.json'")
    assert "is read with the year first, as 0003-04-26" in message


def test_integers_mixed_with_fractions_lose_digits(session: Session) -> None:
    lost = 'column "a" is read as DOUBLE, which cannot hold all digits of 9007199254740993'
    Path("t.csv").write_text("a,b\n9007199254740993,x\n1.5,y\n")
    assert notices_of(session, "FROM 't.csv'") == [lost]
    Path("t.json").write_text('{"a": 9007199254740993}\n{"a": 1.5}\n')
    assert notices_of(session, "FROM 't.json'") == [lost]
    Path("t.csv").write_text(f"a,b\n{'9' * 5000},x\n1.5,y\n")
    assert len(notices_of(session, "FROM 't.csv'")) == 1
    Path("t.csv").write_text("a,b\n9007199254740992,x\n1.5,y\n")
    assert notices_of(session, "FROM 't.csv'") == []


def test_json_numbers_that_lose_precision(session: Session) -> None:
    Path("t.json").write_text('[{"a": "x", "id": 12345678901234567890123}]')
    [message] = notices_of(session, "FROM 't.json'")
    assert message == 'column "id" is read as DOUBLE, which cannot hold all digits of 12345678901234567890123'
    Path("t.json").write_text("".join(f'{{"b": "x", "a": {number}}}\n' for number in [*range(30_000), 1.5]))
    assert notices_of(session, "FROM 't.json'") == ['column "a" is read as BIGINT, in which 1.5 is rounded']


@pytest.mark.slow
def test_an_integer_column_rounds(session: Session) -> None:
    Path("t.csv").write_text("a,b\n1.5,1.0\n")
    session.execute("CREATE TABLE t (a INTEGER, b INTEGER)")
    assert notices_of(session, "COPY t FROM 't.csv'") == [
        'column "a" is read as INTEGER, in which 1.5 is rounded'
    ]


@pytest.mark.slow
def test_files_are_found_by_parameters_patterns_and_when_compressed(session: Session) -> None:
    text = "id,day\n1,03/04/2026\n"
    Path("a-1.csv").write_text(text)
    Path("a.csv.gz").write_bytes(gzip.compress(text.encode()))
    assert notices_of(session, "FROM 'a-*.csv'") == [READ_BOTH_WAYS]
    assert notices_of(session, "FROM 'a.csv.gz'") == [READ_BOTH_WAYS]
    session.execute("CREATE TABLE t (id INTEGER, day DATE)")
    session.execute("COPY t FROM ?", ["a-1.csv"])
    assert [notice.message for notice in session.take_notices()] == [READ_BOTH_WAYS]


def test_a_query_rerun_for_arrow_reports_its_notices_once(session: Session) -> None:
    Path("t.csv").write_text("id,day\n1,03/04/2026\n")
    result = session.execute("FROM 't.csv'")
    assert result.fetch_arrow_table().num_rows == 1
    assert [notice.message for notice in session.take_notices()] == [READ_BOTH_WAYS]


@pytest.mark.slow
def test_a_replica_reports_notices_for_files_that_it_sends_to_the_primary() -> None:
    with two_nodes() as node, node.database.session() as session:
        session.execute("CREATE TABLE u (day DATE)")
        Path("u.csv").write_text("day\n03/04/2026\n")
        assert notices_of(session, "COPY u FROM 'u.csv'") == [READ_BOTH_WAYS]
        assert rows(session, "SELECT day::VARCHAR FROM u") == [("2026-04-03",)]
