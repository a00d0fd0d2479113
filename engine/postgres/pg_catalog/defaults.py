"""Column defaults are formatted as in PostgreSQL.

Clients parse this text: Rails reads a string without its cast as nil.
"""

from __future__ import annotations

import re
from decimal import Decimal

from ...parser.lexer import Kind, Lexeme, significant
from ...types import quote_string

_SEQUENCE = re.compile(r"nextval\('(?:main[.])?([^']*)'\)")
_PLAIN_NAME = re.compile(r'"([a-z_][a-z0-9_]*)"')
_NEEDS_QUOTES = re.compile(r'(?i)^null$|^$|[{},"\\\s]')
_NUMBERS = re.compile(r"smallint|integer|bigint|numeric|real|double precision")


def format_default(default: str, type_name: str) -> str:
    """Return a column default as PostgreSQL shows it, such as `'a'::text`, given DuckDB's text of it.

    `type_name` is the column's PostgreSQL type, without modifiers.
    """
    if default.startswith("nextval("):
        return _SEQUENCE.sub(r"nextval('\1'::regclass)", _PLAIN_NAME.sub(r"\1", default))
    value = _without_casts(significant(default))
    words = [lexeme.upper or lexeme.text for lexeme in value]
    if len(value) == 1 and value[0].string is not None:
        return _constant(value[0].string, type_name)
    if words[:1] == ["-"] and len(value) == 2 and value[1].kind is Kind.NUMBER:
        return _constant(f"-{words[1]}", type_name)
    elements = _elements(value, words) if type_name.endswith("[]") else None
    return default if elements is None else f"{quote_string('{' + ','.join(elements) + '}')}::{type_name}"


def _without_casts(value: list[Lexeme]) -> list[Lexeme]:
    """Strip enclosing casts, so that `CAST('a' AS VARCHAR)` becomes `'a'`."""
    while [lexeme.upper or lexeme.text for lexeme in value[:2]] == ["CAST", "("] and value[-1].text == ")":
        end = max(at for at, lexeme in enumerate(value) if lexeme.upper == "AS")
        value = value[2:end]
    return value


def _constant(text: str, type_name: str) -> str:
    """Format a constant default: a Boolean or unsigned number bare, and anything else as `'text'::type`."""
    if type_name == "boolean" and text in ("t", "f"):
        return "true" if text == "t" else "false"
    if _NUMBERS.fullmatch(type_name) and re.fullmatch(r"\d+(\.\d+)?", text):
        return str(Decimal(text))
    return f"{quote_string(text)}::{'bpchar' if type_name == 'character' else type_name}"


def _elements(value: list[Lexeme], words: list[str]) -> list[str] | None:
    """Return the elements of a constant list in array text format, or None for any other expression."""
    start = 1 if words[:1] == ["["] else 2 if words[:2] == ["LIST_VALUE", "("] else 0
    items = value[start:-1:2]
    is_constant = all(item.kind in (Kind.STRING, Kind.NUMBER) or item.upper == "NULL" for item in items)
    if not start or not is_constant or set(words[start + 1 : -1 : 2]) - {","}:
        return None
    return [item.text if item.string is None else _element(item.string) for item in items]


def _element(text: str) -> str:
    """Return a string as an element of PostgreSQL's array text, quoted and escaped if necessary."""
    return '"' + re.sub(r'["\\]', r"\\\g<0>", text) + '"' if _NEEDS_QUOTES.search(text) else text
