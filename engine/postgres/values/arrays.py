"""Arrays are parsed from PostgreSQL's text, such as `{a,"b c",NULL}`, and written as DuckDB's list literals."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from operator import itemgetter
from typing import Any

from ...types import quote_string
from .scalars import BLANKS

MAX_DIMENSIONS = 6
_DIMENSIONS = re.compile(r"\s*(?:\[[+-]?\d+(?::[+-]?\d+)?\])+\s*=\s*")
_ITEM = re.compile(r'\s*(?:"((?:[^"\\]|\\.)*)"|((?:[^"\\{},]|\\.)*))\s*', re.DOTALL | re.ASCII)
_FLAT_ITEM = re.compile(r'"[^"\\]*+(?>\\.[^"\\]*+)*+"|[^\s"\\{},]++', re.DOTALL)
_FLAT = re.compile(rf"\{{(?:{_FLAT_ITEM.pattern})(?>,(?:{_FLAT_ITEM.pattern}))*+\}}", re.DOTALL)
_ESCAPED = re.compile(r"\\(.)", re.DOTALL)


def list_literal(items: Iterable[Any]) -> str:
    """Return a DuckDB list literal of strings, which may be nested."""
    parts = (
        "NULL" if item is None else quote_string(item) if isinstance(item, str) else list_literal(item)
        for item in items
    )
    return f"[{', '.join(parts)}]"


def array_literal(items: Iterable[Any]) -> str:
    """Return PostgreSQL's text for the elements of nested lists of strings, in one dimension."""
    parts = (
        "NULL"
        if item is None
        else '"{}"'.format(re.sub(r'["\\]', r"\\\g<0>", item))
        if isinstance(item, str)
        else array_literal(item)[1:-1]
        for item in items
    )
    return f"{{{','.join(parts)}}}"


def map_elements(items: Iterable[Any], convert: Callable[[Any], Any]) -> list[Any]:
    """Return nested lists with `convert` applied to every non-NULL element."""
    return [
        None if item is None else map_elements(item, convert) if isinstance(item, list) else convert(item)
        for item in items
    ]


def array_items(text: str) -> list[str | None] | None:
    """Return the elements of an array literal, or None unless it is valid and has one dimension."""
    try:
        items = parse_array(text)
    except ValueError:
        return None
    return None if dimensions_of(items) > 1 or [] in items else items


def parse_array(data: str) -> list[Any]:
    """Parse an array literal into nested lists of strings and None. Raises ValueError."""
    found = _DIMENSIONS.match(data)
    at = found.end() if found else 0
    data = data.strip(BLANKS)[at:] if not found else data[at:].strip(BLANKS)
    if not data.startswith("{"):
        raise ValueError("array must begin with {")
    if _FLAT.fullmatch(data):  # Drivers send long arrays in this form.
        return _flat_items(data[1:-1])
    root: list[Any] = []
    open_lists, at = [root], 1
    wants_item = True
    while open_lists:
        while at < len(data) and data[at] in BLANKS:
            at += 1
        mark = data[at : at + 1]
        if not mark:
            raise ValueError("unterminated array")
        if mark == "{":
            if not wants_item or len(open_lists) == MAX_DIMENSIONS:
                raise ValueError("unexpected subarray")
            inner: list[Any] = []
            open_lists[-1].append(inner)
            open_lists.append(inner)
            at += 1
        elif mark == "}":
            if wants_item and open_lists[-1]:
                raise ValueError("a value is missing")
            open_lists.pop()
            wants_item = False
            at += 1
        elif mark == ",":
            if wants_item:
                raise ValueError("a value is missing")
            wants_item = True
            at += 1
        elif not wants_item:
            raise ValueError("a comma is missing")
        else:
            item, at = _item(data, at)
            open_lists[-1].append(item)
            wants_item = False
    if data[at:].strip(BLANKS):
        raise ValueError("unexpected data after the array")
    _check_rectangular(root)
    return root


def _flat_items(listed: str) -> list[Any]:
    """Return the items between the braces of an array that `_FLAT` matches."""
    if '"' not in listed and "null" not in listed.lower():
        return listed.split(",")
    items = _FLAT_ITEM.findall(listed) if '"' in listed else listed.split(",")
    return [
        (None if item.upper() == "NULL" else item)
        if item[0] != '"'
        else _unescaped(item[1:-1])
        if "\\" in item
        else item[1:-1]
        for item in items
    ]


def _unescaped(text: str) -> str:
    """Remove the backslashes from a quoted item. JSON has many, and rarely an escaped one."""
    return _ESCAPED.sub(itemgetter(1), text) if "\\\\" in text else text.replace("\\", "")


def _item(data: str, at: int) -> tuple[str | None, int]:
    """Parse the array element at offset `at`. Return it unescaped, or None for NULL, and the offset after it."""
    found = _ITEM.match(data, at)
    if found is None:
        raise ValueError("unterminated quoted string")
    if found[1] is not None:
        return _ESCAPED.sub(r"\1", found[1]), found.end()
    plain = found[2].rstrip(BLANKS)
    if (len(plain) - len(plain.rstrip("\\"))) % 2:
        plain = found[2][: len(plain) + 1]  # Restore the escaped blank that was stripped.
    return None if plain.upper() == "NULL" else _ESCAPED.sub(r"\1", plain), found.end()


def _check_rectangular(value: list[Any]) -> None:
    """Raise ValueError unless sibling subarrays all have the same length and depth."""
    rows = [item for item in value if isinstance(item, list)]
    if rows and (len(rows) != len(value) or len({len(row) for row in rows}) > 1):
        raise ValueError("subarrays have different lengths")
    for row in rows:
        _check_rectangular(row)
    if len({dimensions_of(row) for row in rows}) > 1:
        raise ValueError("subarrays have different depths")


def dimensions_of(value: Any) -> int:
    """Return how deeply lists nest along their first elements: 0 for a scalar or an empty list."""
    return 1 + dimensions_of(value[0]) if isinstance(value, list) and value else 0
