"""PostgreSQL's operators for text, `char(n)` and `bytea`, and its casts to text, are translated for DuckDB."""

from __future__ import annotations

import re
from dataclasses import replace

from ...pg_catalog.types import is_unbounded
from ..regexes import RE2_STEPS, for_re2
from . import json_operators
from .arrays import as_array
from .calls import ROUNDED, UNKNOWN, Call, Family, Operand, bind, regexp_replace_sql, string

_TEXT = re.compile(r"(?:PG_CATALOG \. )?(?:TEXT|VARCHAR|CHARACTER VARYING)")
_WORD = re.compile(r"[^-\d\[{].*", re.DOTALL)
"""This matches a string that cannot be a JSON number, array or object."""


def as_text(call: Call, operand: Operand) -> Operand:
    """Return an SQL operand that prints a value as PostgreSQL does, or the operand itself if DuckDB's text matches."""
    text = f"CAST({operand.sql} AS VARCHAR)"
    match operand.family:
        case Family.JSON:
            text = json_operators.json_as_text(call, operand)
        case Family.CHAR:
            text = f"rtrim({operand.sql}, ' ')"
        case Family.BYTEA:
            text = f"({string(chr(92) + 'x')} || lower(hex({operand.sql})))"
        case Family.NUMERIC if is_unbounded(operand.type or ""):
            text = f"rtrim(rtrim({text}, '0'), '.')"
        case Family.FLOAT if operand.declared == ROUNDED and operand.exact:
            text = f"CAST({operand.exact} AS VARCHAR)"
        case Family.FLOAT:
            text = _float_text(text)
        case Family.ARRAY if not call.is_stored:
            text = _array_text(call, operand)
        case Family.DATETIME if operand.type == "INTERVAL":
            text = _interval_text(text)
        case _ if operand.type == UNKNOWN and operand.is_simple:
            text = f"if(typeof({operand.sql}) IN ('DOUBLE', 'FLOAT'), {_float_text(text)}, {text})"
        case _:
            return operand
    return Operand(text, "VARCHAR", has_parameter=operand.has_parameter, is_volatile=operand.is_volatile)


def as_output(call: Call, operand: Operand) -> Operand:
    """Return an SQL operand for the text that a client would get for a value. Unlike in a cast, true is `t`."""
    if operand.type == "BOOLEAN":
        return replace(operand.written(f"left(CAST({operand.sql} AS VARCHAR), 1)", "VARCHAR"), literal=None)
    return operand if operand.type == UNKNOWN else as_text(call, operand)


def _float_text(text: str) -> str:
    """Return SQL that respells a float's text as PostgreSQL does: no `.0`, and `Infinity` and `NaN`."""
    return f"replace(replace({regexp_replace_sql(text, '[.]0$', '')}, 'inf', 'Infinity'), 'nan', 'NaN')"


def _interval_text(text: str) -> str:
    """Return SQL that respells an interval's text as PostgreSQL does: `mons`, `-1 days`, `+` after a negative part."""
    text = regexp_replace_sql(f"replace({text}, 'month', 'mon')", "(-1 [a-z]+)", r"\1s")
    return regexp_replace_sql(text, "(-[0-9]+ [a-z]+ )([0-9])", r"\1+\2")


def _array_text(call: Call, array: Operand) -> str:
    """Return SQL that prints a list in PostgreSQL's array format, such as `{a,"b c",NULL}`."""
    element = Operand("__element", re.sub(r"\[\d*\]$", "", array.type or ""), is_simple=True)
    text = as_output(call, element).sql
    if element.family is not Family.ARRAY:
        needs_quotes = string(r'(?i)^null$|^$|[{},"\\\s]')
        escaped = regexp_replace_sql("__text", r'["\\]', r"\\\0")
        quoted = f"""if(regexp_matches(__text, {needs_quotes}), '"' || {escaped} || '"', __text)"""
        text = bind(f"CAST({text} AS VARCHAR)", "__text", quoted)
    elements = f"list_transform({array.sql}, lambda __element: coalesce({text}, 'NULL'))"
    return f"({string('{')} || array_to_string({elements}, ',') || '}}')"


def is_cast_to_text(detail: str) -> bool:
    """Return whether the type of a cast is `text`, or `varchar` without a length."""
    return _TEXT.fullmatch(detail) is not None


def cast(call: Call) -> Operand | None:
    """Translate a cast to text so that the value prints as in PostgreSQL, or return None to keep DuckDB's cast."""
    text = as_text(call, call.operands[0])
    return None if text is call.operands[0] else text


def concatenate(call: Call) -> Operand | str:
    """Translate `||`: bytes stay bytes, and other operands are converted to text as in PostgreSQL."""
    if all(operand.family is Family.BYTEA or operand.is_untyped for operand in call.operands):
        is_bytes = any(operand.family is Family.BYTEA for operand in call.operands)
        operands = [
            operand.cast("bytea") if is_bytes and operand.is_untyped else operand for operand in call.operands
        ]
        return Operand(call.with_operands(operands), "BLOB" if is_bytes else "VARCHAR")
    if any(operand.type == UNKNOWN for operand in call.operands):
        return call.with_operands(call.operands)
    return Operand(call.with_operands([as_text(call, operand) for operand in call.operands]), "VARCHAR")


def compare_padded(call: Call) -> str:
    """Return SQL that compares `char(n)` values without their trailing blanks.

    An equality on a key column is left alone unless a literal is shorter than n, so that it can still be routed.
    """
    column = next(operand for operand in call.operands if operand.family is Family.CHAR)
    is_full = all(
        operand.literal is None or len(operand.literal.rstrip(" ")) >= _length(column)
        for operand in call.operands
    )
    if column.is_key and call.operator in ("=", "IN") and is_full:
        return call.with_operands(call.operands)  # A trimmed key could be neither routed nor looked up.
    trimmed = [
        operand.written(f"rtrim({operand.sql}, ' ')")
        if operand.family is Family.CHAR or operand.is_untyped
        else operand
        for operand in call.operands
    ]
    return call.with_operands(trimmed)


def _length(operand: Operand) -> int:
    """Return the n of an operand declared as `char(n)`, or 0 if it has no declared length."""
    return int(re.sub(r"\D", "", operand.declared) or 0)


def compare_extracted(call: Call) -> str:
    """Return SQL for an equality of `->>` text with literals, without PostgreSQL-style JSON printing where safe."""
    others = [operand for operand in call.operands if operand.extraction is None]
    if others and all(_WORD.fullmatch(operand.literal or "") for operand in others):
        return call.with_operands([json_operators.unformatted(operand) for operand in call.operands])
    return call.with_operands(call.operands)


def match(call: Call) -> str:
    """Translate LIKE, `~` and their variants: pad a `char(n)`, and convert a regular expression for RE2."""
    text, pattern = call.operands
    if text.family is Family.CHAR and _length(text):
        text = text.written(f"rpad({text.sql}, {_length(text)}, ' ')")
    return call.with_operands((text, as_regex(pattern) if call.operator.strip("!*") == "~" else pattern))


def match_array(call: Call) -> str:
    """Translate LIKE, `~` or one of their variants with ANY or ALL of an array of patterns."""
    text, patterns = call.operands
    pattern = Operand("__pattern", "VARCHAR", is_simple=True)
    operand = as_regex(pattern).sql if call.detail.strip("!*") == "~" else pattern.sql
    operator = f"NOT {call.detail}" if call.place.has_negated_operator else call.detail
    deciding, other = ("false", "true") if call.place.is_for_all else ("true", "false")

    def write(value: str, listed: str) -> str:
        results = f"list_transform({listed}, lambda __pattern: {value} {operator} {operand})"
        is_known = f"list_position({results}, NULL) IS NULL AND {listed} IS NOT NULL"
        return (
            f"CASE WHEN list_contains({results}, {deciding}) THEN {deciding} WHEN {is_known} THEN {other} END"
        )

    return call.let([text.cast("VARCHAR"), as_array(patterns, "VARCHAR[]")], write)


def as_regex(pattern: Operand) -> Operand:
    """Convert an operand that is a regular expression for RE2, including the `literal` of a constant."""
    if pattern.literal is None:
        text = pattern.cast("VARCHAR").sql if pattern.is_untyped else pattern.sql
        for old, new in RE2_STEPS:
            text = regexp_replace_sql(text, old, new)
        return replace(pattern.written(f"('(?s)' || {text})"), is_simple=False)
    text = for_re2(pattern.literal)
    return pattern if text == pattern.literal else replace(pattern.written(string(text)), literal=text)
