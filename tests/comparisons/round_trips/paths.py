"""The round-trip tests transfer values by these export and import methods.

Each is a function that copies the table `t (id INTEGER, v …)` with all its rows from one database to another.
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
    """This class records why a value was rejected. `state` is the SQLSTATE, or `driver` for a client error."""

    state: str
    message: str


@dataclass(frozen=True)
class Transfer:
    """This class describes one transfer of the table `t` from `source` to the empty database `target`.

    `folder` is an empty directory for files, and `kind` is the type of the column `v`. `refused` has the rejected rows
    by ID, if the transfer method can identify them.
    """

    source: Database
    target: Database
    folder: Path
    kind: str
    refused: dict[int, Refusal] = field(default_factory=dict)

    def leave(self, *statements: str) -> None:
        """Run statements on the source database."""
        _run(self.source, statements)

    def arrive(self, *statements: str) -> None:
        """Run statements on the target database."""
        _run(self.target, statements)

    def count(self) -> int:
        """Return the number of rows in the source table, whose IDs count from 0."""
        with self.source.session() as session:
            return int(session.execute("SELECT count(*) FROM t").fetchall()[0][0])

    def make_target(self) -> None:
        """Create the empty table in the target database."""
        self.arrive(f"CREATE TABLE t (id INTEGER, v {self.kind})")


TransferMethod = Callable[[Transfer], None]


def _run(database: Database, statements: tuple[str, ...]) -> None:
    with database.session() as session:
        for sql in statements:
            run(session, sql)


def run(session: Session, sql: str) -> None:
    """Run a statement and discard its result."""
    session.execute(sql).close()


def by_export(options: str) -> TransferMethod:
    """Return a function that transfers the table by EXPORT DATABASE with these options, and IMPORT DATABASE."""

    def go(transfer: Transfer) -> None:
        transfer.leave(f"EXPORT DATABASE '{transfer.folder}/all' ({options})")
        transfer.arrive(f"IMPORT DATABASE '{transfer.folder}/all'")

    return go


def by_copy(writing: str, reading: str) -> TransferMethod:
    """Return a function that transfers the table by COPY TO and COPY FROM, each with its own options."""

    def go(transfer: Transfer) -> None:
        transfer.make_target()
        transfer.leave(f"COPY t TO '{transfer.folder}/t' ({writing})")
        transfer.arrive(f"COPY t FROM '{transfer.folder}/t' ({reading})")

    return go


def by_database_file(transfer: Transfer) -> None:
    """Transfer the table into a DuckDB file and out again with COPY FROM DATABASE."""
    attach = f"ATTACH '{transfer.folder}/all.duckdb' AS aside"
    transfer.leave(attach, "COPY FROM DATABASE memory TO aside", "DETACH aside")
    transfer.arrive(attach, "COPY FROM DATABASE aside TO memory", "DETACH aside")


def by_dump(transfer: Transfer) -> None:
    """Transfer the table by running the output of the shell's `.dump` on the target database."""
    printed = io.StringIO()
    with redirect_stdout(printed):
        shell = _shell(transfer.source)
        run_command(shell, ".dump")
        shell.close()
    shell = _shell(transfer.target)
    try:
        shell.run_text(printed.getvalue())
    finally:
        shell.close()


def _shell(database: Database) -> Interpreter:
    settings = Settings(quiet=True)
    return Interpreter(database, settings, Output(settings), None, run_command)


METHODS: dict[str, TransferMethod] = {
    "parquet": by_export("FORMAT parquet"),
    "csv": by_export("FORMAT csv"),
    "json": by_export("FORMAT json"),
    "dump": by_dump,
    "database": by_database_file,
    "copy-parquet": by_copy("FORMAT parquet", "FORMAT parquet"),
    "copy-csv": by_copy("FORMAT csv", "FORMAT csv, allow_quoted_nulls false"),
    "copy-json": by_copy("FORMAT json", "FORMAT json"),
}
"""As in DuckDB, COPY … FROM reads a quoted empty string as NULL unless allow_quoted_nulls is false."""
