"""DuckDB's type names taken apart, as far as printing needs it: lists, structs, maps and what they hold."""

from __future__ import annotations

from functools import lru_cache

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser import type_names

NUMERIC_TYPES = frozenset(
    {
        "TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT", "UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT",
        "UHUGEINT", "BIGNUM", "FLOAT", "DOUBLE", "DECIMAL",
    }
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class ValueType:
    """A type: its bare name (`DECIMAL` for DECIMAL(9,2)), and the types inside it.

    LIST has one child, MAP two (key, value), STRUCT one for each of `fields`, TUPLE one a place; others none.
    """

    name: str
    children: tuple[ValueType, ...] = ()
    fields: tuple[str, ...] = ()

    @property
    def is_number(self) -> bool:
        """Whether values are numbers, which line up at their right ends."""
        return self.name in NUMERIC_TYPES


@lru_cache(maxsize=512)
def parse_type(text: str) -> ValueType:
    """The type that DuckDB prints as `text`. A name it does not know gives a ValueType without children."""
    try:
        return _for_printing(type_names.parse_type(text))
    except ProgrammingError:
        return ValueType(text)


def _for_printing(kind: type_names.Type) -> ValueType:
    if kind.name == "UNION":  # Its value does not say which member it is.
        return ValueType(kind.name)
    return ValueType(
        "LIST" if kind.name == "ARRAY" else kind.name, tuple(map(_for_printing, kind.parts)), kind.names
    )
