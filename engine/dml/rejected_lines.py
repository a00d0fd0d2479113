"""COPY … FROM warns about the CSV lines that it skips with IGNORE_ERRORS."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from ..adapter import duck
from ..catalog.objects import Table
from ..errors import DataError, Notice
from ..gateway.connections import SessionConnections
from ..types import fold

_LINES = "duckraft_rejected_lines"
_FILES = "duckraft_rejected_files"
_REJECT_OPTIONS = {"store_rejects": "true", "rejects_table": f"'{_LINES}'", "rejects_scan": f"'{_FILES}'"}
_TRUE = frozenset({"true", "t", "1", "on", "yes"})
_FALSE = frozenset({"false", "f", "0", "off", "no"})


def is_on(option: str, value: str) -> bool:
    """Return the value of a Boolean option of COPY. Raises DataError."""
    text = fold(value.strip("'"))
    if text not in _TRUE | _FALSE:
        raise DataError(f"{option.upper()} requires a Boolean value", sqlstate="22023")
    return text in _TRUE


def with_rejects(kind: str, options: Mapping[str, str]) -> dict[str, str]:
    """Add the options that make DuckDB store skipped CSV lines, unless the user already stores them."""
    ignores_errors = fold(options.get("ignore_errors", "").strip("'")) in _TRUE
    is_stored = any(name == "store_rejects" or name.startswith("rejects_") for name in options)
    return (
        {**options, **_REJECT_OPTIONS}
        if kind == "csv" and ignores_errors and not is_stored
        else dict(options)
    )


@contextmanager
def report_rejects(
    connections: SessionConnections, table: Table, options: Mapping[str, str]
) -> Iterator[None]:
    """Warn how many lines were skipped by a block that reads a file with options from `with_rejects`."""
    connection = connections.gateway
    if options.get("rejects_table") != _REJECT_OPTIONS["rejects_table"]:
        yield
        return
    try:
        yield
        lines = f"SELECT DISTINCT file_id, line FROM temp.{_LINES}"
        count = duck.rows(connection, f"SELECT system.main.count(*) FROM ({lines})")[0][0]
        if count:
            first = f"SELECT line, error_message FROM temp.{_LINES} ORDER BY file_id ASC, line ASC LIMIT 1"
            line, why = duck.rows(connection, first)[0]
            connections.notices.append(
                Notice(
                    f"{count:,} {('line was' if count == 1 else 'lines were')} skipped while loading "
                    f'"{table.name}"',
                    sqlstate="01000",
                    detail=f"Line {line}: {why}",
                    hint="Use STORE_REJECTS true to save all skipped lines in the table reject_errors.",
                    severity="WARNING",
                )
            )
    finally:
        for name in (_LINES, _FILES):
            duck.drop_table(connection, f"temp.{name}")
