"""The query of an incremental view, in parts: rows, grouping keys, aggregates, and what is computed from them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...lazy import dataclass
from ...parser.sort_keys import SortColumn, SortKey, usable_prefix
from ...types import Column

if TYPE_CHECKING:
    from ...catalog.model import Table


@dataclass(frozen=True, slots=True)
class Source:
    """A table in the FROM clause. columns: those that the view uses of it, here or elsewhere."""

    table: Table
    columns: tuple[Column, ...]


@dataclass(frozen=True, slots=True)
class Aggregate:
    """function: `count`, `sum`, `min` or `max`. argument: its column of the rows. type: of its result.

    is_bound: it only has to lie beyond all values of its group, so a removed row does not matter.
    """

    function: str
    argument: str
    type: str
    is_bound: bool = False

    @property
    def is_invertible(self) -> bool:
        """Whether a row can be taken out again. A sum of floating-point numbers would keep the rounding errors."""
        return self.is_bound or self.function == "count" or (self.function == "sum" and self.type != "DOUBLE")


@dataclass(frozen=True, slots=True)
class ViewDefinition:
    """rows: a query for the keys, the arguments and the product of the `weight`s, cut where each source belongs.

    keys: `k0`, …; all columns, if the view is not grouped. arguments: `a0`, …. outputs, having: expressions of the keys
    and of the aggregates, which are `s0`, …. is_total: it has one row, even if its tables have none.
    """

    sources: tuple[Source, ...]
    rows: tuple[str, ...]
    keys: tuple[Column, ...]
    arguments: tuple[str, ...]
    aggregates: tuple[Aggregate, ...]
    outputs: tuple[str, ...]
    having: str
    columns: tuple[Column, ...]
    is_grouped: bool
    is_total: bool
    is_distinct: bool
    is_zoned: bool

    def rows_of(self, relations: Sequence[str]) -> str:
        """`rows` with these in the places of the sources."""
        return filled(self.rows, relations)

    @property
    def key_names(self) -> dict[str, str]:
        """Maps the folded name of each column that shows a key unchanged to the name of that key."""
        keys = {one.name for one in self.keys}
        return {
            one.name.lower(): sql for one, sql in zip(self.columns, self.outputs, strict=True) if sql in keys
        }

    def state_sort_key(self, key: SortKey) -> SortKey:
        """Translate the view's sort key for its state table, as far as DDL has left its columns usable."""
        stored: dict[str, SortColumn] = {}
        for one in key:
            name = self.key_names.get(one.name.lower(), "")
            stored.setdefault(name, replace(one, name=name))  # Two columns may show the same key.
        return usable_prefix(tuple(stored.values()), self.keys)

    @property
    def may_be_dirty(self) -> bool:
        """Whether a group may have to be computed from the tables again."""
        return not all(one.is_invertible for one in self.aggregates)


def weight(number: int) -> str:
    """The column that stands after those of a source."""
    return f"view weight {number}"


def filled(pieces: Sequence[str], relations: Sequence[str]) -> str:
    """A query that was cut where its sources belong, with these in their places."""
    return "".join(piece + relation for piece, relation in zip(pieces, [*relations, ""], strict=True))
