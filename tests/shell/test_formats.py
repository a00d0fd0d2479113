"""Each format renders the same rows, and handles NULL, special characters and large results."""

from __future__ import annotations

import csv
import io
import json
import re
from collections.abc import Iterator
from decimal import Decimal
from itertools import islice
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.types import Column, Row
from duckraft.shell.formats import ALIASES, FORMATS, Style
from duckraft.shell.formats.aligned import SAMPLE_ROWS
from duckraft.shell.formats.batch import Batch

from .formats.batches import KINDS, make, render

COLUMNS = (Column("id", "INTEGER"), Column("name", "VARCHAR"), Column("price", "DECIMAL(9,2)"))
ROWS: list[Row] = [(1, "duck", Decimal("10.00")), (20, None, Decimal("0.50")), (3, "", None)]

GOLDEN = {
    "table": """\
 id | name | price
----+------+-------
  1 | duck | 10.00
 20 | NULL |  0.50
  3 |      |  NULL
""",
    "box": """\
┌────┬──────┬───────┐
│ id │ name │ price │
├────┼──────┼───────┤
│  1 │ duck │ 10.00 │
│ 20 │ NULL │  0.50 │
│  3 │      │  NULL │
└────┴──────┴───────┘
""",
    "vertical": """\
   id = 1
 name = duck
price = 10.00

   id = 20
 name = NULL
price = 0.50

   id = 3
 name =\x20
price = NULL
""",
    "csv": 'id,name,price\n1,duck,10.00\n20,,0.50\n3,"",\n',
    "tsv": "id\tname\tprice\n1\tduck\t10.00\n20\t\\N\t0.50\n3\t\t\\N\n",
    "json": """\
[
{"id": 1, "name": "duck", "price": 10.00},
{"id": 20, "name": null, "price": 0.50},
{"id": 3, "name": "", "price": null}
]
""",
    "jsonl": """\
{"id": 1, "name": "duck", "price": 10.00}
{"id": 20, "name": null, "price": 0.50}
{"id": 3, "name": "", "price": null}
""",
    "markdown": """\
| id | name | price |
| ---: | --- | ---: |
| 1 | duck | 10.00 |
| 20 | NULL | 0.50 |
| 3 |  | NULL |
""",
    "html": """\
<table>
<tr><th>id</th><th>name</th><th>price</th></tr>
<tr><td>1</td><td>duck</td><td>10.00</td></tr>
<tr><td>20</td><td><em>NULL</em></td><td>0.50</td></tr>
<tr><td>3</td><td></td><td><em>NULL</em></td></tr>
</table>
""",
    "latex": """\
\\begin{tabular}{rlr}
\\hline
id & name & price \\\\
\\hline
1 & duck & 10.00 \\\\
20 & NULL & 0.50 \\\\
3 &  & NULL \\\\
\\hline
\\end{tabular}
""",
    "insert": """\
INSERT INTO "results" ("id", "name", "price") VALUES
(1, 'duck', 10.00),
(20, NULL, 0.50),
(3, '', NULL);
""",
}


def test_every_format_has_a_golden_result() -> None:
    assert set(GOLDEN) == set(FORMATS)


def test_format_aliases_refer_to_existing_formats() -> None:
    assert set(ALIASES.values()) <= set(FORMATS)
    assert not ALIASES.keys() & FORMATS.keys()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("name", FORMATS)
def test_output_matches_the_golden_result(name: str, kind: str) -> None:
    assert render(name, COLUMNS, ROWS, kind=kind) == GOLDEN[name]


@pytest.mark.parametrize("name", FORMATS)
def test_batch_boundaries_do_not_affect_output(name: str) -> None:
    assert render(name, COLUMNS, *([row] for row in ROWS)) == GOLDEN[name]


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("table", " id | name | price\n----+------+-------\n"),
        ("vertical", ""),
        ("csv", "id,name,price\n"),
        ("tsv", "id\tname\tprice\n"),
        ("json", "[]\n"),
        ("jsonl", ""),
        ("markdown", "| id | name | price |\n| ---: | --- | ---: |\n"),
        ("insert", ""),
    ],
)
def test_a_result_without_rows(name: str, expected: str) -> None:
    assert render(name, COLUMNS) == expected


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("table", "  1 | duck | 10.00\n"),
        ("vertical", "1\nduck\n10.00\n"),
        ("csv", "1,duck,10.00\n"),
        ("tsv", "1\tduck\t10.00\n"),
        ("markdown", "| 1 | duck | 10.00 |\n"),
        ("insert", "INSERT INTO \"results\" VALUES\n(1, 'duck', 10.00);\n"),
    ],
)
def test_without_a_header_only_rows_are_printed(name: str, expected: str) -> None:
    text = render(name, COLUMNS, ROWS[:1], style=Style(header=False))
    assert text.lstrip() == expected.lstrip()


@pytest.mark.parametrize("name", ["table", "vertical", "csv", "tsv", "markdown"])
def test_the_text_for_null_can_be_chosen(name: str) -> None:
    assert render(name, COLUMNS, ROWS, style=Style(null="∅")).count("∅") == 2


def test_csv_distinguishes_null_from_the_null_string() -> None:
    columns = (Column("a", "VARCHAR"), Column("b", "INTEGER"))
    assert render("csv", columns, [("-", 1), (None, None)], style=Style(null="-")) == 'a,b\n"-",1\n-,-\n'


@pytest.mark.parametrize("kind", KINDS)
def test_csv_for_spreadsheets_marks_formulas_and_no_numbers(kind: str) -> None:
    columns = (Column("=a", "VARCHAR"), Column("n", "INTEGER"), Column("d", "INTERVAL"))
    texts = ["=1+1", "+49 30", "-5", "-1.5e3", "-5+cmd", "@x", "\tx", "'=1", "'a", "a=1", "", "\uff1d1", None]
    rows: list[Row] = [(text, -5, None) for text in texts]
    written = render("csv", columns, rows, style=Style(formulas=False), kind=kind)
    names, *found = csv.reader(io.StringIO(written, newline=""))
    assert names == ["'=a", "n", "d"]
    assert [row[0] for row in found] == [
        "'=1+1", "'+49 30", "-5", "-1.5e3", "'-5+cmd", "'@x", "'\tx", "''=1", "'a", "a=1", "", "'\uff1d1", ""
    ]  # fmt: skip
    assert {row[1] for row in found} == {"-5"}
    assert render("csv", columns, rows, kind=kind).startswith("=a,n,d\n=1+1,-5,\n")


def test_csv_is_read_back_by_python_and_duckdb(tmp_path: Path) -> None:
    texts = ["plain", 'say "hi"', "a,b", "two\nlines", "cr\rlf\r\n", " blanks ", "ünï", "'", "\\", "\t"]
    text = render("csv", (Column("id", "INTEGER"), Column("t", "VARCHAR")), list(enumerate(texts)))
    assert [row[1] for row in csv.reader(io.StringIO(text, newline=""))][1:] == texts
    file = tmp_path / "texts.csv"
    file.write_text(text, newline="")
    with duckdb.connect() as plain:
        back = plain.execute("FROM read_csv(?, all_varchar = true)", [str(file)]).fetchall()
    assert [row[1] for row in back] == texts


def test_tsv_is_one_line_a_row_whatever_the_values_hold() -> None:
    text = render("tsv", (Column("t", "VARCHAR"),), [("a\tb\nc\\d\re",)], style=Style(header=False))
    assert text == "a\\tb\\nc\\\\d\\re\n"


def test_json_renames_duplicate_columns() -> None:
    columns = tuple(Column(name, "INTEGER") for name in ("a", "a", "a_1", "a"))
    assert json.loads(render("jsonl", columns, [(1, 2, 3, 4)])) == {"a": 1, "a_2": 2, "a_1": 3, "a_3": 4}


def test_a_mid_stream_error_leaves_the_json_array_invalid() -> None:
    column = Column("a", "INTEGER")

    def failing() -> Iterator[Batch]:
        yield make("values", [column], [(1,)])
        raise OSError("gone")

    pieces: list[str] = []
    with pytest.raises(OSError, match="gone"):
        pieces.extend(FORMATS["json"].render([column], failing(), Style()))
    with pytest.raises(ValueError, match="Expecting"):
        json.loads("".join(pieces))


def test_markdown_escapes_what_would_end_a_cell() -> None:
    assert "| a\\|b<br>c |" in render("markdown", (Column("t", "VARCHAR"),), [("a|b\nc",)])


def test_a_table_aligns_double_width_characters() -> None:
    text = render("table", (Column("t", "VARCHAR"), Column("n", "INTEGER")), [("日本", 1), ("é", 22)])
    assert text == " t    | n\n------+----\n 日本 |  1\n é    | 22\n".replace(" n\n", "  n\n", 1)


@pytest.mark.parametrize("kind", KINDS)
def test_control_characters_never_reach_a_terminal(kind: str) -> None:
    for name in ("table", "box", "vertical", "markdown", "html"):
        text = render(name, (Column("a\x1b[1m", "VARCHAR"),), [("\x1b[31mred\x07\u009b\t",)], kind=kind)
        assert re.search(r"[\x00-\x09\x0b-\x1f\x7f-\x9f]", text) is None
        assert "\\x1b[31mred\\x07\\x9b\\t" in text.replace("\\\\", "\\")


def test_a_line_break_in_a_value_is_escaped() -> None:
    text = render("table", (Column("t", "VARCHAR"), Column("n", "INTEGER")), [("one\ntwo", 1)])
    assert text == " t        | n\n----------+---\n one\\ntwo | 1\n"


@pytest.mark.parametrize("kind", KINDS)
def test_insert_output_round_trips(kind: str) -> None:
    columns = (Column("a b", "VARCHAR"), Column("f", "DOUBLE"), Column("ok", "BOOLEAN"))
    rows: list[Row] = [
        ("it's", 1e300, True),
        ("", float("inf"), None),
        (None, -0.1, False),
        ("\\", 0.0, True),
    ]
    with duckdb.connect() as plain:
        plain.execute('CREATE SCHEMA s; CREATE TABLE s.t (f DOUBLE, "a b" VARCHAR, ok BOOLEAN)')
        plain.execute(render("insert", columns, rows, style=Style(table="s.t"), kind=kind))
        assert plain.execute('SELECT "a b", f, ok FROM s.t').fetchall() == rows


def test_rows_after_the_sample_are_printed_fully_though_they_are_wider() -> None:
    long = "x" * 300
    text = render("table", (Column("t", "VARCHAR"),), [("short",)] * SAMPLE_ROWS, [(long,)])
    assert text.splitlines()[-1] == f" {long}"


@pytest.mark.parametrize("name", [name for name in FORMATS if name not in ("table", "box")])
def test_rows_are_printed_before_the_next_batch_is_asked_for(name: str) -> None:
    asked: list[int] = []
    column = Column("n", "INTEGER")

    def batches() -> Iterator[Batch]:
        for number in range(5):
            asked.append(number)
            yield make("values", [column], [(number,)])

    pieces = FORMATS[name].render([column], batches(), Style(header=False))
    assert any("0" in piece for piece in islice(pieces, 2))
    assert len(asked) <= 2
