"""DuckDB's logical types are modeled for Quack, with their parsing, SQL names and support by client version.

As in DuckDB, type equality ignores collations. `type_bytes.py` encodes types, and `vector_writer.py` and
`vector_reader.py` handle their values.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import field, replace
from enum import IntEnum

from duckraft.engine.errors import NotSupportedError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Type, parse_type
from duckraft.engine.types import quote_identifier, quote_string


class Id(IntEnum):
    """`Id` lists DuckDB's logical type IDs under their SQL names."""

    NULL = 1
    BOOLEAN = 10
    TINYINT = 11
    SMALLINT = 12
    INTEGER = 13
    BIGINT = 14
    DATE = 15
    TIME = 16
    TIMESTAMP_S = 17
    TIMESTAMP_MS = 18
    TIMESTAMP = 19
    TIMESTAMP_NS = 20
    DECIMAL = 21
    FLOAT = 22
    DOUBLE = 23
    VARCHAR = 25
    BLOB = 26
    INTERVAL = 27
    UTINYINT = 28
    USMALLINT = 29
    UINTEGER = 30
    UBIGINT = 31
    TIMESTAMPTZ = 32
    TIMESTAMPTZ_NS = 33
    TIMETZ = 34
    TIME_NS = 35
    BIT = 36
    BIGNUM = 39
    UHUGEINT = 49
    HUGEINT = 50
    UUID = 54
    GEOMETRY = 60
    STRUCT = 100
    LIST = 101
    MAP = 102
    ENUM = 104
    UNION = 107
    ARRAY = 108
    VARIANT = 109
    TUPLE = 110


STRINGS = frozenset({Id.VARCHAR, Id.BLOB, Id.BIT, Id.BIGNUM, Id.GEOMETRY})
"""The values of these types are variable-length byte strings."""
STRUCTS = frozenset({Id.STRUCT, Id.TUPLE, Id.UNION, Id.VARIANT})
"""A vector of these types has one child vector per member."""
LISTS = frozenset({Id.LIST, Id.MAP})

JSON = "JSON"
"""This alias marks a VARCHAR as JSON."""

_MAX_ARRAY_SIZE = 100_000
_MAX_DIGITS = 38
_SPELLED_OUT = {Id.TIMESTAMPTZ: "TIMESTAMP WITH TIME ZONE", Id.TIMETZ: "TIME WITH TIME ZONE"}
_BY_NAME = {_SPELLED_OUT.get(type_id, type_id.name): type_id for type_id in Id}


@dataclass(frozen=True, slots=True)
class LogicalType:
    """A `LogicalType` is a DuckDB type.

    `children` and `names` are the members of a STRUCT, TUPLE, UNION or VARIANT; a UNION's first member is its tag. A
    LIST or ARRAY has its element as one unnamed child, and a MAP has STRUCT(key, value). `size` is an ARRAY's length or
    a DECIMAL's precision. `labels` are an ENUM's values, and `crs` is a GEOMETRY's coordinate reference system.
    """

    id: Id
    children: tuple[LogicalType, ...] = ()
    names: tuple[str, ...] = ()
    size: int = 0
    scale: int = 0
    labels: tuple[str, ...] = ()
    crs: str = ""
    alias: str = ""
    collation: str = field(default="", compare=False)

    @property
    def child(self) -> LogicalType:
        """Return the element type of a LIST, MAP or ARRAY."""
        return self.children[0]

    @property
    def members(self) -> Iterator[tuple[str, LogicalType]]:
        """Return the name and type of each member."""
        return zip(self.names, self.children, strict=True)

    @property
    def is_tuple(self) -> bool:
        """Return whether the type has unnamed members. Before DuckDB 2.0 such a type is a STRUCT."""
        return self.id is Id.TUPLE or (self.id is Id.STRUCT and "" in self.names)

    @property
    def is_well_formed(self) -> bool:
        """Return whether the type's parameters and members are valid in DuckDB."""
        match self.id:
            case Id.DECIMAL:
                return 1 <= self.size <= _MAX_DIGITS and self.scale <= self.size
            case Id.LIST:
                return len(self.children) == 1
            case Id.ARRAY:
                return 1 <= self.size <= _MAX_ARRAY_SIZE
            case Id.MAP:
                return self.child.id is Id.STRUCT and len(self.child.children) == 2
            case Id.UNION:
                return (
                    len(self.children) > 1 and self.child == TAG and not self.names[0] and all(self.names[1:])
                )
            case Id.VARIANT:
                return (self.names, self.children) == (VARIANT.names, VARIANT.children)
            case Id.ENUM:
                return len(set(self.labels)) == len(self.labels)
        return True

    @property
    def sql(self) -> str:
        """Return the type's SQL name."""
        match self.id:
            case Id.NULL:
                return '"NULL"'
            case Id.VARCHAR if self.alias == JSON:
                return JSON
            case Id.DECIMAL:
                return f"DECIMAL({self.size},{self.scale})"
            case Id.ENUM:
                return f"ENUM({', '.join(map(quote_string, self.labels))})"
            case Id.GEOMETRY if self.crs:
                return f"GEOMETRY({quote_string(self.crs)})"
            case Id.LIST | Id.ARRAY:
                return f"{self.child.sql}[{self.size or ''}]"
            case Id.MAP:
                return f"MAP({', '.join(part.sql for part in self.child.children)})"
            case Id.TUPLE if not self.children:
                return '"TUPLE"'
            case Id.STRUCT | Id.TUPLE if self.is_tuple:
                return f"TUPLE({', '.join(part.sql for part in self.children)})"
            case Id.STRUCT | Id.UNION if self.children:
                members = list(self.members)[self.id is Id.UNION :]
                definitions = ", ".join(f"{quote_identifier(name)} {part.sql}" for name, part in members)
                return f"{self.id.name}({definitions})"
        return _SPELLED_OUT.get(self.id, self.id.name)

    def walk(self) -> Iterator[LogicalType]:
        """Yield this type and all types nested in it."""
        yield self
        for child in self.children:
            yield from child.walk()


def _struct(**members: LogicalType) -> LogicalType:
    """Return the STRUCT type with these named members."""
    return LogicalType(Id.STRUCT, tuple(members.values()), tuple(members))


def _list(element: LogicalType) -> LogicalType:
    """Return the LIST type with this element type."""
    return LogicalType(Id.LIST, (element,))


TAG = LogicalType(Id.UTINYINT)
"""This is the type of a UNION's tag, its first member."""

_INDEX = LogicalType(Id.UINTEGER)
VARIANT = replace(
    _struct(
        keys=_list(LogicalType(Id.VARCHAR)),
        children=_list(_struct(keys_index=_INDEX, values_index=_INDEX)),
        values=_list(_struct(type_id=TAG, byte_offset=_INDEX)),
        data=LogicalType(Id.BLOB),
    ),
    id=Id.VARIANT,
)


def logical_type(name: str) -> LogicalType:
    """Parse a DuckDB type name. Raises NotSupportedError if it is unknown, and ProgrammingError if invalid."""
    found = _from_parsed(parse_type(name))
    for kind in found.walk():
        if not kind.is_well_formed:
            raise ProgrammingError(f"invalid {kind.id.name} type", sqlstate="42601")
    return found


def _from_parsed(parsed: Type) -> LogicalType:
    """Convert a parsed SQL type to a `LogicalType`. Raises NotSupportedError if Quack cannot carry it."""
    if parsed.name == JSON:
        return LogicalType(Id.VARCHAR, alias=JSON)
    name, _, collation = parsed.name.partition(" COLLATE ")
    kind = _BY_NAME.get(name)
    parts = tuple(map(_from_parsed, parsed.parts))
    match kind:
        case None:
            raise NotSupportedError(
                f"cannot send values of type {parsed.name} over Quack",
                hint="Cast them to another type, such as VARCHAR.",
            )
        case Id.DECIMAL:
            digits, scale = (*parsed.numbers, 0)[:2] if parsed.numbers else (18, 3)
            return LogicalType(kind, size=digits, scale=scale)
        case Id.ENUM:
            return LogicalType(kind, labels=parsed.texts)
        case Id.GEOMETRY:
            return LogicalType(kind, crs="".join(parsed.texts))
        case Id.ARRAY:
            return LogicalType(kind, parts, size=sum(parsed.numbers))
        case Id.MAP:
            return LogicalType(kind, (LogicalType(Id.STRUCT, parts, ("key", "value")),))
        case Id.TUPLE:
            return LogicalType(kind, parts, ("",) * len(parts))
        case Id.UNION:
            return LogicalType(kind, (TAG, *parts), ("", *parsed.names))
        case Id.VARIANT:
            return VARIANT
    return LogicalType(kind, parts, parsed.names, collation=collation.lower())


def type_for_version(kind: LogicalType, version: int, *, is_stored: bool = False) -> LogicalType:
    """Return the type to report to clients of `version`. Raises NotSupportedError if they have no equivalent.

    DuckDB 1.5 gets a TIMESTAMPTZ_NS in microseconds, and a TUPLE as an unnamed STRUCT. `is_stored` marks a table
    column, whose STRUCT members must have names.
    """
    if version > 1:
        return kind
    if kind.id is Id.TIMESTAMPTZ_NS:
        return LogicalType(Id.TIMESTAMPTZ)
    if kind.id in STRUCTS and not kind.children:
        raise NotSupportedError(
            f"DuckDB 1.5 does not support an empty {kind.id.name}",
            hint="Omit the column, or use DuckDB 2.0.",
        )
    if not kind.children:
        return kind
    if kind.id is Id.TUPLE:
        kind = replace(kind, id=Id.STRUCT, names=element_names(kind) if is_stored else kind.names)
    return replace(
        kind, children=tuple(type_for_version(child, version, is_stored=is_stored) for child in kind.children)
    )


def element_names(kind: LogicalType) -> tuple[str, ...]:
    """Return the names that DuckDB gives a TUPLE's members where names are required."""
    return tuple(f"element{number}" for number in range(1, len(kind.children) + 1))
