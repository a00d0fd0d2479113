"""Each tool gets a database on a server, and a directory for its project.

A tool's `run` is a generator that checks each step's result, and then yields the step's name. It therefore serves both
as a test and as a benchmark against PostgreSQL.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from textwrap import dedent
from typing import Any
from urllib.parse import quote

import psycopg

from tests.clients.programs import environment

Steps = Iterator[str]

DIALECT = "-c dialect=postgresql"
"""All that a tool is told about duckraft."""


@dataclass(frozen=True, slots=True)
class Place:
    """A `Place` is a tool's database and project directory. `options` is in libpq's format."""

    host: str
    port: int
    user: str
    database: str
    options: str
    folder: Path

    @property
    def url(self) -> str:
        """Return the URL for SQLAlchemy's default driver."""
        query = f"?options={quote(self.options)}" if self.options else ""
        return f"postgresql://{self.user}@{self.host}:{self.port}/{self.database}{query}"

    def rows(self, sql: str) -> list[tuple[Any, ...]]:
        """Run a statement on a new connection, and return its rows."""
        with psycopg.connect(self.url, autocommit=True) as connection:
            cursor = connection.execute(sql.encode())
            return cursor.fetchall() if cursor.description else []

    def tables(self) -> list[str]:
        """Return the sorted names of the tables in the schema `public`."""
        listed = self.rows("SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'")
        return sorted(name for (name,) in listed)

    def write(self, files: Mapping[str, str]) -> None:
        """Write files into the project directory, given their contents by path."""
        for name, text in files.items():
            path = self.folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(dedent(text).lstrip("\n"))
            shutil.rmtree(path.parent / "__pycache__", ignore_errors=True)  # It goes by whole seconds.

    def run(self, *command: str, fails: bool = False, more: Mapping[str, str] | None = None) -> str:
        """Run a program in the project directory, and return its output. `fails` says whether it must fail, and
        `more` adds environment variables.
        """
        done = subprocess.run(
            command,
            cwd=self.folder,
            env={**environment(), **(more or {})},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=300,
        )
        assert bool(done.returncode) == fails, done.stdout
        return done.stdout
