"""POST /v1/tables/NAME decodes and spools its whole body, and then writes it with one statement.

No lock is held until that statement, so that a slow client cannot block DDL.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from typing import IO

from duckraft.engine.api import (
    LOAD_OPTIONS,
    Presence,
    Session,
    Target,
    formats,
    load_options,
    load_sql,
    screening,
    writable_target,
)
from duckraft.engine.data_api import BatchAction
from duckraft.engine.errors import DataError, Error, IntegrityError, ProgrammingError

from ..spool import Spool
from .columnar import columnar_fields
from .csv_records import csv_fields
from .json_records import json_fields
from .messages import ARROW, CSV, JSON, NDJSON, PARQUET, RecordError, Request, Response, too_large_error

MEDIA_TYPES = (NDJSON, JSON, CSV, PARQUET, ARROW)
ACTIONS = {
    "error": BatchAction.INSERT,
    "ignore": BatchAction.IGNORE,
    "replace": BatchAction.REPLACE,
    "update": BatchAction.UPSERT,
}
_MAX_EXPANSION = 8
"""A short record becomes a row with all columns, so the spool has a limit of its own."""


class Load:
    """A `Load` checks all that it can before the body is received. Raises errors.Error."""

    def __init__(self, session: Session, request: Request, table: str, limit_bytes: int) -> None:
        request.check_options("delimiter", *LOAD_OPTIONS)
        self._session, self._request, self._limit_bytes = session, request, limit_bytes
        self._media_type = request.media_type(*MEDIA_TYPES)
        self._action = ACTIONS[request.choice("on_conflict", ACTIONS)]
        delimiter = request.options.get("delimiter")
        self._delimiter = "" if delimiter is None else formats.checked_delimiter(delimiter)
        self._options = load_options(request.options)
        if self._media_type == CSV:  # Spreadsheets write dates in the order of their locale.
            self._options = replace(self._options, ambiguous_marks="./-")
        self._directory = session.context.gateway.scratch.path
        self._overwrites = self._action in (BatchAction.REPLACE, BatchAction.UPSERT)
        if self._options.version_column and not self._overwrites:
            raise ProgrammingError("version_column requires on_conflict=replace or update", sqlstate="22023")
        self._table = table
        self._target = self._current_target()

    def run(self, body: IO[bytes]) -> Response:
        """Load a body into the table as it is now, and again if DDL makes that attempt fail. Raises errors.Error."""
        self._target = self._current_target()
        while True:
            try:
                return self._attempt(body)
            except DataError, IntegrityError, ProgrammingError, RecordError:
                tried, self._target = self._target, self._current_target()
                if self._target.table == tried.table:
                    raise

    def _current_target(self) -> Target:
        """Return the description of the table after all acknowledged DDL, and check that the load can write it."""
        self._session.catch_up()
        target = writable_target(self._session.context, self._table)
        if self._overwrites:
            target.check_has_key(f"on_conflict={self._request.options['on_conflict']}")
            target.version_position(self._options)
        return target

    def _attempt(self, body: IO[bytes]) -> Response:
        """Decode and write the body for one version of the table."""
        with closing(Spool(self._directory)) as spool:
            try:
                return self._request.write(self._session, body, lambda: self._write(body, spool))
            except (DataError, IntegrityError) as error:
                raise self._located(error, spool) from None

    def _write(self, body: IO[bytes], spool: Spool) -> int:
        """Write the rows of the body, and return their count."""
        faults, presence, size_bytes, target = formats.Faults(), Presence(), 0, self._target
        for fields in self._fields(body, faults):
            rows = target.stage(self._session.context, fields, self._options, presence, faults)
            if faults:
                raise RecordError(min(faults), faults[min(faults)])
            if (size_bytes := size_bytes + rows.nbytes) > _MAX_EXPANSION * self._limit_bytes:
                raise too_large_error("the decoded body", _MAX_EXPANSION * self._limit_bytes)
            spool.add(rows)
        if not spool.count:
            return 0
        staged = spool.rows()
        sql = load_sql(target, staged.schema, presence, self._options, self._action)
        return self._session.execute(sql, rows=staged, written=sql).rowcount

    def _fields(self, body: IO[bytes], faults: formats.Faults) -> Iterator[formats.Fields]:
        """Decode the body, a part at a time."""
        target, options, media_type = self._target, self._options, self._media_type
        if media_type in (NDJSON, JSON):
            return json_fields(body, target, options, faults, has_lines=media_type == NDJSON)
        if media_type == CSV:
            return csv_fields(
                body, target, options, faults, delimiter=self._delimiter, charset=self._request.charset
            )
        return columnar_fields(body, target, options, self._limit_bytes, self._directory)

    def _located(self, error: Error, spool: Spool) -> Error:
        """Return the error of the first bad line, or `error` if the user's own queries find none."""
        faults, inserts = formats.Faults(), self._action is BatchAction.INSERT
        with suppress(Error):
            for rows in spool.reader() if spool.count else ():
                screening.find_bad_values(self._session, self._target, rows, faults)
                if error.sqlstate in screening.KEY_VIOLATIONS:
                    screening.find_bad_keys(self._session, self._target, rows, faults, inserts=inserts)
                if faults:
                    return RecordError(min(faults), faults[min(faults)])
        return error
