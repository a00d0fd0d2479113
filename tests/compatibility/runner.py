"""One file of statements on one plain DuckDB and on a sharded database, each by its client for Python.

A line is what one call of `execute` gets; a line that begins with a blank goes on with the one before. Besides:

    # a comment
    error: statement      it must fail
    ok: statement         it must run; what it gives may differ, as plans and sizes do
    other: statement      on a second connection; `other error:` if it must fail there
    restart               both databases are closed, and opened again

`{dir}` is an empty directory, one for each side.
Promises: a file runs whole if each line fails on both sides or on neither, and gives the same columns, types and rows,
or changes as many. A file of which plain DuckDB does not do what it says is a fault of the file, and no result.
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
from tests.differential.harness import Answer, Failure, Outcome, difference

FILES = sorted((Path(__file__).parent / "files").glob("*.sql"))
SHARE_WANTED = 0.97
RESTART = "restart"

_MARKS = re.compile(r"(?:(other)\s*)?(error|ok)?:\s*")
_ORDERED = re.compile(r"\border by\b[^()]*$", re.IGNORECASE)
_CHANGE = re.compile(r"(?:.*;\s*)?(?:insert|update|delete|merge)\b[^;]*$", re.IGNORECASE | re.DOTALL)
_SAYS_NOTHING = ("Success", "Count")


class BadFileError(Exception):
    """Plain DuckDB does not do what a file says."""


@dataclass(frozen=True, slots=True)
class Line:
    """number: from 1. wanted: `error`, `ok`, or nothing for the same answer."""

    number: int
    sql: str
    wanted: str
    is_other: bool


def lines_of(text: str) -> Iterator[Line]:
    """The statements of a file."""
    for found in re.finditer(r"^[^#\s].*(?:\n .*)*", text, re.MULTILINE):
        marks = _MARKS.match(found[0])
        sql = found[0] if marks is None else found[0][marks.end() :]
        wanted, is_other = ("", False) if marks is None else (marks[2] or "", bool(marks[1]))
        yield Line(text.count("\n", 0, found.start()) + 1, sql, wanted, is_other)


class _Side:
    """A database with two connections. connect: opens it. duplicate: gives the second one."""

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
        if columns and not is_change and (len(columns) > 1 or columns[0][0] not in _SAYS_NOTHING):
            return Answer(columns, rows)
        count = rows[0] if rows else (cursor.rowcount,)
        return Answer((), (count,) if is_change else ())


def restarts(path: Path) -> bool:
    """Whether a file needs a database on disk."""
    return RESTART in path.read_text().splitlines()


def first_difference(
    path: Path, folder: Path, shards: int = 3, database: Database | None = None
) -> str | None:
    """What keeps a file from running whole; None if nothing does. Raises BadFileError.

    folder: an empty one. database: an empty one, for a file that does not restart; None for a new one.
    """
    lines, lasts = list(lines_of(path.read_text())), restarts(path)
    # DuckDB calls a database as its file is called.
    file, directory = (str(folder / "memory.db"), folder / "data") if lasts else (":memory:", None)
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
