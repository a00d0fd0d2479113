"""Files of this machine, read by a small database of their own: for one on a server, which cannot see them.

Promises: a file is read, refused and spoken of as by COPY in a database here.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from duckraft.engine.database import Database
from duckraft.engine.errors import Notice
from duckraft.engine.session import Session
from duckraft.engine.types import Column, Row, quote_identifier, quote_string

_ROWS_AT_ONCE = 2048


class LocalFile:
    """A file, with the options of a COPY … FROM. notices: what there was to tell when it was read."""

    def __init__(self, path: str, options: str = "") -> None:
        self._path = quote_string(path)
        self._options = options
        self.notices: list[Notice] = []

    def columns(self, skip: int | None = None) -> list[Column]:
        """Return the names and types that are found in it. Raises errors.Error.

        skip: for a CSV file, the number of lines above its header; None to go by the end of its name.
        """
        title = f", skip = {skip}, header = true" if skip else ""
        source = self._path if skip is None else f"read_csv({self._path}, skip_blank_lines = true{title})"
        with self._session() as session:
            return list(session.execute(f"FROM {source} LIMIT 0").columns)

    def rows(self, columns: Sequence[Column], batch_rows: int) -> Iterator[list[Row]]:
        """Its rows, batch by batch, with these columns. Raises errors.Error."""
        return self._read(columns, "*", batch_rows)

    def texts(self, columns: Sequence[Column], batch_characters: int) -> Iterator[list[str]]:
        """As `rows`, but each row is a JSON array of its values' texts, and a batch has about so many characters."""
        texts = ", ".join(f"CAST({quote_identifier(column.name)} AS VARCHAR)" for column in columns)
        batch: list[str] = []
        size = 0
        for rows in self._read(columns, f"CAST(to_json([{texts}]) AS VARCHAR)", _ROWS_AT_ONCE):
            for (row,) in rows:
                if batch and size + len(row) > batch_characters:
                    yield batch
                    batch, size = [], 0
                batch.append(row)
                size += len(row)
        if batch:
            yield batch

    def _read(self, columns: Sequence[Column], selected: str, batch_rows: int) -> Iterator[list[Row]]:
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
        with Database.open(shards=1, threads=1) as database, database.session() as session:
            yield session
