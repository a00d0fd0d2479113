"""DuckDB type names are parsed as far as printing needs: lists, structs, maps and their elements."""

from __future__ import annotations

from functools import lru_cache

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import type_names

NUMERIC_TYPES = frozenset(
    {
        "TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT", "UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT",
        "UHUGEINT", "BIGNUM", "FLOAT", "DOUBLE", "DECIMAL",
    }
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class ValueType:
    """A `ValueType` is a type's bare name (`DECIMAL` for DECIMAL(9,2)) with its child types.

    LIST has one child, MAP two (key and value), STRUCT one per entry of `fields`, and TUPLE one per position.
    """

    name: str
    children: tuple[ValueType, ...] = ()
    fields: tuple[str, ...] = ()

    @property
    def is_number(self) -> bool:
        """Return whether the values are numbers, which are right-aligned."""
        return self.name in NUMERIC_TYPES


@lru_cache(maxsize=512)
def parse_type(text: str) -> ValueType:
    """Parse a DuckDB type name. A name that cannot be parsed gives a `ValueType` without children."""
    try:
        return _for_printing(type_names.parse_type(text))
    except ProgrammingError:
        return ValueType(text)


def _for_printing(kind: type_names.Type) -> ValueType:
    """Simplify a parsed type to a `ValueType`: an ARRAY becomes a LIST, and a UNION loses its members."""
    if kind.name == "UNION":  # A UNION's Python value does not identify its member.
        return ValueType(kind.name)
    return ValueType(
        "LIST" if kind.name == "ARRAY" else kind.name, tuple(map(_for_printing, kind.parts)), kind.names
    )
