"""This module reads the column details of a DuckDB table that DESCRIBE omits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from . import duck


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
