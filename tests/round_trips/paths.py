"""The roads on which values leave a database and come back: a function each, by its name in the table.

A road finds the table `t (id INTEGER, v …)` in one database and makes it in another, with all rows.
"""

from __future__ import annotations

import io
from collections.abc import Callable
from contextlib import redirect_stdout
from dataclasses import dataclass, field
from pathlib import Path

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.shell.commands.registry import run_command
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings


@dataclass(frozen=True)
class Refusal:
    """Why a value was not taken. state: the SQLSTATE, or `driver` where no server said it."""

    state: str
    message: str


@dataclass(frozen=True)
class Journey:
    """source: has the table. target: is empty. folder: an empty one, for files. kind: the type of the column `v`.

    refused: by their `id`, the rows that a road left out, where it can tell them from the others.
    """

    source: Database
    target: Database
    folder: Path
    kind: str
    refused: dict[int, Refusal] = field(default_factory=dict)

    def leave(self, *statements: str) -> None:
        """Run statements where the table is."""
        _run(self.source, statements)

    def arrive(self, *statements: str) -> None:
        """Run statements where it is to be."""
        _run(self.target, statements)

    def count(self) -> int:
        """How many rows there are; their `id` counts from 0."""
        with self.source.session() as session:
            return int(session.execute("SELECT count(*) FROM t").fetchall()[0][0])

    def make_target(self) -> None:
        """Make the table where it is to be, empty."""
        self.arrive(f"CREATE TABLE t (id INTEGER, v {self.kind})")


Road = Callable[[Journey], None]


def _run(database: Database, statements: tuple[str, ...]) -> None:
    with database.session() as session:
        for sql in statements:
            run(session, sql)


def run(session: Session, sql: str) -> None:
    """Run a statement to its end."""
    session.execute(sql).close()


def exported(options: str) -> Road:
    """EXPORT DATABASE and IMPORT DATABASE."""

    def go(journey: Journey) -> None:
        journey.leave(f"EXPORT DATABASE '{journey.folder}/all' ({options})")
        journey.arrive(f"IMPORT DATABASE '{journey.folder}/all'")

    return go


def copied(writing: str, reading: str) -> Road:
    """COPY TO and COPY FROM, with these options."""

    def go(journey: Journey) -> None:
        journey.make_target()
        journey.leave(f"COPY t TO '{journey.folder}/t' ({writing})")
        journey.arrive(f"COPY t FROM '{journey.folder}/t' ({reading})")

    return go


def through_a_file(journey: Journey) -> None:
    """COPY FROM DATABASE into a file of DuckDB's, and out of it."""
    attach = f"ATTACH '{journey.folder}/all.duckdb' AS aside"
    journey.leave(attach, "COPY FROM DATABASE memory TO aside", "DETACH aside")
    journey.arrive(attach, "COPY FROM DATABASE aside TO memory", "DETACH aside")


def dumped(journey: Journey) -> None:
    """`.dump` of the shell, and its script."""
    printed = io.StringIO()
    with redirect_stdout(printed):
        shell = _shell(journey.source)
        run_command(shell, ".dump")
        shell.close()
    shell = _shell(journey.target)
    try:
        shell.run_text(printed.getvalue())
    finally:
        shell.close()


def _shell(database: Database) -> Interpreter:
    settings = Settings(quiet=True)
    return Interpreter(database, settings, Output(settings), None)


ROADS: dict[str, Road] = {
    "parquet": exported("FORMAT parquet"),
    "csv": exported("FORMAT csv"),
    "json": exported("FORMAT json"),
    "dump": dumped,
    "database": through_a_file,
    "copy-parquet": copied("FORMAT parquet", "FORMAT parquet"),
    "copy-csv": copied("FORMAT csv", "FORMAT csv, allow_quoted_nulls false"),
    "copy-json": copied("FORMAT json", "FORMAT json"),
}
"""COPY … FROM takes an empty text in quotes for NULL unless it is told otherwise, as in DuckDB."""
