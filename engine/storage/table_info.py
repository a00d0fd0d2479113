"""What DESCRIBE does not tell about the columns of a DuckDB table."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from . import duck


def generated_columns(
    connection: duck.Connection, table: str, described: Sequence[tuple[Any, ...]]
) -> dict[str, str]:
    """The expressions of generated columns: DuckDB lists them as defaults in one place and not in the other."""
    without = {row[0] for row in described if row[4] is None}
    # duckdb_columns() would go through the columns of all tables.
    listed = duck.rows(
        connection,
        "SELECT name, dflt_value FROM system.main.pragma_table_info(?) WHERE dflt_value IS NOT NULL",
        [table],
    )
    return {name: expression for name, expression in listed if name in without}
