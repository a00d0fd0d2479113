"""What PostgreSQL's clients declare of an index and DuckDB forgets, as options in the index's own definition.

    CREATE INDEX live ON posts (title, due) WITH (declared_orders = 'DESC,', declared_condition = 'status = 1')

DuckDB stores options and ignores these. They are for display only: the index has all rows, in no order that counts.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..lazy import dataclass
from ..types import quote_string
from .lexer import significant

_ORDERS, CONDITION = "declared_orders", "declared_condition"


@dataclass(frozen=True, slots=True)
class IndexOptions:
    """orders: for each key such as `DESC NULLS LAST`, or none if all have the default. condition: of its WHERE."""

    orders: tuple[str, ...] = ()
    condition: str = ""

    @classmethod
    def of(cls, definition: str) -> IndexOptions:
        """Those in a CREATE INDEX."""
        lexemes = significant(definition)
        given = {name.text: value.string for name, value in zip(lexemes, lexemes[2:], strict=False)}
        orders = given.get(_ORDERS)
        return cls(tuple(orders.split(",")) if orders else (), given.get(CONDITION) or "")

    @staticmethod
    def orders_of(keys: Sequence[Sequence[str]]) -> tuple[str, ...]:
        """The orders as PostgreSQL shows them. keys: for each, the words after its expression."""
        orders = tuple(
            ("DESC NULLS LAST" if "LAST" in words else "DESC")
            if "DESC" in words
            else "NULLS FIRST" * ("FIRST" in words)
            for words in keys
        )
        return orders if any(orders) else ()

    @property
    def sql(self) -> str:
        """The clause that keeps them, with a blank before it; empty if there are none."""
        values = ((_ORDERS, ",".join(self.orders)), (CONDITION, self.condition))
        listed = ", ".join(f"{name} = {quote_string(value)}" for name, value in values if value)
        return f" WITH ({listed})" if listed else ""
