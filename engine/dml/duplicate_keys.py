"""Reports duplicate keys in an upsert's input, because DuckDB silently keeps only the first row of each."""

from __future__ import annotations

from collections.abc import Sequence

from ..adapter import duck
from ..catalog.objects import Table
from ..errors import DataError, Notice
from ..gateway.connections import SessionConnections
from ..types import quote_identifier


def count_duplicates(connection: duck.Connection, rows: str, columns: Sequence[str]) -> int:
    """Count the rows of a relation that repeat an earlier row's key `columns`. Keys with a NULL are ignored."""
    keys = [quote_identifier(name) for name in columns]
    known = " AND ".join(f"{key} IS NOT NULL" for key in keys)
    groups = (
        f"SELECT system.main.count(*) AS n FROM {rows} WHERE {known} GROUP BY {', '.join(keys)} HAVING n > 1"
    )
    count: int = duck.rows(connection, f"SELECT coalesce(system.main.sum(n - 1), 0) FROM ({groups})")[0][0]
    return int(count)


def report_duplicates(
    connections: SessionConnections, table: Table, columns: Sequence[str], skipped: int
) -> None:
    """Warn that `skipped` rows were skipped as duplicates of the key `columns`.

    Raises DataError (21000) instead if the session wants PostgreSQL's behavior.
    """
    if not skipped:
        return
    if connections.has_strict_upserts:
        raise repeated_key_error()
    key = ", ".join(columns)
    rows = "1 row was" if skipped == 1 else f"{skipped:,} rows were"
    connections.notices.append(
        Notice(
            f'{rows} not written to "{table.name}": only the first row is used when a statement has '
            f"duplicate values of key ({key})",
            sqlstate="01000",
            hint=f"Remove the duplicates, for example with SELECT DISTINCT ON ({key}) … ORDER BY {key}, newest "
            "DESC.",
            severity="WARNING",
        )
    )


def repeated_key_error() -> DataError:
    """Return PostgreSQL's error for an upsert whose input has the same key twice."""
    return DataError(
        "ON CONFLICT DO UPDATE command cannot affect row a second time",
        sqlstate="21000",
        hint="Ensure that no rows proposed for insertion within the same command have duplicate constrained values.",
    )
