"""`to_char`, `to_date` and `to_timestamp` take templates such as 'YYYY-MM-DD HH24:MI'.

A constant template is split into its fields here. Neighbouring fields that `strftime` can write share one call of it,
which a rollup recognizes as a function of its buckets.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import groupby

from ....errors import NotSupportedError
from ....lazy import dataclass
from ....types import quote_string
from ...values.inputs import TIMESTAMPTZ
from ..operators.calls import UNKNOWN, Call
from . import number_formats
from .table import Arguments, added, shared
from .zones import abbreviated

_CODES = {
    "YYYY": "%Y",
    "YY": "%y",
    "IYYY": "%G",
    "MM": "%m",
    "DD": "%d",
    "DDD": "%j",
    "IW": "%V",
    "ID": "%u",
    "HH24": "%H",
    "HH12": "%I",
    "HH": "%I",
    "MI": "%M",
    "SS": "%S",
    "MS": "%g",
    "US": "%f",
    "FF3": "%g",
    "FF6": "%f",
}
_NAMES = {"MONTH": "%B", "MON": "%b", "DAY": "%A", "DY": "%a"}
_OFFSET = "date_part('timezone', {x})"
_NUMBERS = {
    "YYYY": ("year({x})", 4),
    "YYY": ("year({x}) % 1000", 3),
    "YY": ("year({x}) % 100", 2),
    "Y": ("year({x}) % 10", 1),
    "IYYY": ("isoyear({x})", 4),
    "IYY": ("isoyear({x}) % 1000", 3),
    "IY": ("isoyear({x}) % 100", 2),
    "I": ("isoyear({x}) % 10", 1),
    "CC": ("century({x})", 2),
    "Q": ("quarter({x})", 1),
    "MM": ("month({x})", 2),
    "WW": ("(dayofyear({x}) + 6) // 7", 2),
    "W": ("(day({x}) + 6) // 7", 1),
    "IW": ("week({x})", 2),
    "DDD": ("dayofyear({x})", 3),
    "IDDD": ("week({x}) * 7 + isodow({x}) - 7", 3),
    "DD": ("day({x})", 2),
    "D": ("dayofweek({x}) + 1", 1),
    "ID": ("isodow({x})", 1),
    "J": ("CAST({x} AS DATE) - DATE '1970-01-01' + 2440588", 1),
    **dict.fromkeys(("HH", "HH12"), ("(hour({x}) + 11) % 12 + 1", 2)),
    "HH24": ("hour({x})", 2),
    "MI": ("minute({x})", 2),
    "SS": ("second({x})", 2),
    **dict.fromkeys(("SSSS", "SSSSS"), ("hour({x}) * 3600 + minute({x}) * 60 + second({x})", 1)),
    **{f"FF{n}": (f"microsecond({{x}}) % 1000000 // {10 ** (6 - n)}", n) for n in range(1, 7)},
    "MS": ("millisecond({x}) % 1000", 3),
    "US": ("microsecond({x}) % 1000000", 6),
}
"""This maps each numeric field to its template and its number of digits."""
_ALWAYS_PADDED = frozenset({"MS", "US", *(f"FF{n}" for n in range(1, 7))})
_OF_INTERVALS = frozenset({"YYYY", "YY", "MM", "DD", "HH24", "MI", "SS", "MS", "US", "FF3", "FF6"})
_TEXTS = {
    **dict.fromkeys(("AM", "PM"), "strftime({x}, '%p')"),
    **dict.fromkeys(("A.M.", "P.M."), "if(strftime({x}, '%p') = 'AM', 'A.M.', 'P.M.')"),
    **dict.fromkeys(("AD", "BC"), "if(era({x}) = 1, 'AD', 'BC')"),
    "RM": "string_split('I II III IV V VI VII VIII IX X XI XII', ' ')[month({x})]",
    "Y,YYY": "printf('%d,%03d', year({x}) // 1000, year({x}) % 1000)",
    "OF": "strftime({x}, '%z')",
    "TZH": f"printf('%+03d', {_OFFSET} // 3600)",
    "TZM": f"printf('%02d', abs({_OFFSET}) % 3600 // 60)",
}
_LONGEST_FIRST = sorted([*_NUMBERS, *_NAMES, *_TEXTS, "TZ"], key=len, reverse=True)
_FIELD = re.compile(
    r'"(?P<quoted>(?:[^"\\]|\\.)*)"?'
    rf"|(?P<compact>FM|TM)?(?P<name>{'|'.join(map(re.escape, _LONGEST_FIRST))})"
    r'(?P<ordinal>TH)?|FX|\\(?P<escaped>")|(?P<plain>.)',
    re.IGNORECASE | re.DOTALL,
)
_AT_RUN_TIME = (
    "CASE WHEN regexp_full_match(upper({template}), '(YYYY|MM|DD|HH24|MI|[^A-Z0-9\"\\\\%]|SS([^A-Z0-9\"\\\\%]|$))*')"
    " THEN replace(replace(replace(replace(replace(replace(upper({template}), 'MM', '%m'), 'DD', '%d'), 'YYYY', '%Y'),"
    " 'HH24', '%H'), 'SS', '%S'), 'MI', '%M')"
    " ELSE '%(a parameter cannot be the template ' || {template} || ')' END"
)
"""This converts a template that is a parameter. DuckDB needs a constant, and rejects an invalid format."""


@dataclass(frozen=True, slots=True)
class _Piece:
    """A piece of the output is a `strftime` format, or else the template `sql`."""

    format: str = ""
    sql: str = ""


def _fields(template: str) -> Iterator[re.Match[str] | str]:
    """Yield a template's fields, and the literal text between them."""
    for found in _FIELD.finditer(template):
        name = found["name"]
        if name is None:
            yield re.sub(r"\\(.)", r"\1", found["quoted"] or "") + (found["escaped"] or found["plain"] or "")
        elif name.isupper() or name.islower() or (name.istitle() and name.upper() in _NAMES):
            yield found
        else:
            yield found[0]


def _piece(call: Call, field: re.Match[str] | str, *, is_interval: bool) -> _Piece:
    """Return how one field is written."""
    if isinstance(field, str):
        return _Piece(sql=quote_string(field)) if is_interval else _Piece(field.replace("%", "%%"))
    written, name, is_compact = field["name"], field["name"].upper(), bool(field["compact"])
    if is_interval and (name not in _OF_INTERVALS or field["ordinal"]):
        raise _unsupported(call, f"the field {field[0]} of an interval", "Use HH24, MI, SS, DD, MM or YYYY.")
    if name in _NUMBERS:
        return _number(name, field["ordinal"], is_compact=is_compact, is_interval=is_interval)
    if name in _NAMES and written.istitle() and (is_compact or len(name) < 3 or name == "MON"):
        return _Piece(_NAMES[name])
    if name in _NAMES:
        sql = f"strftime({{x}}, '{_NAMES[name]}')"
        sql = f"upper({sql})" if written.isupper() else sql
    else:
        sql = abbreviated("{x}", call.time_zone()) if name == "TZ" else _TEXTS[name]
    if not is_compact and (width := {"MONTH": 9, "DAY": 9, "RM": 4}.get(name)):
        sql = f"rpad({sql}, {width}, ' ')"
    return _Piece(sql=f"lower({sql})" if written.islower() else sql)


def _number(name: str, ordinal: str | None, *, is_compact: bool, is_interval: bool) -> _Piece:
    """Return how a numeric field is written. `ordinal` is its suffix TH, if it has one."""
    value, digits = _NUMBERS[name]
    is_padded = not is_compact or name in _ALWAYS_PADDED
    if (
        name in _CODES
        and not (ordinal or is_interval)
        and (is_padded or name in ("MM", "DD", "HH24", "HH12"))
    ):
        return _Piece(_CODES[name] if is_padded else _CODES[name].replace("%", "%-"))
    sql = f"printf('%0{digits}d', {value})" if is_padded else f"CAST({value} AS VARCHAR)"
    if is_interval and name != "DD" and name not in _ALWAYS_PADDED:  # There, the sign takes a digit's place.
        sql = f"if({value} < 0, '-', '') || {sql.replace(value, f'abs({value})')}"
    if ordinal:
        suffix = (
            f"CASE if(({value}) % 100 // 10 = 1, 0, ({value}) % 10)"
            " WHEN 1 THEN 'st' WHEN 2 THEN 'nd' WHEN 3 THEN 'rd' ELSE 'th' END"
        )
        sql += f" || upper({suffix})" if ordinal.isupper() else f" || {suffix}"
    return _Piece(sql=sql)


def _written(call: Call, given: Arguments) -> str | None:
    """Return the template of `to_char` of a date, time or interval. Raises NotSupportedError."""
    kind, template = given["x"].type, given["template"].literal
    if kind == UNKNOWN and (number := number_formats.written(call, given)):
        return number
    if template is None:
        return f"strftime({{x}}, {_parameter(call, given)})"
    pieces = [_piece(call, field, is_interval=kind == "INTERVAL") for field in _fields(template)]
    parts: list[str] = []
    for is_format, run in groupby(pieces, key=lambda piece: not piece.sql):
        texts = [piece.sql or piece.format for piece in run]
        parts += [f"strftime({{x}}, {quote_string(''.join(texts))})"] * any(texts) if is_format else texts
    sql = " || ".join(parts) or "CAST(NULL AS VARCHAR)"
    if len(parts) > 1 or not sql.startswith("strftime"):
        sql = f"CASE WHEN {{x}} IS NOT NULL THEN {sql} END"
    if kind == "DATE" and any(re.search("%[zZ]|timezone", piece.sql) for piece in pieces):
        return sql.replace("{x}", f"CAST({{x}} AS {TIMESTAMPTZ})")
    return sql.replace("{x}", "(DATE '2000-01-01' + {x})") if kind == "TIME" else sql


def _read(call: Call, given: Arguments) -> str:
    """Return the template of `to_date` or `to_timestamp`. Raises NotSupportedError for what `strptime` cannot read."""
    kind, template = "DATE" if call.operator == "to_date()" else "TIMESTAMPTZ", given["template"].literal
    if template is None:
        return f"CAST(strptime({{s}}, {_parameter(call, given)}) AS {kind})"
    known = {**_CODES, **_NAMES, "AM": "%p", "PM": "%p"}
    codes = [
        field.replace("%", "%%")
        if isinstance(field, str)
        else None
        if field["ordinal"]
        else known.get(field["name"].upper())
        for field in _fields(template)
    ]
    if None in codes or {"%Y", "%G", "%y"}.isdisjoint(codes):
        hint = "Use strptime(text, '%d.%m.%y') to parse a time with a DuckDB format."
        raise _unsupported(call, f"the template {quote_string(template)}", hint)
    time = f"strptime({{s}}, {quote_string(''.join(map(str, codes)))})"
    if "%y" in codes:  # PostgreSQL's century begins one year later.
        time = f"{time} + to_years(if(year({time}) = 1969, 100, 0))"
    return f"CAST({time} AS {kind})"


def _parameter(call: Call, given: Arguments) -> str:
    """Return the SQL that converts a template which is a parameter. Raises NotSupportedError for an expression."""
    if not (given["template"].has_parameter and given["template"].is_simple):
        raise _unsupported(call, "a non-constant template", "Use a string literal, such as 'YYYY-MM-DD'.")
    return _AT_RUN_TIME


def _number_written(call: Call, given: Arguments) -> str:
    """Return the template of `to_char` of a number. Raises NotSupportedError."""
    if (template := number_formats.written(call, given)) is None:
        literal = given["template"].literal
        what = "a non-constant template" if literal is None else f"the template {quote_string(literal)}"
        raise _unsupported(
            call, what, "Use format('{:,.2f}', 1234.5) in DuckDB's dialect to format a number."
        )
    return template


def _unsupported(call: Call, what: str, hint: str) -> NotSupportedError:
    """Return the error "name() with … is not supported"."""
    return NotSupportedError(
        f"{call.operator} with {what} is not supported", hint=hint, position=call.position
    )


FUNCTIONS = (
    shared("to_char(x =number, template text) -> VARCHAR", _number_written),
    *(
        shared(f"to_char(x {kind}, template text) -> VARCHAR", _written)
        for kind in ("=date", "=time", "=timestamp", "=interval", "timestamptz")
    ),
    shared("to_date(s text, template text) -> DATE", _read),
    shared(f"to_timestamp(s text, template text) -> {TIMESTAMPTZ}", _read),
    added("to_number(s text, template text)", number_formats.read),
)
