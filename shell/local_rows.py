"""Local files are read with a scratch database, on behalf of a server that cannot see them.

Parsing, errors and notices are the same as for COPY in an embedded database.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from duckraft.engine.api import Database, Session
from duckraft.engine.errors import Notice
from duckraft.engine.types import Column, Row, quote_identifier, quote_string

_FETCH_ROWS = 2048


class LocalFile:
    """A `LocalFile` is a file with its COPY FROM options. `notices` collects the notices from reading it."""

    def __init__(self, path: str, options: str = "") -> None:
        self._path = quote_string(path)
        self._options = options
        self.notices: list[Notice] = []

    def columns(self, skip: int | None = None, delimiter: str | None = None) -> list[Column]:
        """Return the column names and types detected in the file. Raises errors.Error.

        `skip` is the number of lines before the header of a CSV file. With None, the file's extension selects the
        format.
        """
        options = f", skip = {skip}, header = true" if skip else ""
        options += f", delim = {quote_string(delimiter)}" if delimiter else ""
        source = self._path if skip is None else f"read_csv({self._path}, skip_blank_lines = true{options})"
        with self._session() as session:
            return list(session.execute(f"FROM {source} LIMIT 0").columns)

    def rows(self, columns: Sequence[Column], batch_rows: int) -> Iterator[list[Row]]:
        """Yield the file's rows in batches, parsed as `columns`. Raises errors.Error."""
        return self._read(columns, "*", batch_rows)

    def texts(self, columns: Sequence[Column], batch_characters: int) -> Iterator[list[str]]:
        """Yield batches of about `batch_characters` characters, with each row as a JSON array of strings."""
        texts = ", ".join(f"CAST({quote_identifier(column.name)} AS VARCHAR)" for column in columns)
        batch: list[str] = []
        size = 0
        for rows in self._read(columns, f"CAST(to_json([{texts}]) AS VARCHAR)", _FETCH_ROWS):
            for (row,) in rows:
                if batch and size + len(row) > batch_characters:
                    yield batch
                    batch, size = [], 0
                batch.append(row)
                size += len(row)
        if batch:
            yield batch

    def _read(self, columns: Sequence[Column], selected: str, batch_rows: int) -> Iterator[list[Row]]:
        """COPY the file into a scratch table, and yield batches of the select list `selected` over its rows."""
        with self._session() as session:
            types = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in columns)
            session.execute(f"CREATE TEMP TABLE rows ({types})")
            session.execute(f"COPY rows FROM {self._path} {self._options}")
            self.notices += session.take_notices()
            result = session.execute(f"SELECT {selected} FROM rows")
            while rows := result.fetchmany(batch_rows):
                yield rows

    @contextmanager
    def _session(self) -> Iterator[Session]:
        """Yield a session on a scratch in-memory database, which is discarded afterwards."""
        with Database.open(shards=1, threads=1) as database, database.session() as session:
            yield session
