"""A long list of literals or parameters in a write is found and split into columns without a lexer.

Such a list follows VALUES or IN. Lexing it would take ten times as long, and every stage of a statement would do so
again, so they get the statement without it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Literal
from weakref import WeakValueDictionary

from ..lazy import dataclass, regex
from .lexer import Kind, significant

MIN_LIST_CHARS = 1024
"""A shorter statement is parsed as fast as its list is split."""
LONG_INSERT_LENGTH = 8_192
"""Below this many characters, DuckDB's parser is as fast as a load of the rows."""
STRING = "'"
"""This stands for each string literal among the cells of a list."""
NOW = "current_timestamp"

_BLANK = r"[ \t\r\n]*+"
_WRITE = regex(rf"(?i){_BLANK}(?:insert|update|delete|merge)\b")
_START = regex(rf"(?i)\bvalues{_BLANK}(?=\()|\bin{_BLANK}\({_BLANK}")
_MAX_HEAD_CHARS = 65_536
_CACHED_LISTS, _MAX_CACHED_CHARS = 16, 1 << 18
_STRING = regex(r"'([^']*+(?>''[^']*+)*+)'")
_DIGITS = regex("[0-9]++")
_MODIFIERS = regex(r"(::\w++)\(([0-9]++),( ?[0-9]++)\)")
_CAST = r"(?>::[a-z]\w*+(?> [a-z]++)*+(?><[0-9]++; ?[0-9]++>)?+)?+"
_NUMBER = r"-?[0-9]++(?>\.[0-9]++)?+(?>e[-+]?[0-9]++)?+"
_VALUE = rf"(?:{_NUMBER}|e?'|\$[0-9]++|\?|null|true|false)"
_CELL = rf"{_BLANK}(?:{_VALUE}|default|{NOW}|now\(\)){_CAST}{_BLANK}"
_CAST_CALL = regex(rf"(?i)\bcast\(({_VALUE}) as ([a-z][\w ]*+(?>\([0-9]++, ?[0-9]++\))?+)\)")
_IN_PARENTHESES = regex(rf"(?i)(?<=[(,])({_BLANK})\(({_VALUE}{_CAST})\)(?={_BLANK}[,)])")
_FIRST_ROW = regex(rf"\({_CELL}(?>,{_CELL})*+\)", re.IGNORECASE)
_PARENTHESES, _PARENTHESES_AND_BLANKS = str.maketrans("", "", "()"), str.maketrans("", "", "() \t\r\n")


@dataclass(frozen=True)
class ValueList:
    """A `ValueList` lies between the offsets `start` and `end` of a statement, and its second row is a sample of it.

    `cells` has the values by column as written, with any cast, in which `<12;2>` stands for `(12,2)`. Each `STRING`
    among them stands for one of `strings`, which are unescaped and in the order of the text.
    """

    keyword: Literal["VALUES", "IN"]
    start: int
    sample_start: int
    sample_end: int
    end: int
    cells: Sequence[Sequence[str]]
    strings: Sequence[str]
    is_relation: bool
    """This is true for `(VALUES …)`, whose columns have their own types."""
    has_parameters: bool
    has_defaults: bool
    has_casts: bool

    def strings_by_column(self) -> list[Sequence[str | None] | None]:
        """Return for each column its strings, with None for every other cell, or None if it has no string."""
        counts = ["".join(column).count(STRING) for column in self.cells]
        if {*counts} <= {0, len(self.cells[0])}:
            step, starts = sum(map(bool, counts)), iter(range(len(counts)))
            return [self.strings[next(starts) :: step] if count else None for count in counts]
        rest, width = iter(self.strings), len(counts)
        found = [
            next(rest) if cell[0] == STRING else None for row in zip(*self.cells, strict=True) for cell in row
        ]
        return [found[at::width] if count else None for at, count in enumerate(counts)]


def find_value_list(sql: str, *, with_defaults: bool = False) -> ValueList | None:
    """Return the first list of an INSERT, UPDATE, DELETE or MERGE that takes up most of its text, or else None.

    Only `with_defaults` may it have DEFAULT among its cells.
    """
    if len(sql) < MIN_LIST_CHARS or not _WRITE.match(sql) or "\0" in sql:
        return None
    listed = (_cached_list if len(sql) <= _MAX_CACHED_CHARS else _list_in_use)(sql)
    return listed if with_defaults or listed is None or not listed.has_defaults else None


def find_short_list(sql: str) -> ValueList | None:
    """Return the first list of a write that has no long one, if it has several rows and only literals."""
    if len(sql) > 2 * MIN_LIST_CHARS or not _WRITE.match(sql) or "\0" in sql or find_value_list(sql):
        return None
    listed = _first_list(sql, is_long=False)
    is_literal = listed is not None and not (listed.has_parameters or listed.has_defaults)
    return listed if listed is not None and is_literal and len(listed.cells[0]) > 1 else None


def without_rows(sql: str) -> str:
    """Replace a write's long VALUES list with `(NULL)`. Other SQL is unchanged."""
    listed = find_value_list(sql, with_defaults=True)
    return (
        sql
        if listed is None or listed.keyword != "VALUES"
        else f"{sql[: listed.start]}(NULL) {sql[listed.end :]}"
    )


def before_constants(sql: str) -> str:
    """Return a write up to its long VALUES list if that has no cast and ends it, and any other text whole."""
    listed = find_value_list(sql, with_defaults=True)
    return (
        sql
        if listed is None or listed.has_casts or sql[listed.end :].strip(" \t\r\n;")
        else sql[: listed.start]
    )


def _first_list(sql: str, *, is_long: bool = True) -> ValueList | None:
    """Return the first long list of a write, or the first of any length."""
    for found in _START.finditer(sql, 0, _MAX_HEAD_CHARS):
        keyword: Literal["VALUES", "IN"] = "IN" if found[0][0] in "iI" else "VALUES"
        listed = _list_at(sql, found.end(), keyword)
        if listed is not None and (not is_long or 2 * (listed.end - listed.start) >= MIN_LIST_CHARS):
            *before, last = significant(sql[: found.start() + len(keyword)])
            if last.kind is not Kind.WORD or last.start != found.start():
                return None
            return replace(listed, is_relation=keyword == "VALUES" and before[-1].text == "(")
        if found.start() > MIN_LIST_CHARS:
            break
    return None


_cached_list = lru_cache(_CACHED_LISTS)(_first_list)
"""The list is looked for when a statement is translated, when it runs, and when it is recorded."""
_lists_in_use = WeakValueDictionary[str, ValueList]()


def _list_in_use(sql: str) -> ValueList | None:
    """Return `_first_list` of a text that is too long to cache. It is split once while any caller holds the result."""
    if (listed := _lists_in_use.get(sql)) is None and (listed := _first_list(sql)) is not None:
        _lists_in_use[sql] = listed
    return listed


def _without_modifiers(skeleton: str) -> str:
    """Replace the parentheses and comma of a cast to DECIMAL(12, 2), which must not split a cell."""
    return _MODIFIERS.sub(r"\1<\2;\3>", skeleton) if "::" in skeleton else skeleton


def _with_plain_cells(skeleton: str) -> str:
    """Rewrite `CAST(1 AS int)` and `(1::int)`, as some drivers write a value, to `1::int` of the same length."""
    skeleton = _CAST_CALL.sub(lambda call: f"{call[1]}::{call[2]}".ljust(len(call[0])), skeleton)
    return _IN_PARENTHESES.sub(r"\1 \2 ", _without_modifiers(skeleton))


def _list_at(sql: str, start: int, keyword: Literal["VALUES", "IN"]) -> ValueList | None:
    """Return the list at an offset if all its rows have the same number of plain cells, and otherwise None."""
    rest = sql[start:]
    has_quotes = "''" in rest
    pieces = _STRING.split(rest) if has_quotes else rest.split("'")
    skeleton, strings = STRING.join(pieces[::2]), pieces[1::2]
    skeleton = _without_modifiers(skeleton)
    if (first := _FIRST_ROW.match(skeleton)) is None and keyword == "VALUES":
        first = _FIRST_ROW.match(skeleton := _with_plain_cells(skeleton))
    width = 1 if first is None else first[0].count(",") + 1
    row = _CELL if first is None else rf"{_BLANK}\({_CELL}(?>,{_CELL}){{{width - 1}}}\){_BLANK}"
    ending = r"(?=\))" if keyword == "IN" else r"(?=[);]|\Z|on\s|returning\s)"
    two = re.compile(rf"{row}(,{row})", re.IGNORECASE).match(skeleton)
    if two is None or (first is None and keyword == "VALUES"):
        return None
    # Most rows differ from the second only in their digits, and such a pattern is several times faster.
    like = _DIGITS.sub("[0-9]++", re.escape(two[1].rstrip(" \t\r\n")))
    alike = re.compile(rf"(?>{like}(?=,))*+").match(skeleton, two.end()) or two
    whole = re.compile(rf"(?>,{row})*+{ending}", re.IGNORECASE).match(skeleton, alike.end())
    if whole is None:
        return None

    def offset(end: int) -> int:
        count = skeleton.count(STRING, 0, end)
        return start + end + count + sum(map(len, strings[:count]))

    sample, end, text = (
        (offset(two.start(1)), offset(two.end(1))),
        offset(whole.end()),
        skeleton[: whole.end()],
    )
    strings = strings[: text.count(STRING)]
    if len(pieces) < 2 * len(strings) + 1 or STRING in "".join(pieces[: 2 * len(strings) + 1 : 2]):
        return None  # A string is not closed.
    if "w" in text or "W" in text:
        text = re.sub(r"(?i)now\(\)", NOW, text)
    unescaped = [string.replace("''", "'") for string in strings] if has_quotes else strings
    if "E'" in text or "e'" in text:
        for at, before in enumerate(text.split(STRING)[:-1]):
            if before[-1:] in ("e", "E"):
                if "\\" in unescaped[at].replace("\\\\", ""):  # Drivers escape only backslashes.
                    return None
                unescaped[at] = unescaped[at].replace("\\\\", "\\")
        text = text.replace("E'", STRING).replace("e'", STRING)
    text = text.translate(_PARENTHESES if "::" in text else _PARENTHESES_AND_BLANKS)
    cells = list(map(str.strip, text.split(","))) if "::" in text else text.split(",")
    columns = [cells[at::width] for at in range(width)]
    return ValueList(
        keyword,
        start,
        *sample,
        end,
        columns,
        unescaped,
        is_relation=False,
        has_parameters="$" in text or "?" in text,
        has_defaults="default" in text.lower(),
        has_casts="::" in text,
    )
