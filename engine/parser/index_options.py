"""PostgreSQL index properties that DuckDB drops are stored as options in the index's DDL.

    CREATE INDEX live ON posts (title, due) WITH (declared_orders = 'DESC,', declared_condition = 'status = 1')

DuckDB stores these options but ignores them. They are for display only: the index covers all rows, in no meaningful
order.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..lazy import dataclass
from ..types import quote_string
from .lexer import significant

_ORDERS, CONDITION = "declared_orders", "declared_condition"


@dataclass(frozen=True, slots=True)
class IndexOptions:
    """`IndexOptions` holds an index's declared sort orders and WHERE condition.

    `orders` has one entry per key, such as `DESC NULLS LAST`, or is empty if all keys use the default.
    """

    orders: tuple[str, ...] = ()
    condition: str = ""

    @classmethod
    def of(cls, definition: str) -> IndexOptions:
        """Read an index's declared sort orders and WHERE condition from the WITH options of its stored CREATE INDEX."""
        lexemes = significant(definition)
        given = {name.text: value.string for name, value in zip(lexemes, lexemes[2:], strict=False)}
        orders = given.get(_ORDERS)
        return cls(tuple(orders.split(",")) if orders else (), given.get(CONDITION) or "")

    @staticmethod
    def orders_of(keys: Sequence[Sequence[str]]) -> tuple[str, ...]:
        """Return the sort orders as PostgreSQL shows them, given the words after each key expression."""
        orders = tuple(
            ("DESC NULLS LAST" if "LAST" in words else "DESC")
            if "DESC" in words
            else "NULLS FIRST" * ("FIRST" in words)
            for words in keys
        )
        return orders if any(orders) else ()

    @property
    def sql(self) -> str:
        """Return the WITH clause with a leading space, or an empty string if there are no options."""
        values = ((_ORDERS, ",".join(self.orders)), (CONDITION, self.condition))
        listed = ", ".join(f"{name} = {quote_string(value)}" for name, value in values if value)
        return f" WITH ({listed})" if listed else ""
