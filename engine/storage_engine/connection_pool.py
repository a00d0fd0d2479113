"""This module pools connections to one shard, for work that belongs to no session."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ..storage import duck, settings, shard


class ConnectionPool:
    """This thread-safe pool lends connections that have the settings with which the WAL is replayed."""

    def __init__(self, instance: duck.Connection, number: int) -> None:
        self._instance = instance
        self._number = number
        self._idle: list[duck.Connection] = []

    @contextmanager
    def connect(self) -> Iterator[duck.Connection]:
        """Lend a connection. An exception closes it, which rolls its transaction back. Raises errors.Error."""
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = duck.cursor(self._instance)
            settings.apply_baseline(connection)
            shard.use(connection, self._number)
        try:
            yield connection
        except BaseException:
            connection.close()
            raise
        self._idle.append(connection)

    def close(self) -> None:
        """Close the idle connections."""
        while self._idle:
            self._idle.pop().close()
