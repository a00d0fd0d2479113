"""Lists the DuckDB functions that the fast path evaluates, with their signatures.

They are the ones that `postgres/dialect/operators` translates the `jsonb` operators to. The fast path evaluates that
translation, so each operator is defined once, and a replication group needs nothing but the SQL that it is sent.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from functools import lru_cache
from itertools import zip_longest
from typing import Any, NamedTuple

from ...storage.failures import UnsupportedError
from . import json_functions as json
from .values import checked, json_parameter, text_of

_MAX_LENGTH = 1 << 16
"""This bounds intermediate results, because the event loop may compute them."""
_STRING = r'"(?:[^"\\]|\\.)*"'
_PATTERNS = frozenset(
    {
        rf"({_STRING})|(-?\d[\d.eE+-]*)",
        rf"({_STRING})|[.]0\b",
        f'{_STRING}:?|[^"]+',
        r'(,)\n( ) *|\n *|\\u0000K\d{7}|"\\u0000([-\d.]+)"',
        r'"\\u0000([^"]*)"',
        r'^"\\u0000.*[eE]',
        r'["\\]',
        " *[-+]?[0-9]+",
        "/[^/]*$",
        "/-[0-9]+$",
    }
)
"""Python's engine agrees with DuckDB's on these. Another pattern could also take exponential time in Python."""
_REPLACEMENTS = {text: text for text in ("", r"\1", r"\1\2\3", r'\1"\\u0000\2"')} | {r"\\\0": r"\\\g<0>"}
_FORMATS = frozenset({"%d", "$[%d]", r'"\u0000K%07d%s'})


class Signature(NamedTuple):
    """This is one overload of a function. Its parameters are types or keys of `CONVERSIONS`, separated by spaces.

    With `is_strict`, a NULL argument makes the result NULL. Otherwise such a call is left to DuckDB.
    """

    parameters: str
    result: str
    function: Callable[..., Any]
    is_strict: bool = True


@lru_cache
def _pattern(text: str) -> re.Pattern[str]:
    """Compile a regular expression to match as in DuckDB. Raises UnsupportedError unless it is in `_PATTERNS`."""
    return re.compile(checked(text, text in _PATTERNS).replace("$", r"\Z"), re.ASCII)


def _bounded(text: str) -> Any:
    """Return a text unchanged, or raise UnsupportedError if it is longer than `_MAX_LENGTH`."""
    return checked(text, len(text) <= _MAX_LENGTH)


def _replace(text: str, old: str, new: str) -> str:
    """Replace every `old` by `new`. Raises UnsupportedError if `old` is empty or the result may be too long."""
    checked(text, bool(old) and len(text) + text.count(old) * len(new) <= _MAX_LENGTH)
    return text.replace(old, new)


def _regexp_replace(text: str, pattern: re.Pattern[str], replacement: str, is_global: bool = False) -> Any:
    """Replace the first match of a pattern, or all of them if `is_global`. Raises UnsupportedError."""
    try:
        return _bounded(pattern.sub(replacement, text, 0 if is_global else 1))
    except re.error:
        raise UnsupportedError("a replacement names a group that its pattern lacks") from None


def _printf(template: str, *values: Any) -> Any:
    """Format values with a `%` template. Raises UnsupportedError if their number does not match it."""
    return checked(template, template.count("%") == len(values)) % values


def _concatenate(left: list[Any], right: list[Any]) -> Any:
    """Concatenate two lists. Raises UnsupportedError if the result would be too long."""
    return checked(left, len(left) + len(right) <= _MAX_LENGTH) + right


CONVERSIONS: dict[str, tuple[tuple[str, ...], Callable[[Any], Any] | None]] = {
    "text": (("VARCHAR", "JSON"), None),
    "integer": (("INTEGER", "BIGINT", "HUGEINT"), None),
    "path": (("VARCHAR", "SMALLINT", "INTEGER", "BIGINT"), json.path_of),
    "pointer": (("VARCHAR",), lambda text: json.path_of(checked(text, text.startswith(("/", "$"))))),
    "pattern": (("VARCHAR",), _pattern),
    "replacement": (("VARCHAR",), lambda text: checked(_REPLACEMENTS.get(text), text in _REPLACEMENTS)),
    "format": (("VARCHAR",), lambda text: checked(text, text in _FORMATS)),
    "global": (("VARCHAR",), lambda text: checked(True, text == "g")),
    "string_agg": (("VARCHAR",), lambda text: checked(text, text == "string_agg")),
    "empty": (("VARCHAR",), lambda text: checked(text, not text)),
}
"""Each kind of parameter accepts these types, and passes its argument through this function."""

PARAMETER_CHECKS: dict[str, Callable[[Any], Any]] = {
    "VARCHAR": text_of,
    "JSON": json_parameter,
    "text": lambda value: text_of(value) if type(value) is str else json_parameter(value),
    "path": lambda value: value if type(value) is int else text_of(value),
}
"""A statement's parameter has the type of its value, so it is checked on each execution, and never cast."""

_LISTS = ("VARCHAR[]", "JSON[]")
SIGNATURES: dict[str, list[Signature]] = {
    "json_extract": [Signature("text path", "JSON", json.extract)],
    "json_extract_string": [Signature("text path", "VARCHAR", json.extract_string)],
    "json_type": [Signature(types, "VARCHAR", json.type_of) for types in ("text", "text pointer")],
    "json_array_length": [
        Signature(types, "UBIGINT", json.array_length) for types in ("text", "text pointer")
    ],
    "json_exists": [Signature("text pointer", "BOOLEAN", json.exists)],
    "json_keys": [Signature("text", "VARCHAR[]", json.keys)],
    "json_normalize": [Signature("text", "VARCHAR", json.normalize)],
    "json_pretty": [Signature("text", "VARCHAR", json.pretty)],
    "json_set": [Signature("JSON pointer JSON", "JSON", json.set_member, is_strict=False)],
    "json_replace": [Signature("JSON pointer JSON", "JSON", json.replace, is_strict=False)],
    "json_remove": [Signature("JSON pointer", "JSON", json.replace, is_strict=False)],
    "json_array": [Signature("JSON", "JSON", lambda value: json.array([value]), is_strict=False)],
    "to_json": [Signature("JSON[]", "JSON", json.array)],
    "regexp_replace": [
        Signature(f"text pattern replacement{options}", "VARCHAR", _regexp_replace)
        for options in ("", " global")
    ],
    "regexp_extract_all": [
        Signature(
            "text pattern", "VARCHAR[]", lambda text, pattern: [match[0] for match in pattern.finditer(text)]
        )
    ],
    "regexp_matches": [
        Signature("text pattern", "BOOLEAN", lambda text, pattern: bool(pattern.search(text)))
    ],
    "regexp_full_match": [
        Signature("text pattern", "BOOLEAN", lambda text, pattern: bool(pattern.fullmatch(text)))
    ],
    "replace": [Signature("VARCHAR VARCHAR VARCHAR", "VARCHAR", _replace)],
    # A cast to an integer uses this to make a fraction invalid, so a text that it changes is an error anyway.
    "translate": [
        Signature(
            "VARCHAR VARCHAR VARCHAR", "VARCHAR", lambda text, old, _: checked(text, {*old}.isdisjoint(text))
        )
    ],
    "suffix": [Signature("VARCHAR VARCHAR", "BOOLEAN", str.endswith)],
    "strlen": [Signature("VARCHAR", "BIGINT", lambda text: len(text.encode()))],
    "printf": [
        Signature(types, "VARCHAR", _printf) for types in ("format integer", "format integer VARCHAR")
    ],
    "len": [Signature("list", "BIGINT", len)],
    "list_aggr": [
        Signature(
            "VARCHAR[] string_agg empty",
            "VARCHAR",
            lambda texts, *_: _bounded("".join(checked(texts, bool(texts) and None not in texts))),
        )
    ],
    "list_concat": [Signature(f"{kind} {kind}", kind, _concatenate, is_strict=False) for kind in _LISTS],
    "list_contains": [Signature("VARCHAR[] VARCHAR", "BOOLEAN", operator.contains)],
    "list_has_any": [
        Signature("VARCHAR[] VARCHAR[]", "BOOLEAN", lambda all_, some: bool({*all_} & {*some} - {None}))
    ],
    "list_has_all": [
        Signature("VARCHAR[] VARCHAR[]", "BOOLEAN", lambda all_, some: {*all_, None} >= {*some})
    ],
    "list_zip": [
        Signature(
            "VARCHAR[] JSON[]",
            '{"1": "VARCHAR", "2": "JSON"}[]',
            lambda *lists: [*zip_longest(*lists)],
            is_strict=False,
        )
    ],
    "||": [
        Signature("VARCHAR VARCHAR", "VARCHAR", lambda left, right: _bounded(left + right)),
        Signature("JSON[] JSON[]", "JSON[]", _concatenate, is_strict=False),
    ],
}
WILDCARDS = {"'$[*]'": json.elements, "'$.*'": json.members}
"""With these paths, `json_extract` returns a list."""
