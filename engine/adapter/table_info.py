"""A DuckDB table is inspected for the column details that DESCRIBE omits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..errors import ProgrammingError
from ..types import fold, quote_identifier
from . import duck

_TRIAL = '"duckraft generated columns"'


def generated_columns(
    connection: duck.Connection, table: str, described: Sequence[tuple[Any, ...]]
) -> dict[str, str]:
    """Return the expressions of a table's generated columns, by column name.

    `pragma_table_info` lists them as defaults, whereas DESCRIBE, whose rows are in `described`, does not.
    """
    without = {row[0] for row in described if row[4] is None}
    # duckdb_columns() would scan the columns of all tables.
    listed = duck.rows(
        connection,
        "SELECT name, dflt_value FROM system.main.pragma_table_info(?) WHERE dflt_value IS NOT NULL",
        [table],
    )
    return {name: expression for name, expression in listed if name in without}


def unstable_columns(connection: duck.Connection, table: str) -> set[str]:
    """Return the folded names of the generated columns that may differ between sessions, as by their time zones.

    These are the ones that DuckDB refuses to index for that reason. The connection must be outside a transaction.
    """
    described = duck.rows(connection, f"DESCRIBE {table}")
    if not (generated := generated_columns(connection, table, described)):
        return set()
    columns = ", ".join(
        f"{quote_identifier(name)} {kind}" + (f" AS ({generated[name]})" if name in generated else "")
        for name, kind, *_ in described
    )
    duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {_TRIAL} ({columns})")
    try:
        return {fold(name) for name in generated if _is_unstable(connection, quote_identifier(name))}
    finally:
        duck.drop_table(connection, f"temp.{_TRIAL}")


def _is_unstable(connection: duck.Connection, column: str) -> bool:
    """Return whether DuckDB refuses an index on an expression of a column of the trial table."""
    try:
        duck.execute(connection, f"CREATE INDEX {column} ON temp.{_TRIAL} (({column} IS NULL))")
    except ProgrammingError:
        return True
    return False
