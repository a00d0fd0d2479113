"""A logical type has the wire format {100: ID, 101: extra type info}.

A decoded type is one that DuckDB could have produced, and is nested no deeper than Arrow allows. `types.py` determines
which types a client supports.
"""

from __future__ import annotations

from dataclasses import replace
from enum import IntEnum

from duckraft.engine.errors import NotSupportedError

from .serial import END, PRESENT, Reader, encode_list, field, pair, text, unsigned
from .types import LISTS, STRUCTS, Id, LogicalType

MAX_NESTING = 48
_CHAR = 24
_TYPE_BYTES = 512
"""This is Python's approximate overhead per type."""


class _Info(IntEnum):
    """`_Info` is the kind of extra type info, which determines the fields that follow."""

    ALIAS = 1
    DECIMAL = 2
    COLLATION = 3
    LIST = 4
    STRUCT = 5
    ENUM = 6
    ARRAY = 9
    CRS = 13


_REQUIRED_INFO = {
    Id.DECIMAL: _Info.DECIMAL,
    Id.ENUM: _Info.ENUM,
    Id.ARRAY: _Info.ARRAY,
    **dict.fromkeys(LISTS, _Info.LIST),
    **dict.fromkeys(STRUCTS, _Info.STRUCT),
}
_OPTIONAL_INFO = {Id.VARCHAR: _Info.COLLATION, Id.GEOMETRY: _Info.CRS}


def type_bytes(kind: LogicalType) -> bytes:
    """Serialize a logical type as DuckDB does: its ID, and any alias, parameters or member types."""
    start = field(100) + unsigned(kind.id)
    info = _OPTIONAL_INFO[kind.id] if kind.collation or kind.crs else _REQUIRED_INFO.get(kind.id, _Info.ALIAS)
    if info is _Info.ALIAS and not kind.alias:
        return start + END
    alias = field(101) + text(kind.alias) if kind.alias else b""
    return (
        start + field(101) + PRESENT + field(100) + unsigned(info) + alias + _details(kind, info) + END + END
    )


def _details(kind: LogicalType, info: _Info) -> bytes:
    """Encode a type's extra info, such as its precision, members or labels. Return no bytes if it has none."""
    match info:
        case _Info.DECIMAL:
            return (
                field(200) + unsigned(kind.size) + (field(201) + unsigned(kind.scale) if kind.scale else b"")
            )
        case _Info.COLLATION:
            return field(200) + text(kind.collation)
        case _Info.LIST:
            return field(200) + type_bytes(kind.child)
        case _Info.STRUCT if kind.children:
            return field(200) + encode_list(pair(text(name), type_bytes(part)) for name, part in kind.members)
        case _Info.ENUM:
            return field(200) + unsigned(len(kind.labels)) + field(201) + encode_list(map(text, kind.labels))
        case _Info.ARRAY:
            return field(200) + type_bytes(kind.child) + field(201) + unsigned(kind.size)
        case _Info.CRS:
            return field(200) + field(100) + text(kind.crs) + END
    return b""


def read_type(reader: Reader, depth: int = 0) -> LogicalType:
    """Decode a serialized DuckDB logical type, which is nested `depth` levels deep. Raises errors.Error."""
    if depth > MAX_NESTING:
        raise reader.error(f"type is nested more than {MAX_NESTING} levels deep")
    reader.charge(_TYPE_BYTES)
    number = reader.expect(100, "a type").unsigned()
    try:
        kind = LogicalType(Id.VARCHAR if number == _CHAR else Id(number))
    except ValueError:
        raise NotSupportedError(
            f"cannot receive values of DuckDB type number {number} over Quack",
            hint="Cast them to another type, such as VARCHAR.",
        ) from None
    if reader.has(101) and reader.boolean():
        kind = _with_info(reader, kind, depth)
    elif kind.id in _REQUIRED_INFO:
        raise reader.error(f"a type {kind.id.name} has no field 101")
    reader.end("a type")
    if not kind.is_well_formed:
        raise reader.error(f"invalid {kind.id.name} type")
    return kind


def _with_info(reader: Reader, kind: LogicalType, depth: int) -> LogicalType:
    """Decode a type's extra info, and return `kind` with its alias, parameters and members filled in."""
    of = f"type {kind.id.name}"
    info = reader.expect(100, of).unsigned()
    if info not in (_REQUIRED_INFO.get(kind.id, _Info.ALIAS), _OPTIONAL_INFO.get(kind.id)):
        raise reader.error(f"{of} has details of kind {info}")
    if reader.has(101):
        kind = replace(kind, alias=reader.text())

    def number(at: int) -> int:
        return reader.unsigned() if reader.has(at) else 0

    def inner() -> LogicalType:
        return read_type(reader, depth + 1)

    match info:
        case _Info.DECIMAL:
            kind = replace(kind, size=number(200), scale=number(201))
        case _Info.COLLATION if reader.has(200):
            kind = replace(kind, collation=reader.text())
        case _Info.LIST | _Info.ARRAY:
            reader.expect(200, of)
            kind = replace(kind, children=(inner(),), size=number(201) if info == _Info.ARRAY else 0)
        case _Info.STRUCT if reader.has(200):
            members = reader.listed(lambda: reader.pair(inner))
            kind = replace(
                kind, names=tuple(name for name, _ in members), children=tuple(part for _, part in members)
            )
        case _Info.ENUM:
            count = reader.expect(200, of).unsigned()
            kind = replace(kind, labels=reader.expect(201, of).listed(reader.text))
            if len(kind.labels) != count:
                raise reader.error(f"an ENUM of {count} values lists {len(kind.labels)}")
        case _Info.CRS if reader.has(200):
            kind = replace(kind, crs=reader.text() if reader.has(100) else "")
            reader.end("a reference system")
    reader.end(f"the details of {of}")
    return kind
