"""A `Store` adapts a database under test: duckraft, or plain DuckDB for validating the oracles.

Both accept the same statements. Plain DuckDB ignores the sharding clause and the isolation level, and always provides
snapshot isolation.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

import duckdb

from duckraft.engine.adapter import duck
from duckraft.engine.cluster.distributed.transactions.deadlocks import break_deadlocks
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.types import Parameters, Row
from tests.engine.cluster.distributed.in_process import InProcess

from .history import Level

Execute = Callable[..., list[Row]]
"""This callable runs a statement with optional parameters and returns its rows. Raises errors.Error."""


class Store(Protocol):
    """A `Store` is a database that several threads use, each with its own session."""

    def connect(self) -> Execute:
        """Open a session, and return a function that runs statements in it."""
        ...

    def begin(self, level: Level) -> str:
        """Return the statement that begins a transaction at this isolation level."""
        ...

    def retryable(self, level: Level) -> frozenset[str]:
        """Return the SQLSTATEs after which a transaction at this isolation level may be retried."""
        ...

    def has_savepoints(self, level: Level) -> bool:
        """Return whether transactions at this isolation level support ROLLBACK TO SAVEPOINT."""
        ...

    def close(self) -> None:
        """Close the database and all its sessions."""
        ...


class Sharded:
    """This store is an embedded duckraft database, in memory or in a directory."""

    def __init__(self, path: Path | None, shards: int) -> None:
        self.database = Database.open(path, shards=shards)

    def connect(self) -> Execute:
        """Open a session, and return a function that runs statements in it."""
        session = self.database.session()

        def execute(sql: str, parameters: Parameters = None) -> list[Row]:
            result = session.execute(sql, parameters)
            return result.fetchall() if result.columns else []

        return execute

    def begin(self, level: Level) -> str:
        """Return `BEGIN ISOLATION LEVEL …` for this level."""
        return f"BEGIN ISOLATION LEVEL {level.sql}"

    def retryable(self, level: Level) -> frozenset[str]:
        """Return the SQLSTATEs to retry: deadlocks and, above READ COMMITTED, serialization failures."""
        return frozenset({"40P01"} if level <= Level.READ_COMMITTED else {"40001", "40P01"})

    def has_savepoints(self, level: Level) -> bool:
        """Return whether savepoints can be used, which is at every level but REPEATABLE READ."""
        return level is not Level.REPEATABLE_READ

    def close(self) -> None:
        """Close the database with its sessions."""
        self.database.close()


class Distributed(Sharded):
    """This store distributes its tables over replication groups, each of which is a database in this process."""

    def __init__(self, path: Path | None, groups: int) -> None:
        super().__init__(path and path / "home", 1)
        self._groups = {
            f"g{number}": Database.open(path and path / f"g{number}", shards=2) for number in range(groups)
        }
        self.database.gateway.groups = InProcess(self._groups)
        self._stop = threading.Event()
        self._deadlock_detector = threading.Thread(target=self._end_deadlocks)
        self._deadlock_detector.start()

    def connect(self) -> Execute:
        """Open a session, and return a function that runs SQL in it and distributes new tables over all groups."""
        execute = super().connect()

        def over_groups(sql: str, parameters: Parameters = None) -> list[Row]:
            made = f" ON GROUPS ({', '.join(self._groups)})" if sql.startswith("CREATE TABLE") else ""
            return execute(sql + made, parameters)

        return over_groups

    def close(self) -> None:
        """Stop the deadlock detector, and close all databases."""
        self._stop.set()
        self._deadlock_detector.join()
        super().close()
        for database in self._groups.values():
            database.close()

    def _end_deadlocks(self) -> None:
        session = self.database.session()
        while not self._stop.wait(0.5):
            break_deadlocks(session.context)


class Plain:
    """This store is a single plain DuckDB database."""

    def __init__(self, path: Path | None = None) -> None:
        self.connection = duckdb.connect(str(path) if path is not None else ":memory:")

    def connect(self) -> Execute:
        """Open a connection, and return a function that runs statements on it without their SHARD BY clause."""
        connection = self.connection.cursor()

        def execute(sql: str, parameters: Parameters = None) -> list[Row]:
            return duck.rows(connection, re.sub(r" SHARD BY .*", "", sql), parameters)

        return execute

    def begin(self, level: Level) -> str:
        """Return `BEGIN` for every level, since DuckDB always provides snapshot isolation."""
        return "BEGIN"

    def retryable(self, level: Level) -> frozenset[str]:
        """Return the SQLSTATEs to retry: write conflicts, and duplicate keys, which concurrent inserts cause."""
        return frozenset({"40001", "23505"})

    def has_savepoints(self, level: Level) -> bool:
        """Return False, since DuckDB has no savepoints."""
        return False

    def close(self) -> None:
        """Close the database."""
        self.connection.close()


def transaction(execute: Execute, begin: str | None, work: Callable[[], None]) -> Error | None:
    """Run `work` between the statement `begin` and COMMIT, or in autocommit mode if `begin` is None.

    Return None on success. On a database error, roll back and return the error.
    """
    committing = False
    try:
        if begin is not None:
            execute(begin)
        work()
        committing = True
        if begin is not None:
            execute("COMMIT")
    except Error as error:
        if begin is not None:
            try:
                execute("ROLLBACK")
            except Error as second:
                # A COMMIT that fails has ended the transaction.
                if not committing or second.sqlstate != "25P01":
                    raise
        return error
    return None
