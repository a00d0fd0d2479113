"""Rows that a program gives one by one, and that go into their table together."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from ..types import quote_identifier
from .exceptions import InvalidInputException
from .relations import pieces

if TYPE_CHECKING:
    from .connection import Connection


class Appender:
    """Keeps rows in memory until `flush`, or the end of a `with` block that has not raised. Raises errors.Error."""

    def __init__(self, connection: Connection, table: str, columns: Sequence[str] | None) -> None:
        self._connection = connection
        listed = ", ".join(map(quote_identifier, columns or connection.table(table).columns))
        self._width = len(pieces.listed(listed))
        self._insert = (
            f"INSERT INTO {pieces.quoted(table)} ({listed}) VALUES ({', '.join('?' * self._width)})"
        )
        self._rows: list[Sequence[Any]] = []

    def append_row(self, *values: Any) -> None:
        """One more row: a value for each column."""
        if len(values) != self._width:
            raise InvalidInputException(f"a row has {self._width} values, not {len(values)}")
        self._rows.append(values)

    def append_rows(self, rows: Iterable[Sequence[Any]]) -> None:
        """Several more."""
        for row in rows:
            self.append_row(*row)

    def flush(self) -> None:
        """Insert the rows that wait, all or none. After an error they still wait, until `clear`."""
        if self._rows:
            self._connection.executemany(self._insert, self._rows)
            self.clear()

    def clear(self) -> None:
        """Forget the rows that wait."""
        self._rows = []

    def __enter__(self) -> Appender:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.flush()
