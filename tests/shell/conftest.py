"""The shell's tests share fixtures for a database and an interpreter."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.shell.commands import run_command
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings


@pytest.fixture
def database(database_with) -> Database:
    """Return an empty in-memory database with two shards."""
    return database_with(None, shards=2)


@pytest.fixture
def shell(database: Database) -> Iterator[Interpreter]:
    """Yield a shell interpreter on the test database. It prints to the standard streams, which capsys captures."""
    settings = Settings()
    interpreter = Interpreter(database, settings, Output(settings), None, run_command)
    yield interpreter
    interpreter.close()
