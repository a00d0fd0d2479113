"""Functions whose results differ in DuckDB are translated, as are common ones that DuckDB lacks."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator

from ....errors import DataError, NotSupportedError
from ....parser.brackets import arguments, closing, outermost
from ....parser.edits import Edit, text_at
from ....parser.lexer import Kind
from ....types import fold, quote_string
from .patterns import count_capture_groups, substring_regex, text_of
from .statement import Rule, Statement

_FORMAT_SPECIFIER = re.compile(r"%(?:(\d+)\$)?(-?\d*)([sIL%])")
_PLAIN_NAME = "^[a-z_][a-z0-9_$]*$"
_NUMERIC_PARTS = {
    "second": ("microseconds", 1_000_000, 6),
    "seconds": ("microseconds", 1_000_000, 6),
    "millisecond": ("microseconds", 1_000, 3),
    "milliseconds": ("microseconds", 1_000, 3),
}
"""This maps each fractional time field to DuckDB's field, the divisor and the number of decimals."""

Replacement = Callable[[Statement, int, list[tuple[int, int]]], str | None]
"""A replacement gets a statement, a function name's index and its argument spans. None leaves the call alone."""


def _replacing_rule(replacement: Replacement) -> Rule:
    """Return a dialect rule that replaces a function call by the SQL that `replacement` builds from its arguments."""

    def rule(statement: Statement, index: int) -> Iterable[Edit]:
        lexemes = statement.lexemes
        if text_at(lexemes, index + 1) != "(" or text_at(lexemes, index - 1) == ".":
            return ()
        made = replacement(statement, index, arguments(lexemes, index + 1))
        if made is None:
            return ()
        return (Edit(lexemes[index].start, lexemes[closing(lexemes, index + 1)].end, made),)

    return rule


def _renaming_rule(name: str) -> Rule:
    """Return a rule that only renames a function."""

    def rule(statement: Statement, index: int) -> Iterator[Edit]:
        lexeme = statement.lexemes[index]
        if text_at(statement.lexemes, index + 1) == "(" and text_at(statement.lexemes, index - 1) != ".":
            yield Edit(lexeme.start, lexeme.end, name)

    return rule


def _from_template(template: str, count: int) -> Rule:
    """Return a rule that puts a call's `count` arguments into a template, as `{0}`, `{1}` and so on."""

    def replacement(statement: Statement, _: int, spans: list[tuple[int, int]]) -> str | None:
        if len(spans) != count:
            return None
        return template.format(*(statement.written(*span) for span in spans))

    return _replacing_rule(replacement)


# String functions.


def _substring(statement: Statement, _: int, spans: list[tuple[int, int]]) -> str | None:
    """Return DuckDB SQL for a call of `substring`, by position or by pattern, or None if the call needs no change."""
    lexemes = statement.lexemes
    parts: dict[str, tuple[int, int]] = {}
    if len(spans) == 1:
        parts = _split_at_keywords(statement, *spans[0])
    elif len(spans) in (2, 3):
        parts = dict(zip(("", "FROM", "FOR"), spans, strict=False))
    text, start, count = parts.get(""), parts.get("FROM"), parts.get("FOR")
    if text is None or ("SIMILAR" not in parts and start is None):
        return None
    written = statement.written(*text)
    if "SIMILAR" in parts or (start is not None and text_of(lexemes[start[0]]) is not None):
        first, escaping = parts.get("SIMILAR", start), parts.get("ESCAPE", count)
        return _substring_by_pattern(statement, written, first or (0, 0), escaping)
    return None if start is None else _substring_by_position(statement, written, start, count)


def _split_at_keywords(statement: Statement, first: int, last: int) -> dict[str, tuple[int, int]]:
    """Split a call's arguments at FROM, FOR, SIMILAR and ESCAPE, and return each part's lexeme span by keyword.

    The first part has the key "".
    """
    found: dict[str, tuple[int, int]] = {}
    word, begin = "", first
    for index in outermost(statement.lexemes, first, last):
        lexeme = statement.lexemes[index]
        if lexeme.upper in ("FROM", "FOR", "SIMILAR", "ESCAPE"):
            found[word] = (begin, index)
            word, begin = lexeme.upper, index + 1
    found[word] = (begin, last)
    return found


def _substring_by_pattern(
    statement: Statement, text: str, pattern: tuple[int, int], escape: tuple[int, int] | None
) -> str:
    """Return SQL for a pattern's first group, or else its whole match. Raises NotSupportedError for a non-literal."""
    lexeme = statement.lexemes[pattern[0]]
    written = text_of(lexeme)
    escaping = "" if escape is None else text_of(statement.lexemes[escape[0]])
    if written is None or escaping is None or pattern[1] - pattern[0] != 1:
        raise NotSupportedError(
            "the pattern of substring must be a string literal",
            position=lexeme.start + 1,
            hint="Use regexp_extract for a non-constant pattern.",
        )
    regex = written if escape is None else substring_regex(written, escaping, lexeme)
    return f"regexp_extract_all({text}, {quote_string(regex)}, {min(count_capture_groups(regex), 1)})[1]"


def _substring_by_position(
    statement: Statement, text: str, start: tuple[int, int], count: tuple[int, int] | None
) -> str | None:
    """Translate a positional substring. DuckDB counts a negative start from the end, and PostgreSQL does not."""
    begin, length = _number(statement, *start), None if count is None else _number(statement, *count)
    if length is not None and length < 0:
        place = statement.lexemes[count[0] if count is not None else 0].start + 1
        raise DataError("negative substring length not allowed", sqlstate="22011", position=place)
    if begin is not None and begin > 0 and (count is None or length is not None):
        return None
    first = f"CAST({statement.written(*start)} AS BIGINT)"
    from_one = str(max(begin, 1)) if begin is not None else f"CASE WHEN {first} < 1 THEN 1 ELSE {first} END"
    if count is None:
        return f"substring({text}, {from_one})"
    if begin is not None and length is not None:
        return f"substring({text}, {from_one}, {max(length + min(begin - 1, 0), 0)})"
    many = f"CAST({statement.written(*count)} AS BIGINT)"
    cut = (
        f"CASE WHEN {many} < 0 THEN error('negative substring length not allowed')"
        f" WHEN {first} < 1 THEN greatest({first} + {many} - 1, 0) ELSE {many} END"
    )
    return f"substring({text}, {from_one}, {cut})"


def _number(statement: Statement, first: int, last: int) -> int | None:
    """Return the value of a span that is just an integer literal, or else None."""
    text = "".join(lexeme.text for lexeme in statement.lexemes[first:last])
    return int(text) if re.fullmatch(r"-?\d{1,9}", text) else None


def _format(statement: Statement, index: int, spans: list[tuple[int, int]]) -> str | None:
    """Translate `format('%s is %I', …)`. DuckDB's syntax differs, so the format must be a literal."""
    lexemes = statement.lexemes
    pattern = text_of(lexemes[spans[0][0]]) if spans and spans[0][1] - spans[0][0] == 1 else None
    if pattern is None:
        raise NotSupportedError(
            "the first argument of format must be a string literal",
            position=lexemes[index].start + 1,
            hint="Build the string with || or concat.",
        )
    pieces, place, number = [], 0, 0
    for found in _FORMAT_SPECIFIER.finditer(pattern):
        if "%" in pattern[place : found.start()]:
            break
        pieces += [quote_string(pattern[place : found.start()])] if found.start() > place else []
        place = found.end()
        if found[3] == "%":
            pieces.append("'%'")
            continue
        number = int(found[1]) if found[1] else number + 1
        if not 0 < number < len(spans):
            raise DataError(
                "too few arguments for format()", sqlstate="22023", position=lexemes[index].start + 1
            )
        pieces.append(_formatted(statement.written(*spans[number]), found[3], found[2]))
    rest = pattern[place:]
    if "%" in rest:
        raise DataError(
            f'unrecognized format() type specifier "{rest[rest.index("%") + 1 : rest.index("%") + 2]}"',
            sqlstate="22023",
            position=lexemes[spans[0][0]].start + 1,
        )
    pieces += [quote_string(rest)] if rest or not pieces else []
    return f"concat({', '.join(pieces)})"


def _formatted(value: str, kind: str, width: str) -> str:
    """Return SQL that renders one `format()` argument as %s, %I or %L, padded to `width`."""
    text = f"CAST({value} AS VARCHAR)"
    if kind == "I":
        text = _identifier(text)
    elif kind == "L":
        text = f"coalesce('''' || replace({text}, '''', '''''') || '''', 'NULL')"
    if not width or width == "-":
        return text
    filled, side = f"coalesce({text}, '')", "rpad" if width.startswith("-") else "lpad"
    wide = f"CAST(greatest(length({filled}), {width.removeprefix('-')}) AS INTEGER)"
    return f"{side}({filled}, {wide}, ' ')"


def _identifier(text: str) -> str:
    """Return SQL that quotes a string as an identifier where necessary, as %I does, and fails for NULL."""
    quoted = f"""'"' || replace({text}, '"', '""') || '"'"""
    reserved = "SELECT keyword_name FROM system.main.duckdb_keywords() WHERE keyword_category = 'reserved'"
    plain = f"regexp_full_match({text}, '{_PLAIN_NAME}') AND {text} NOT IN ({reserved})"
    null = f"{text} IS NULL THEN error('null values cannot be formatted as an SQL identifier')"
    return f"CASE WHEN {null} WHEN {plain} THEN {text} ELSE {quoted} END"


def _regexp_match(statement: Statement, index: int, spans: list[tuple[int, int]]) -> str | None:
    """Translate `regexp_match` to an array of the first match's groups, or of the whole match without groups."""
    if len(spans) != 2:
        return None
    pattern = text_of(statement.lexemes[spans[1][0]]) if spans[1][1] - spans[1][0] == 1 else None
    if pattern is None:
        raise NotSupportedError(
            "the pattern of regexp_match must be a string literal",
            position=statement.lexemes[index].start + 1,
            hint="Use regexp_extract for a non-constant pattern.",
        )
    value, regex = statement.written(*spans[0]), quote_string(pattern)
    groups = range(1, count_capture_groups(pattern) + 1) or [0]
    parts = ", ".join(f"regexp_extract({value}, {regex}, {group})" for group in groups)
    return f"CASE WHEN regexp_matches({value}, {regex}) THEN [{parts}] END"


# Numbers and times.


def _extract(statement: Statement, _: int, spans: list[tuple[int, int]]) -> str | None:
    """Translate `extract(part FROM time)`, which returns a NUMERIC that includes the fraction."""
    parts = _split_at_keywords(statement, *spans[0]) if len(spans) == 1 else {}
    if "FROM" not in parts:
        return None
    field, value = statement.written(*parts[""]), statement.written(*parts["FROM"])
    name = fold(field.strip("'\""))
    if name in _NUMERIC_PARTS:
        other, many, digits = _NUMERIC_PARTS[name]
        return f"CAST(extract({other} FROM {value}) / {many} AS DECIMAL(18, {digits}))"
    if name == "epoch":
        return f"CAST(extract(epoch FROM {value}) AS DECIMAL(20, 6))"
    return f"CAST(extract({field} FROM {value}) AS DECIMAL(18, 0))"


def _date_part(statement: Statement, _: int, spans: list[tuple[int, int]]) -> str | None:
    """Translate `date_part('part', value)` for any date, time or interval, to return a DOUBLE.

    Seconds and milliseconds keep their fraction. Return None unless there are two arguments.
    """
    if len(spans) != 2:
        return None
    field, value = (statement.written(*span) for span in spans)
    name = fold(field.strip("'"))
    if name in _NUMERIC_PARTS:
        other, many, _digits = _NUMERIC_PARTS[name]
        return f"(date_part('{other}', {value}) / {many})"
    return f"CAST(date_part({field}, {value}) AS DOUBLE)"


def _round(statement: Statement, _: int, spans: list[tuple[int, int]]) -> str | None:
    """Make `round` break ties to even for floating-point columns and casts, but not for numerics.

    Other expressions are unchanged, because an average, for example, is floating-point here but NUMERIC in PostgreSQL.
    """
    if len(spans) != 1:
        return None
    first, last = spans[0]
    lexemes = statement.lexemes
    value = statement.written(first, last)
    names = [lexeme for lexeme in lexemes[first:last] if lexeme.text != "."]
    if (
        last > first
        and all(lexeme.kind in (Kind.WORD, Kind.QUOTED) for lexeme in names)
        and len(names) * 2 - 1 == last - first
    ):
        is_half = f"abs({value} - trunc({value})) = 0.5 AND trunc({value}) % 2 = 0"
        half = f"typeof({value}) IN ('DOUBLE', 'FLOAT') AND {is_half}"
        return f"(round({value}) - CASE WHEN {half} THEN CAST(sign({value}) AS TINYINT) ELSE 0 END)"
    kind = fold(statement.sql[lexemes[last - 1].start : lexemes[last - 1].end])
    if text_at(lexemes, last - 2) == "::" and kind in ("float8", "float4", "float", "real", "double"):
        return f"round_even({value}, 0)"
    if [lexeme.upper for lexeme in lexemes[last - 2 : last]] == ["DOUBLE", "PRECISION"]:
        return f"round_even({value}, 0)"
    return None


_INITCAP = (
    "array_to_string(list_transform(regexp_extract_all(lower({0}), '[\\pL\\pN]+|[^\\pL\\pN]+'),"
    " lambda word: upper(word[1]) || word[2:]), '')"
)
CALLS: dict[str, Rule] = {
    "ARRAY_LENGTH": _from_template("nullif(array_length({0}, {1}), 0)", 2),
    "CARDINALITY": _from_template("CAST(cardinality({0}) AS INTEGER)", 1),
    "DATE_PART": _replacing_rule(_date_part),
    "DIV": _from_template("trunc({0} // {1})", 2),
    "EVERY": _renaming_rule("bool_and"),
    "EXTRACT": _replacing_rule(_extract),
    "FORMAT": _replacing_rule(_format),
    "INITCAP": _from_template(_INITCAP, 1),
    "JSON_ARRAY_LENGTH": _from_template("CAST(json_array_length({0}) AS INTEGER)", 1),
    "LPAD": _from_template("lpad({0}, {1}, ' ')", 2),
    "ROUND": _replacing_rule(_round),
    "RPAD": _from_template("rpad({0}, {1}, ' ')", 2),
    "REGEXP_MATCH": _replacing_rule(_regexp_match),
    "SHA256": _from_template("unhex(sha256({0}))", 1),
    "SUBSTR": _replacing_rule(_substring),
    "SUBSTRING": _replacing_rule(_substring),
    "TO_HEX": _from_template("lower(to_hex({0}))", 1),
}
"""This maps function names to their rules."""
