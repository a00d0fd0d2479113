"""A file of statements runs on plain DuckDB and on a sharded database, through their Python clients.

Each line is passed to one `execute` call, and an indented line continues the previous one. There are also:

    # a comment
    error: statement      it must fail
    ok: statement         it must succeed, but its result may differ, as plans and sizes do
    other: statement      it runs on a second connection; use `other error:` if it must fail there
    restart               both databases are closed and reopened

`{dir}` stands for an empty directory, one for each database.

A file passes if each line fails on both databases, or gives the same columns, types and rows or the same affected row
count. If plain DuckDB does not behave as the file says, the file itself is invalid.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import duckdb

from duckraft.engine import dbapi
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, InternalError
from tests.comparisons.differential.harness import Answer, Failure, Outcome, difference

FILES = sorted((Path(__file__).parent / "files").glob("*.sql"))
MIN_PASS_RATE = 0.97
RESTART = "restart"

_MARKS = re.compile(r"(?:(other)\s*)?(error|ok)?:\s*")
_ORDERED = re.compile(r"\border by\b[^()]*$", re.IGNORECASE)
_CHANGE = re.compile(r"(?:.*;\s*)?(?:insert|update|delete|merge)\b[^;]*$", re.IGNORECASE | re.DOTALL)
_STATUS_COLUMNS = ("Success", "Count")


class BadFileError(Exception):
    """Plain DuckDB does not behave as a test file expects."""


@dataclass(frozen=True, slots=True)
class Line:
    """A `Line` is a statement with its 1-based line `number`. `wanted` is `error`, `ok`, or "" for equal results."""

    number: int
    sql: str
    wanted: str
    is_other: bool


def lines_of(text: str) -> Iterator[Line]:
    """Parse a test file, and yield its statements with their expected outcomes."""
    for found in re.finditer(r"^[^#\s].*(?:\n .*)*", text, re.MULTILINE):
        marks = _MARKS.match(found[0])
        sql = found[0] if marks is None else found[0][marks.end() :]
        wanted, is_other = ("", False) if marks is None else (marks[2] or "", bool(marks[1]))
        yield Line(text.count("\n", 0, found.start()) + 1, sql, wanted, is_other)


class _Side:
    """This is one of the compared databases. `connect` opens its first connection, and `duplicate` the second."""

    def __init__(self, folder: Path, connect: Callable[[], Any], duplicate: Callable[[Any], Any]) -> None:
        folder.mkdir(parents=True)
        self._folder, self._connect, self._duplicate = folder, connect, duplicate
        self._open()

    def _open(self) -> None:
        self._first = self._connect()
        self._other = self._duplicate(self._first)

    def close(self) -> None:
        self._other.close()
        self._first.close()

    def ask(self, line: Line) -> Outcome:
        if line.sql == RESTART:
            self.close()
            self._open()
            return Answer((), ())
        connection = self._other if line.is_other else self._first
        try:
            cursor = connection.execute(line.sql.replace("{dir}", str(self._folder)))
            columns = tuple((str(one[0]), str(one[1])) for one in cursor.description or ())
            rows = tuple(cursor.fetchall()) if columns else ()
        except (duckdb.Error, Error) as error:
            return Failure(str(error).split("\n")[0], crashed=isinstance(error, InternalError))
        is_change = _CHANGE.match(line.sql) is not None and "RETURNING" not in line.sql.upper()
        if columns and not is_change and (len(columns) > 1 or columns[0][0] not in _STATUS_COLUMNS):
            return Answer(columns, rows)
        count = rows[0] if rows else (cursor.rowcount,)
        return Answer((), (count,) if is_change else ())


def restarts(path: Path) -> bool:
    """Return whether a test file has a `restart` line, and so needs a database on disk."""
    return RESTART in path.read_text().splitlines()


def first_difference(
    path: Path, folder: Path, shards: int = 3, database: Database | None = None
) -> str | None:
    """Run a test file on DuckDB and duckraft, and describe their first difference, or return None if it passes.

    `folder` must be empty. `database` is an empty one to reuse for a file that does not restart, or None for a new one.
    Raises BadFileError.
    """
    lines, is_on_disk = list(lines_of(path.read_text())), restarts(path)
    # DuckDB names a database after its file.
    file, directory = (str(folder / "memory.db"), folder / "data") if is_on_disk else (":memory:", None)
    plain = _Side(
        folder / "plain", lambda: duckdb.connect(file, config={"threads": 2}), lambda one: one.cursor()
    )
    connect = (
        partial(dbapi.connect, directory, shards=shards, threads=2)
        if database is None
        else partial(dbapi.Connection, database, owns=False)
    )
    sharded = _Side(folder / "sharded", connect, dbapi.Connection.duplicate)
    with closing(plain), closing(sharded):
        for line in lines:
            expected = plain.ask(line)
            if isinstance(expected, Failure) != (line.wanted == "error"):
                raise BadFileError(f"{path.name}:{line.number}: {line.sql}\n  plain DuckDB: {expected}")
            got = sharded.ask(line)
            if line.wanted == "ok" and isinstance(got, Answer):
                continue
            found = difference(expected, got, ordered=_ORDERED.search(line.sql) is not None)
            if found is not None:
                sides = f"plain DuckDB: {expected}\n  duckraft:     {got}"
                return f"{path.name}:{line.number}: {found}\n  {line.sql}\n  {sides}"
    return None
