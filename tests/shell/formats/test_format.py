"""Each format escapes control characters, markup and quotes in names and values.

A machine-readable format round-trips every string through a parser of that format. A human-readable format shows the
characters, using the escapes of `cells.py` for invisible ones.
"""

from __future__ import annotations

import csv
import io
import json
import os
import pty
import random
import re
import termios
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import cmarkgfm
import duckdb
import html5lib
import psycopg
import pyarrow as pa
import pytest
from cmarkgfm.cmark import Options
from pylatexenc.latex2text import LatexNodes2Text, MacroTextSpec, get_default_latex_context_db

from duckraft.engine.database import Database
from duckraft.engine.types import Column, quote_identifier
from duckraft.shell.commands import run_command
from duckraft.shell.formats import BINARY_FORMATS, FORMATS
from duckraft.shell.formats.cells import CONTROLS, show_controls
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from tests.proxy.postgresql import private_server
from tests.shell.support import ROOT

from .batches import render

PAGE = ROOT / "docs" / "shell.md"

MARKUP = (
    *map(chr, range(1, 0x30)), "\x7f", "\x85", "\x9b31m", "\xa0", "\u2028", "\u202e", "🦆", "e\u0301", "\r\n", "\n\n",
    "\x1b[2J", "\x1b]0;x\x07", "\\N", "\\.", "\\\\", "NULL", "|", "||", "\\|", "`", "``", "~~", "*", "**a**", "_a_",
    "a_b", "[x](http://y)", "![x](y)", "[^1]", "$a$", "<b>", "</td>", "<script>", "<!--", "-->", "&amp;", "&#60;",
    "]]>", "--", "---", "?`", "''", '""', "\\end{tabular}", "{", "}", "^", "^^41", "=1", "@", ";", "a", "1", "E'",
)  # fmt: skip
_RANDOM = random.Random(7)
WIDTH = 12
NAMES = tuple("".join(MARKUP[at::WIDTH]) for at in range(WIDTH))
TEXTS = ("", *MARKUP, *("".join(_RANDOM.choices(MARKUP, k=_RANDOM.randint(2, 6))) for _ in range(400)))

Rows = list[list[str | None]]
ROWS: Rows = [list(TEXTS[at : at + WIDTH]) for at in range(0, len(TEXTS) - WIDTH, WIDTH)] + [[None] * WIDTH]


@dataclass(frozen=True)
class Reader:
    """`read` parses a file into names and rows. `shows` gives the expected result for a string and for NULL."""

    read: Callable[[Path], Rows]
    shows: Callable[[str], str] = lambda text: text
    null: str | None = None


def of_duckdb(sql: str, *files: Path) -> Rows:
    with duckdb.connect() as plain:
        found = plain.execute(sql, [str(file) for file in files])
        return [[column[0] for column in found.description or ()], *map(list, found.fetchall())]


def read_csv(file: Path) -> Rows:
    """Parse CSV with Python and with DuckDB, which distinguishes NULL from an empty string."""
    found = list(csv.reader(io.StringIO(file.read_bytes().decode(), newline="")))
    options = "delim = ',', quote = '\"', new_line = '\\n', header = true, allow_quoted_nulls = false"
    rows = of_duckdb(f"FROM read_csv(?, all_varchar = true, {options})", file)[1:]
    assert [[text or "" for text in row] for row in rows] == found[1:]
    return [list(found[0]), *rows]


def read_tsv(file: Path) -> Rows:
    """Parse TSV with PostgreSQL, which treats the header as a row."""
    names = [f"c{at}" for at in range(WIDTH)]
    with private_server(["fsync=off"]) as address, psycopg.connect(address) as client:
        cursor = client.execute(f"CREATE TABLE t (at serial, {' text, '.join(names)} text)")
        with cursor.copy(f"COPY t ({', '.join(names)}) FROM STDIN") as copy:
            copy.write(file.read_bytes())
        return [
            list(row) for row in client.execute(f"SELECT {', '.join(names)} FROM t ORDER BY at").fetchall()
        ]


def of_objects(rows: list[dict[str, str | None]]) -> Rows:
    return [list(rows[0]), *(list(row.values()) for row in rows)]


def read_insert(file: Path) -> Rows:
    columns = ", ".join(f"{quote_identifier(name)} VARCHAR" for name in NAMES)
    return of_duckdb(f"CREATE TABLE results ({columns}); {file.read_bytes().decode()} FROM results")


def read_html(text: str) -> Rows:
    """Parse HTML as a browser does."""
    (table,) = html5lib.parse(text, namespaceHTMLElements=False).iter("table")
    assert {one.tag for one in table.iter()} <= {"table", "thead", "tbody", "tr", "th", "td", "br", "em", "a"}
    for line_end in table.iter("br"):
        line_end.tail = "\n" + (line_end.tail or "")
    return [
        [None if cell.find("em") is not None else "".join(cell.itertext()) for cell in row]
        for row in table.iter("tr")
    ]


def read_markdown(file: Path) -> Rows:
    """Parse Markdown as GitHub does."""
    text = file.read_bytes().decode()
    return read_html(cmarkgfm.github_flavored_markdown_to_html(text, Options.CMARK_OPT_UNSAFE))


def read_latex(file: Path) -> Rows:
    _, _, body = file.read_bytes().decode().partition("\\hline\n")
    *rows, end = re.split(r" \\\\\n(?:\\hline\n)?", body)
    assert end == "\\end{tabular}\n"
    assert not any(re.match(r"\s*[\[*]", row) for row in rows)  # It would belong to the `\\` before it.
    known = get_default_latex_context_db()
    signs = {"greater": ">", "less": "<", "bar": "|", "asciicircum": "^"}
    known.add_context_category(
        "signs", [MacroTextSpec(f"text{name}", sign) for name, sign in signs.items()], prepend=True
    )
    read = LatexNodes2Text(known, strict_latex_spaces=True, keep_comments=True).latex_to_text
    return [[read(cell) for cell in row.split(" & ")] for row in rows]


def read_arrow(file: Path) -> Rows:
    with pa.OSFile(str(file)) as source:
        table = pa.ipc.open_file(source).read_all()
    columns = [column.to_pylist() for column in table.columns]
    return [table.column_names, *map(list, zip(*columns, strict=True))]


def on_lines(text: str) -> str:
    return "\n".join(map(show_controls, text.split("\n")))


READERS = {
    "csv": Reader(read_csv),
    "tsv": Reader(read_tsv),
    "json": Reader(lambda file: of_objects(json.loads(file.read_bytes()))),
    "jsonl": Reader(lambda file: of_objects(list(map(json.loads, file.read_text("utf-8").split("\n")[:-1])))),
    "insert": Reader(read_insert),
    "html": Reader(lambda file: read_html(file.read_bytes().decode()), on_lines),
    "markdown": Reader(read_markdown, lambda text: on_lines(text).strip(" "), "NULL"),
    "latex": Reader(read_latex, lambda text: show_controls(text.replace("\n", " ")), "NULL"),
    "parquet": Reader(lambda file: of_duckdb("FROM read_parquet(?)", file)),
    "arrow": Reader(read_arrow),
}
DRAWN = ("table", "box", "vertical")
"""Formats that nobody reads but people."""


@pytest.fixture(scope="module")
def shell() -> Iterator[Interpreter]:
    """Provide a shell on a database that has the rows in a table."""
    settings = Settings()
    with Database.open(shards=2) as database:
        interpreter = Interpreter(database, settings, Output(settings), None, run_command)
        columns = ", ".join(f"{quote_identifier(name)} VARCHAR" for name in NAMES)
        interpreter.session.execute(f"CREATE TABLE t ({columns}, number INTEGER) SHARD BY HASH (number)")
        insert = f"INSERT INTO t VALUES ({', '.join('?' * (WIDTH + 1))})"
        for at, row in enumerate(ROWS):
            interpreter.session.execute(insert, [*row, at])
        yield interpreter
        interpreter.close()


@pytest.mark.slow
@pytest.mark.parametrize("name", [*FORMATS, *BINARY_FORMATS])
def test_every_string_round_trips_or_is_displayed_literally(
    shell: Interpreter, tmp_path: Path, name: str
) -> None:
    file, by_values = tmp_path / "rows", tmp_path / "by_values"
    shell.settings.format = name
    shell.run_text(f"SELECT * EXCLUDE (number) FROM t ORDER BY number \\g {file}")
    files = [file]
    if name in FORMATS:  # A few rows take another way through a format than those for a file.
        text = render(name, [Column(one, "VARCHAR") for one in NAMES], [tuple(row) for row in ROWS])
        by_values.write_text(text, newline="")
        files.append(by_values)
    for written in files:
        if name in DRAWN:
            text = written.read_bytes().decode()
            assert not CONTROLS.search(text.replace("\n", ""))
            assert name == "vertical" or len(text.splitlines()) - len(ROWS) in (2, 4)
            continue
        reader = READERS[name]
        for found, row in zip(reader.read(written), [list(NAMES), *ROWS], strict=True):
            assert found == [reader.null if text is None else reader.shows(text) for text in row]


@pytest.mark.parametrize(
    ("options", "name"),
    [
        ("FORMAT csv", "csv"),
        ("FORMAT json", "jsonl"),
        ("FORMAT json, ARRAY true", "json"),
        ("FORMAT parquet", "parquet"),
    ],
)
def test_every_string_round_trips_through_copy(
    shell: Interpreter, tmp_path: Path, options: str, name: str
) -> None:
    shell.run_text(
        f"\\copy (SELECT * EXCLUDE (number) FROM t ORDER BY number) TO {tmp_path}/rows ({options})"
    )
    assert READERS[name].read(tmp_path / "rows") == [list(NAMES), *ROWS]


def test_csv_for_spreadsheets_has_no_formula_and_all_texts(shell: Interpreter, tmp_path: Path) -> None:
    file = tmp_path / "rows"
    shell.settings.format, shell.settings.formulas = "csv", False
    shell.run_text(f"SELECT * EXCLUDE (number) FROM t ORDER BY number \\g {file}")
    shell.settings.formulas = True
    found = read_csv(file)
    assert not [text for row in found for text in row if text and text[0] in "=+-@\t\r\n"]
    (pattern,) = re.findall(r"regexp_replace\(.*?'(\^.*)', '\\1'\)", PAGE.read_text())
    texts_again = f"regexp_replace(unnest(?::VARCHAR[]), '{pattern}', '\\1')"
    with duckdb.connect() as plain:
        again = [
            [text for (text,) in plain.execute(f"SELECT {texts_again}", [row]).fetchall()] for row in found
        ]
    assert again == [list(NAMES), *ROWS]


@pytest.mark.parametrize("name", FORMATS)
def test_strings_cannot_inject_terminal_escapes(
    shell: Interpreter, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    steering = "\x1b[2J\x9b2J\x07\r\x85\u202e"
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (50, 200))
    with os.fdopen(theirs, "w") as terminal:
        monkeypatch.setattr("sys.stdout", terminal)
        shell.settings.format = name
        shell.run_text(f"SELECT '{steering}' AS \"{steering}\"")
        written = os.read(ours, 65_536).decode()
    os.close(ours)
    seen = re.sub("\x1b\\[[\\d;]*m|\r?\n", "", written)  # Colours, and the terminal's line ends.
    assert "[2J" in seen
    assert not CONTROLS.search(seen)
