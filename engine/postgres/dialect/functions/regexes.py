"""These are the functions that take a regular expression. Their flags must be constants."""

from __future__ import annotations

import re

from ....errors import DataError, NotSupportedError
from ....types import quote_string
from ..operators.calls import Call, Operand, checked
from ..regexes import count_capture_groups, for_re2, substring_regex
from .table import Arguments, added, corrected, integer_of, shared

_FLAGS = {"c": "", "g": "", "i": "i", "m": "m-s", "n": "m-s", "p": "-s", "s": ""}
"""This maps PostgreSQL's flags to those that RE2 takes inside a pattern."""
_FOR_DUCKDB = frozenset("l")
_REPLACEMENT_STEPS = ((r"\\\\", "\x01"), (r"\\([^1-9&]|$)", "\x01\\1"), (r"\\&", r"\\0"), ("\x01", r"\\\\"))
"""These substitutions convert a replacement. In PostgreSQL `\\&` is the match, and unknown escapes are literal."""


def _pattern(call: Call, given: Arguments, *, is_global: bool = False) -> str:
    """Return the template of the pattern with its flags. Raises errors.Error for flags that cannot be used."""
    flags = given["flags"].literal if "flags" in given else ""
    if flags is None:
        raise NotSupportedError(
            f"the flags of {call.operator} must be a string literal", position=call.position
        )
    if unknown := set(flags) - _FLAGS.keys() | (set() if is_global else set(flags) & {"g"}):
        message = f'{call.operator} does not support the regular expression option "{min(unknown)}"'
        raise DataError(message, sqlstate="22023", position=call.position)
    prefix = "".join(
        f"(?{_FLAGS[flag]})" for flag in flags.rpartition("c")[2] + flags.replace("i", "") if _FLAGS[flag]
    )
    literal = given["p"].literal
    if literal is not None:
        return quote_string(f"(?s){prefix}{literal.removeprefix('(?s)')}" if prefix else literal)
    return f"('(?s){prefix}' || {{p}}[5:])" if prefix else "{p}"


def _groups(call: Call, pattern: Operand) -> int:
    """Return the number of a pattern's capture groups. Raises NotSupportedError unless it is a literal."""
    if pattern.literal is None:
        raise NotSupportedError(
            f"the pattern of {call.operator[:-2]} must be a string literal",
            position=call.position,
            hint="Use regexp_extract for a non-constant pattern.",
        )
    return count_capture_groups(pattern.literal)


def _match(call: Call, given: Arguments) -> str:
    """Return the template of `regexp_match`: the first match's groups, or the whole match without groups."""
    pattern, groups = _pattern(call, given), range(1, _groups(call, given["p"]) + 1) or [0]
    parts = ", ".join(f"regexp_extract_all({{s}}, {pattern}, {group})[1]" for group in groups)
    return f"CASE WHEN regexp_matches({{s}}, {pattern}) THEN [{parts}] END"


def _matches(call: Call, given: Arguments) -> str | None:
    """Return the template of `regexp_matches`. Where PostgreSQL allows no set, it is DuckDB's predicate."""
    if not call.place.allows_set or call.is_stored:
        return None
    pattern, names = (
        _pattern(call, given, is_global=True),
        [f"g{n}" for n in range(_groups(call, given["p"]))],
    )
    found = f"regexp_extract_all({{s}}, {pattern}, {names or 0})"
    listed = ", ".join(f"(__match).{name}" for name in names) or "__match"
    first = "" if "g" in (given["flags"].literal or "") else "[:1]"
    return f"list_transform({found}{first}, lambda __match: [{listed}])"


def _replace(call: Call, given: Arguments) -> str | None:
    """Return the template of `regexp_replace` of the first match or of all."""
    flags, replacement = given["flags"].literal, "{replacement}"
    if (literal := given["replacement"].literal) is None:
        for old, new in _REPLACEMENT_STEPS:
            replacement = f"regexp_replace({replacement}, {quote_string(old)}, {quote_string(new)}, 'g')"
    else:
        for old, new in _REPLACEMENT_STEPS:
            literal = re.sub(old, new, literal)
        replacement = quote_string(literal)
    if flags is None or not _FOR_DUCKDB.isdisjoint(flags):
        return None if flags else f"regexp_replace({{s}}, {{p}}, {replacement}, {{flags}})"
    option = ", 'g'" if "g" in flags else ""
    return f"regexp_replace({{s}}, {_pattern(call, given, is_global=True)}, {replacement}{option})"


def _all_from_start(call: Call, given: Arguments, group: str = "0") -> str:
    """Return the template of the list of matches from the position `start` on."""
    pattern = _pattern(call, given)
    if integer_of(given["start"]) == 1:
        return f"regexp_extract_all({{s}}, {pattern}, {group})"
    return checked(
        f"regexp_extract_all(substring({{s}}, {{start}}), {pattern}, {group})",
        ("{start} < 1", "22023", 'invalid value for parameter "start"'),
        (
            rf"{{start}} > 1 AND ({{start}} > length({{s}}) + 1 OR regexp_matches({pattern}, '(^|[^[])\^|\\A'))",
            "0A000",
            "a start is not supported beyond the end of the text, or with an anchored pattern",
        ),
    )


def _substr(call: Call, given: Arguments) -> str:
    """Return the template of `regexp_substr`."""
    return checked(
        f"({_all_from_start(call, given, '{subexpr}')})[{{n}}]",
        ("{n} < 1 OR {subexpr} < 0", "22023", 'invalid value for parameter "n" or "subexpr"'),
    )


def _instr(call: Call, given: Arguments) -> str:
    """Return the template of `regexp_instr` for the first match."""
    pattern = _pattern(call, given)
    before = f"regexp_extract({{s}}, '(?s)^(.*?)(?:' || {pattern} || ')', 1)"
    found = f"CASE regexp_matches({{s}}, {pattern}) WHEN true THEN length({before}) + 1 WHEN false THEN 0 END"
    return f"CAST({found} AS INTEGER)"


def _split(call: Call, given: Arguments) -> str:
    """Return the template of the parts between the matches."""
    pattern = _pattern(call, given)
    split = f"regexp_split_to_array({{s}}, {pattern})"
    parts = f"if(len({split}) = 0, [''], {split})"
    return parts if given["p"].literal is not None else f"CASE WHEN {{p}} IS NOT NULL THEN {parts} END"


def _first_group(call: Call, given: Arguments) -> str | None:
    """Return the template of `substring` with a pattern: its first group, or else the whole match.

    An untyped parameter is a position, as in DuckDB.
    """
    pattern = given["from"]
    if pattern.literal is None and (call.operands[1].is_untyped or call.operands[1].type != "VARCHAR"):
        return None
    return f"regexp_extract_all({{s}}, {{from}}, {min(_groups(call, pattern), 1)})[1]"


def _similar(call: Call, given: Arguments) -> str | None:
    """Return the template of `substring` with a pattern of SIMILAR TO."""
    pattern, escape = (
        given.get(name) or given[other] for name, other in (("similar", "from"), ("escape", "for"))
    )
    if (
        "similar" not in call.names
        and pattern.literal is None
        and (call.operands[1].is_untyped or call.operands[1].type != "VARCHAR")
    ):
        return None
    _groups(call, pattern if escape.literal is not None else escape)
    if len(escape.literal or "") > 1:
        raise DataError(
            "invalid escape string: it must be one character", sqlstate="22025", position=call.position
        )
    regex = for_re2(substring_regex(pattern.literal or "", escape.literal or "", call.position))
    return f"regexp_extract_all({{s}}, {quote_string(regex)}, 1)[1]"


_SUBJECT = "s text, p regex"
FUNCTIONS = (
    added(f"regexp_match({_SUBJECT}, flags text = '') -> VARCHAR[]", _match),
    corrected(f"regexp_matches({_SUBJECT}, flags text = '') -> rows of VARCHAR[]", _matches),
    added(
        f"regexp_like({_SUBJECT}, flags text = '') -> BOOLEAN",
        lambda call, given: f"regexp_matches({{s}}, {_pattern(call, given)})",
    ),
    corrected(f"regexp_replace({_SUBJECT}, replacement text, flags text = '') -> VARCHAR", _replace),
    added(
        f"regexp_count({_SUBJECT}, start int = 1, flags text = '') -> INTEGER",
        lambda call, given: f"CAST(len({_all_from_start(call, given)}) AS INTEGER)",
    ),
    added(
        f"regexp_substr({_SUBJECT}, start int = 1, n int = 1, flags text = '', subexpr int = 0) -> VARCHAR",
        _substr,
    ),
    added(f"regexp_instr({_SUBJECT}) -> INTEGER", _instr),
    corrected(f"regexp_split_to_array({_SUBJECT}, flags text = '') -> VARCHAR[]", _split),
    corrected(f"regexp_split_to_table({_SUBJECT}, flags text = '') -> rows of VARCHAR", _split),
    shared("substring(s text, from regex) -> VARCHAR", _first_group),
    added("substring(s text, from text, for text) -> VARCHAR", _similar),
    added("substring(s text, similar text, escape text) -> VARCHAR", _similar),
)
