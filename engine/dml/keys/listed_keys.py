"""Extracts the key values from an INSERT's VALUES list before it runs.

The positions of the constants are recorded, so the values can be recomputed for each statement of the same shape. An
uncertain result is None.
"""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from ...catalog.objects import Table
from ...gateway.connections.locked_rows import MAX_KEYS
from ...gateway.constraints.enforced_keys import Key, Value
from ...gateway.gateway import Gateway
from ...gateway.schema.columns import insertable_columns
from ...lazy import dataclass
from ...parser.insert import InsertParts
from ...planner.analysis import analyse
from ...planner.comparison import Constant, constant_of
from ...types import Parameters, fold


@dataclass(frozen=True, slots=True)
class KeyConstants:
    """A `KeyConstants` holds each row's constants for the columns of one key."""

    key: Key
    rows: tuple[tuple[Constant, ...], ...]

    def values(self, parameters: Parameters, literals: Sequence[str] | None = None) -> list[Value] | None:
        """Return the key values of the rows that have no NULL in the key, or None if any is uncertain."""
        found: list[Value] = []
        for row in self.rows:
            given = [constant.value(parameters, literals) for constant in row]
            if all(values is not None for values in given):
                value = self.key.value_of(given)
                if value is None:
                    return None
                found.append(value)
        return found


class ListedRows:
    """`ListedRows` holds the rows of an INSERT, if it has a short VALUES list. `sql` has numbered parameters."""

    def __init__(self, gateway: Gateway, table: Table, parts: InsertParts, sql: str) -> None:
        columns = insertable_columns(gateway, table)
        self.names = [fold(name) for name in parts.columns or [entry.column.name for entry in columns]]
        self._nulls = {fold(entry.column.name) for entry in columns if entry.default is None}.difference(
            self.names
        )
        analysis = analyse(sql, gateway.placed) if parts.is_values and not parts.by_name else None
        found = None if analysis is None or len(analysis.refs) != 1 else analysis.root.args.get("expression")
        is_short = isinstance(found, exp.Values) and len(found.expressions) <= MAX_KEYS
        self.values: exp.Values | None = found if is_short else None

    def given(self, key: Key) -> KeyConstants | None:
        """Return the constants that an INSERT's VALUES rows give to a key's columns, or None unless all are
        constants."""
        names = [fold(name) for name in key.columns]
        if self.values is None or key.condition or key.nulls_equal:
            return None
        if not self._nulls.isdisjoint(names):
            return KeyConstants(key, ())
        if not set(names) <= set(self.names):
            return None
        rows: list[tuple[Constant, ...]] = []
        for row in self.values.expressions:
            if not isinstance(row, exp.Tuple) or len(row.expressions) != len(self.names):
                return None
            constants = [constant_of(row.expressions[self.names.index(name)]) for name in names]
            rows.append(tuple(constant for constant in constants if constant is not None))
            if len(rows[-1]) < len(names):
                return None
        return KeyConstants(key, tuple(rows))
