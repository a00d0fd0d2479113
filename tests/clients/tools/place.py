"""Where a tool works: a database of some server, and a folder for its project.

A tool's run is a generator that checks what each step has done, and then yields the step's name. So the same run is a
test, and a benchmark of duckraft beside PostgreSQL.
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
    """options: as libpq takes them."""

    host: str
    port: int
    user: str
    database: str
    options: str
    folder: Path

    @property
    def url(self) -> str:
        """For SQLAlchemy, with its default driver."""
        query = f"?options={quote(self.options)}" if self.options else ""
        return f"postgresql://{self.user}@{self.host}:{self.port}/{self.database}{query}"

    def rows(self, sql: str) -> list[tuple[Any, ...]]:
        """Those of a statement, by a connection of its own."""
        with psycopg.connect(self.url, autocommit=True) as connection:
            cursor = connection.execute(sql.encode())
            return cursor.fetchall() if cursor.description else []

    def tables(self) -> list[str]:
        """The names of those in the schema `public`, in order."""
        listed = self.rows("SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'")
        return sorted(name for (name,) in listed)

    def write(self, files: Mapping[str, str]) -> None:
        """Put texts into the folder, by their paths."""
        for name, text in files.items():
            path = self.folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(dedent(text).lstrip("\n"))
            shutil.rmtree(path.parent / "__pycache__", ignore_errors=True)  # It goes by whole seconds.

    def run(self, *command: str, fails: bool = False, more: Mapping[str, str] | None = None) -> str:
        """What a program prints in the folder. fails: whether it must. more: for its environment."""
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
