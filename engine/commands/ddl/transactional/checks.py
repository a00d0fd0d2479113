"""What rows have passed once, and would not pass again when their table is restored.

DuckDB looks at a row when it comes, by the settings of that session, and by what macros mean then. An UPDATE does not
work out generated columns; an INSERT does.
Leaves to others: what to do about them (`images.py`).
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

_IS_WORKED_OUT = "system.main.hash({0}) = system.main.hash([{0}][1])"
"""True of any value, which DuckDB cannot tell without it."""


def failing_checks(gateway: Gateway, blueprint: Blueprint, rows_on: Callable[[int], str]) -> list[str]:
    """Such CHECK constraints, as the blueprint has them. rows_on: names the rows on a shard. Raises errors.Error."""
    text, homes = blueprint.columns_sql.removesuffix(")"), blueprint.table.homes
    items = (item for item in items_of(significant(text)) if item[0].upper == "CHECK")
    checks = (text[item[0].start : item[-1].end] for item in items)
    return [check for check in checks if any(_fails(gateway, check, home, rows_on(home)) for home in homes)]


def failing_columns(gateway: Gateway, blueprint: Blueprint, rows_on: Callable[[int], str]) -> list[str]:
    """The same of generated columns."""
    homes = blueprint.table.homes
    return [
        name
        for name in blueprint.generated
        if any(
            _fails(gateway, _IS_WORKED_OUT.format(quote_identifier(name)), home, rows_on(home))
            for home in homes
        )
    ]


def _fails(gateway: Gateway, check: str, home: int, rows: str) -> bool:
    condition = full_type_names(gateway, check.removeprefix("CHECK"))
    with gateway.asking() as connection:
        use_shard(connection, home)
        try:
            return bool(
                duck.rows(connection, f"SELECT 1 FROM {rows} WHERE NOT CAST({condition} AS BOOLEAN) LIMIT 1")
            )
        except (DataError, ProgrammingError):
            return True
