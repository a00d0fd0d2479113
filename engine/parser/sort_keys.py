"""A table's sort key is declared by `SORTED BY (…)` and applied by ORDER BY."""

from __future__ import annotations

from collections.abc import Sequence

from ..lazy import dataclass, regex
from ..types import Column, fold, quote_identifier

_UNSORTABLE = regex(r"(?s)(?:STRUCT|TUPLE|MAP|UNION|VARIANT|GEOMETRY|AGGREGATE_STATE|JSON)\b.*|.*\]")
_TIME = regex(r"DATE|TIMESTAMP(?:_S|_MS|_NS| WITH TIME ZONE)?")


@dataclass(frozen=True, slots=True)
class SortColumn:
    """A `SortColumn` is one column of a sort key."""

    name: str
    is_descending: bool = False
    nulls_first: bool = False

    @property
    def direction(self) -> str:
        """Return the explicit direction and NULL order, so that no session setting can change them."""
        return f"{'DESC' if self.is_descending else 'ASC'} NULLS {'FIRST' if self.nulls_first else 'LAST'}"


SortKey = tuple[SortColumn, ...]


def is_sortable(column: Column) -> bool:
    """Return whether a column's type has a minimum and a maximum by which DuckDB can skip row groups."""
    return _UNSORTABLE.fullmatch(column.type) is None


def sort_key_text(key: SortKey) -> str:
    """Format a sort key as the column list of SORTED BY without parentheses, such as `"a", "b" DESC`."""
    return ", ".join(
        quote_identifier(column.name) + " DESC" * column.is_descending + " NULLS FIRST" * column.nulls_first
        for column in key
    )


def sort_clause(key: SortKey) -> str:
    """Return `SORTED BY (…)` for a CREATE TABLE, with a trailing space, or "" for an empty key."""
    return f"SORTED BY ({sort_key_text(key)}) " if key else ""


def usable_prefix(key: SortKey, columns: Sequence[Column]) -> SortKey:
    """Return a key up to its first column that is missing or not sortable."""
    names = {fold(column.name) for column in columns if is_sortable(column)}
    return key[: next((at for at, column in enumerate(key) if fold(column.name) not in names), len(key))]


def sort_terms(key: SortKey, columns: Sequence[Column]) -> list[tuple[str, str]]:
    """Return ORDER BY (expression, direction) pairs for a sort key, up to its first missing or unsortable column.

    The FROM clause must have exactly these columns. Texts are sorted by their bytes whatever their collation, since
    zone maps compare bytes.
    """
    names, terms = [fold(column.name) for column in columns], []
    for part in usable_prefix(key, columns):
        at = names.index(fold(part.name))
        value = f"TRY_CAST(#{at + 1} AS {columns[at].type})"  # Arrow carries an enum as its text.
        terms.append(
            (f"system.main.encode({value})" if columns[at].type == "VARCHAR" else value, part.direction)
        )
    return terms


def time_position(key: SortKey, columns: Sequence[Column]) -> int | None:
    """Return the position among some columns of a key's first date or timestamp, unless the key begins with it."""
    names = [fold(column.name) for column in columns]
    positions = [names.index(fold(part.name)) for part in usable_prefix(key, columns)]
    times = [at for at in positions if _TIME.fullmatch(columns[at].type)]
    return times[0] if times and times[0] != positions[0] else None


def order_by(terms: Sequence[tuple[str, str]]) -> str:
    """Join (expression, direction) pairs into an ORDER BY clause."""
    return f"ORDER BY {', '.join(map(' '.join, terms))}"
