"""Encodes a UNION as a STRUCT of its tag and all members, because Arrow loses a member that is NULL.

`decode_sql` is the exact inverse of `encode_sql`, at any depth of a type. `transport.py` decides which columns are
converted.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from ...types import quote_string

ENUM = re.compile(r"""("(?:[^"]|"")*")|\bENUM\((?:'(?:[^']|'')*'(?:, )?)*\)""")
"""This matches an ENUM type. Quoted names match first, so that their contents are not mistaken for one."""

_TOKEN = re.compile(r""""(?:[^"]|"")*"|'(?:[^']|'')*'|[(),]|[^"'(),]+""")
_FIELD = re.compile(r"""("(?:[^"]|"")*"|\S+) (.*)""", re.DOTALL)
_SUFFIX = re.compile(r"(.*)\[(\d*)\]", re.DOTALL)
_NESTED = re.compile(r"(STRUCT|TUPLE|MAP|UNION)\((.*)\)", re.DOTALL)
_QUOTED = re.compile(r""""(?:[^"]|"")*"|'(?:[^']|'')*'""")
_UNION = re.compile(r"\bUNION\(")

_Convert = Callable[[str, str, int], str]
"""A converter takes a value's SQL, its type and the lambda nesting depth, and returns the converted SQL."""


def has_union(kind: str) -> bool:
    """Return whether a type contains a UNION at any depth."""
    return _UNION.search(_QUOTED.sub("", kind)) is not None


def encode_sql(value: str, kind: str, depth: int = 0) -> str:
    """Return SQL that encodes a value of type `kind` for Arrow. `depth` counts the enclosing lambdas."""
    if not has_union(kind):
        encoded_type = ENUM.sub(lambda found: found.group(1) or "VARCHAR", kind)
        return value if encoded_type == kind else f"CAST({value} AS {encoded_type})"
    members = _members(kind)
    if members is None:
        return _convert_nested(value, kind, depth, encode_sql)
    fields = [f"tag := CAST(system.main.union_tag({value}) AS VARCHAR)"]
    for number, (tag, member) in enumerate(members):
        extracted = f"system.main.union_extract({value}, {_string(tag)})"
        fields.append(f"m{number} := {encode_sql(extracted, member, depth)}")
    return f"CASE WHEN {value} IS NULL THEN NULL ELSE system.main.struct_pack({', '.join(fields)}) END"


def decode_sql(value: str, kind: str, depth: int = 0) -> str:
    """Return SQL that decodes a received value to type `kind`. `depth` counts the enclosing lambdas."""
    if not has_union(kind):
        return f"CAST({value} AS {kind})"
    members = _members(kind)
    if members is None:
        return _convert_nested(value, kind, depth, decode_sql)
    cases = ""
    for number, (tag, member) in enumerate(members):
        decoded = decode_sql(f"system.main.struct_extract({value}, 'm{number}')", member, depth)
        cases += f" WHEN {_string(tag)} THEN CAST(system.main.union_value({tag} := {decoded}) AS {kind})"
    return f"CASE system.main.struct_extract({value}, 'tag'){cases} END"


def _members(kind: str) -> list[tuple[str, str]] | None:
    """Return the tags of a UNION type as written, with their types, or None for any other type."""
    found = _NESTED.fullmatch(kind)
    return _fields(found.group(2)) if found is not None and found.group(1) == "UNION" else None


def _convert_nested(value: str, kind: str, depth: int, convert: _Convert) -> str:
    """Return SQL that applies `convert` to the elements or fields of a nested value."""
    suffix = _SUFFIX.fullmatch(kind)
    if suffix is not None:
        element, length = suffix.groups()
        items = f"CAST({value} AS {element}[])" if length and convert is encode_sql else value
        inner = convert(f"x{depth}", element, depth + 1)
        converted = f"system.main.list_transform({items}, lambda x{depth}: {inner})"
        return f"CAST({converted} AS {kind})" if length and convert is decode_sql else converted
    found = _NESTED.fullmatch(kind)
    if found is None:
        raise ValueError(f"{kind} cannot contain a UNION")
    if found.group(1) == "MAP":
        key, item = _split(found.group(2))
        pair = f"STRUCT(key {key}, value {item})[]"
        if convert is encode_sql:
            return convert(f"system.main.map_entries({value})", pair, depth)
        return f"system.main.map_from_entries({convert(value, pair, depth)})"
    if found.group(1) == "TUPLE":
        parts = _split(found.group(2))
        named = f"STRUCT({', '.join(f'm{number} {part}' for number, part in enumerate(parts))})"
        if convert is encode_sql:
            return convert(f"CAST({value} AS {named})", named, depth)
        return f"CAST({convert(value, named, depth)} AS {kind})"
    packed = ", ".join(
        f"{name} := {convert(f'system.main.struct_extract({value}, {_string(name)})', field, depth)}"
        for name, field in _fields(found.group(2))
    )
    return f"CASE WHEN {value} IS NULL THEN NULL ELSE system.main.struct_pack({packed}) END"


def _fields(text: str) -> list[tuple[str, str]]:
    """Parse a field list into names, as written, and types."""
    found = [_FIELD.fullmatch(field) for field in _split(text)]
    return [(match.group(1), match.group(2)) for match in found if match is not None]


def _split(text: str) -> list[str]:
    """Split a text at its top-level commas."""
    parts, depth = [""], 0
    for token in _TOKEN.findall(text):
        depth += {"(": 1, ")": -1}.get(token, 0)
        if token == "," and depth == 0:
            parts.append("")
        else:
            parts[-1] += token
    return [part.strip() for part in parts]


def _string(name: str) -> str:
    """Convert a possibly quoted field name to a string literal."""
    return quote_string(name[1:-1].replace('""', '"') if name.startswith('"') else name)
