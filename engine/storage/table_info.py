"""A DuckDB table is inspected for the column details that DESCRIBE omits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..errors import ProgrammingError
from ..lazy import regex
from ..types import fold, quote_identifier
from . import duck

_STAND_INS = {"md5": "hex", "sha1": "hex", "sha256": "hex", "json_extract_string": "concat", "->>": "||"}
"""DuckDB refuses to index these functions too, although they are immutable. Each maps to one of the same type."""
_CALL = regex(r"\w+(?=\()|->>")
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
        f"{quote_identifier(name)} {kind}"
        + (f" AS ({_indexable(generated[name])})" if name in generated else "")
        for name, kind, *_ in described
    )
    duck.execute(connection, f"CREATE OR REPLACE TEMP TABLE {_TRIAL} ({columns})")
    try:
        return {fold(name) for name in generated if _is_unstable(connection, quote_identifier(name))}
    finally:
        duck.drop_table(connection, f"temp.{_TRIAL}")


def _indexable(expression: str) -> str:
    """Return an expression with `_STAND_INS` in place of the functions that they stand for."""
    return _CALL.sub(lambda call: _STAND_INS.get(fold(call[0]), call[0]), expression)


def _is_unstable(connection: duck.Connection, column: str) -> bool:
    """Return whether DuckDB refuses an index on an expression of a column of the trial table."""
    try:
        duck.execute(connection, f"CREATE INDEX {column} ON temp.{_TRIAL} (({column} IS NULL))")
    except ProgrammingError:
        return True
    return False
