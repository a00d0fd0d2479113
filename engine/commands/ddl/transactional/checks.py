"""This module finds constraints that existing rows once passed, but would fail if their table were restored.

DuckDB checks a row when it is written, with the settings and macros of that time. An UPDATE does not evaluate generated
columns, whereas an INSERT does. `images.py` acts on the findings.
"""

from __future__ import annotations

from collections.abc import Callable

from ....errors import DataError, ProgrammingError
from ....gateway.gateway import Gateway
from ....gateway.names import full_type_names
from ....gateway.shards.names import use_shard
from ....parser.constraints import items_of
from ....parser.lexer import significant
from ....storage import duck
from ....types import quote_identifier
from ..blueprints import Blueprint

_FORCE_EVALUATION = "system.main.hash({0}) = system.main.hash([{0}][1])"
"""This is true for any value, but forces DuckDB to evaluate it."""


def failing_checks(gateway: Gateway, blueprint: Blueprint, rows_on: Callable[[int], str]) -> list[str]:
    """Return the SQL of a table's CHECK constraints that some existing row fails now. Raises errors.Error.

    `rows_on` gives the name of the table that has a shard's rows.
    """
    text, homes = blueprint.columns_sql.removesuffix(")"), blueprint.table.shard_numbers
    items = (item for item in items_of(significant(text)) if item[0].upper == "CHECK")
    checks = (text[item[0].start : item[-1].end] for item in items)
    return [check for check in checks if any(_fails(gateway, check, home, rows_on(home)) for home in homes)]


def failing_columns(gateway: Gateway, blueprint: Blueprint, rows_on: Callable[[int], str]) -> list[str]:
    """Return the generated columns that cannot be evaluated for some row."""
    homes = blueprint.table.shard_numbers
    return [
        name
        for name in blueprint.generated
        if any(
            _fails(gateway, _FORCE_EVALUATION.format(quote_identifier(name)), home, rows_on(home))
            for home in homes
        )
    ]


def _fails(gateway: Gateway, check: str, home: int, rows: str) -> bool:
    """Return whether a CHECK condition is false, or cannot be evaluated, for some row of a shard's table."""
    condition = full_type_names(gateway, check.removeprefix("CHECK"))
    with gateway.internal_connection() as connection:
        use_shard(connection, home)
        try:
            return bool(
                duck.rows(connection, f"SELECT 1 FROM {rows} WHERE NOT CAST({condition} AS BOOLEAN) LIMIT 1")
            )
        except (DataError, ProgrammingError):
            return True
