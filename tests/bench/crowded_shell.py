"""This program runs the interactive shell on a database with many tables, for `tests.bench.shell`.

The first argument is the table count. The tables exist only in the catalog, since creating ten thousand would take
minutes.
"""

from __future__ import annotations

import sys
from dataclasses import replace

from duckraft.engine.database import Database
from duckraft.shell.commands import run_command
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.prompt.loop import run_prompt
from duckraft.shell.settings import Settings


def database_with_tables(tables: int) -> Database:
    """Return an in-memory database whose catalog lists the tables `measurements_0`, `measurements_1`, …"""
    database = Database.open(shards=1)
    with database.session() as session:
        session.execute(
            "CREATE TABLE measurements_0"
            " (id INTEGER, station VARCHAR, measured_at TIMESTAMP, value DOUBLE, quality INTEGER)"
        )
    catalog = database.catalog
    (first,) = catalog.ready_tables()
    copies = [replace(first, name=f"measurements_{number}") for number in range(tables)]
    database.gateway.catalogs.publish(
        replace(catalog, version=catalog.version + 1, tables={copy.key: copy for copy in copies})
    )
    return database


def main() -> None:
    """Run the interactive shell until the user exits."""
    settings = Settings(quiet=True)
    with database_with_tables(int(sys.argv[1])) as database:
        shell = Interpreter(database, settings, Output(settings, interactive=True), None, run_command)
        run_prompt(shell)
        shell.close()


if __name__ == "__main__":
    main()
