"""Maps DuckDB types to shard key types, and coerces literals to them.

An unsupported type causes an error that names the column and suggests a remedy. The types are implemented in
`key_types.py` and `temporal_types.py`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache

from ..errors import NotSupportedError, ProgrammingError
from ..types import fold
from .key_types import UNDECIDED, BlobType, DecimalType, FloatType, IntegerType, KeyType, TextType, UuidType
from .strategy import KeyColumn, Value
from .temporal_types import TEMPORAL_TYPES

SUPPORTED = (
    "integers, DECIMAL, FLOAT, DOUBLE, BOOLEAN, VARCHAR, ENUM, BLOB, BIT, UUID, dates, times and intervals"
)

_BY_NAME: dict[str, type[KeyType]] = {
    **dict.fromkeys(("BOOLEAN", "TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT"), IntegerType),
    **dict.fromkeys(("UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT", "UHUGEINT"), IntegerType),
    **dict.fromkeys(("FLOAT", "DOUBLE"), FloatType),
    **dict.fromkeys(("VARCHAR", "BIT"), TextType),
    "BLOB": BlobType,
    "UUID": UuidType,
    **TEMPORAL_TYPES,
}
_DECIMAL = re.compile(r"DECIMAL\(([0-9]+),\s*([0-9]+)\)")


@lru_cache(maxsize=1024)
def find_key_type(name: str) -> KeyType | None:
    """Return the key type for a DuckDB type as DESCRIBE prints it, or None if it cannot be a key."""
    if decimal := _DECIMAL.fullmatch(name):
        return DecimalType(name, int(decimal[1]), int(decimal[2]))
    if name.startswith("ENUM(") and name.endswith(")"):
        return TextType(name)
    found = _BY_NAME.get(name)
    return found(name) if found else None


def types_of(key: Sequence[KeyColumn]) -> tuple[KeyType, ...]:
    """Return the key types of these columns.

    Raises NotSupportedError for an unsupported type, and ProgrammingError for an empty key (42P17) or a duplicate
    column (42701).
    """
    if not key:
        raise ProgrammingError("a shard key requires at least one column", sqlstate="42P17")
    names = [fold(column.name) for column in key]
    for column in key:
        if names.count(fold(column.name)) > 1:
            raise ProgrammingError(f'column "{column.name}" appears twice in the shard key', sqlstate="42701")
    return tuple(_type_of(column) for column in key)


def _type_of(column: KeyColumn) -> KeyType:
    """Return the key type that compares and hashes a column. Raises NotSupportedError if it cannot be a shard key."""
    found = find_key_type(column.type)
    if found is None:
        raise NotSupportedError(
            f'column "{column.name}" of type {column.type} cannot be in a shard key',
            hint="Shard by a column of another type, or add a column derived from this one, such as its value "
            "cast to VARCHAR.",
            detail=f"Supported types are {SUPPORTED}.",
        )
    return found


def coerce(value: Value, duckdb_type: str) -> Value:
    """Return the value of this type that DuckDB considers equal to `value`, or UNDECIDED.

    `value` is the Python value of a bare literal or a bound parameter. For a literal under a CAST, coerce to the CAST's
    type first, and then to the column's. The result is valid for =, IN, <, <=, > and >= alike. NULL stays None. This
    never raises, because DuckDB decides whether a literal is invalid.
    """
    key_type = find_key_type(duckdb_type)
    if value is None:
        return None
    return UNDECIDED if key_type is None else key_type.coerce(value)
