"""These helpers provide a database with an archive, for tests of the SQL commands that use the archive."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from duckraft.engine.types import Row


@dataclass(frozen=True)
class Archived:
    """This bundles a database, a session of its embedding program, and the location of its archive."""

    database: Database
    session: Session
    location: Path

    def run(self, *statements: str) -> list[Row]:
        """Run statements in order, and return the rows of the last."""
        return [self.session.execute(sql).fetchall() for sql in statements][-1]

    def user(self, name: str) -> Session:
        """Open a session for a user as a remote client."""
        return self.database.session(Client(user=name, protocol="postgres"))

    def told(self) -> list[str]:
        """Return the messages of the session's notices since the last call."""
        return [notice.message for notice in self.session.take_notices()]


@contextmanager
def archived_in(folder: Path) -> Iterator[Archived]:
    """Yield a new database with an archive that has its first base backup."""
    with Database.open(folder / "data", shards=2, threads=2) as database:
        database.backups.configure(str(folder / "archive"))
        yield Archived(database, database.session(), folder / "archive")


def now() -> str:
    """Return the current time as an SQL string literal."""
    return f"'{datetime.now(UTC)}'"


def error_of(session: Session, sql: str) -> Error:
    """Return the error that a statement must raise."""
    with pytest.raises(Error) as caught:
        session.execute(sql).fetchall()
    return caught.value
