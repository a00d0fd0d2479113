"""The operators of `jsonb`, which compare values where DuckDB has texts.

    data @> '{"a": [1]}', data <@ $1        one has all that the other has
    data ? 'a', data ?| $1, data ?& $1      it has this key, any of these, all of these
    data -> 'a' > '9'::jsonb                the six comparisons, where one side is cast to jsonb
    data #> ARRAY['a', '0']                 a path that is an array

Promises: each operand is computed once, and what takes an operator's place is DuckDB's alone.
Leaves to others: what they say (`json_values.py`); `@>` and `<@` of lists, which DuckDB has;
paths that are texts (`paths.py`).
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from ...sql.lexer import Kind, Lexeme, significant
from ..edits import Edit, edited, text_at
from ..operands import behind_primary
from . import json_values
from .arrays import as_list
from .missing_types import operand_start

_STEPS = frozenset({"->", "#>", "||"})
"""What makes a JSON of a JSON, and binds as tightly as our operators."""
_COMPARISONS = frozenset({"=", "<>", "!=", "<", "<=", ">", ">="})
_AROUND = frozenset({"(", ")", "[", "]", ",", ";"})
_CLAUSES = frozenset({"SET", "WHERE", "FROM", "RETURNING", "SELECT", "WHEN", "THEN", "ELSE", "ON"})
_OF_KEYS = {"?": "list_contains", "?|": "list_has_any", "?&": "list_has_all"}
_LEFT, _RIGHT = "jsonb_pair.l", "jsonb_pair.r"


def with_operators(sql: str, is_json: Callable[[str], bool], values: Sequence[Any] | None) -> str:
    """The text without them; the same object if it has none.

    is_json: whether the column of this name is. values: of the parameters, for which alone the text is then right; None
    for a text that is right for all.
    """
    lexemes = significant(sql)
    edits = [edit for index in range(1, len(lexemes) - 1) for edit in _edits(lexemes, index, is_json, values)]
    return edited(sql, edits) if edits else sql


def _edits(
    lexemes: list[Lexeme], index: int, is_json: Callable[[str], bool], values: Sequence[Any] | None
) -> Iterator[Edit]:
    """For the operator at this index, if it is one of them."""
    operator, start = lexemes[index].text, index + 1
    if operator == "#>" and lexemes[start].upper == "ARRAY":
        yield from _path(lexemes, start)
    if operator not in _COMPARISONS and operator not in ("@>", "<@", "?"):
        return
    if operator == "?" and lexemes[start].text in ("|", "&") and lexemes[start].start == lexemes[index].end:
        operator, start = operator + lexemes[start].text, start + 1
    first, last = _begin(lexemes, index), _end(lexemes, start)
    if first is None or last > len(lexemes):
        return
    sides = (lexemes[first:index], lexemes[start:last])
    if operator in _COMPARISONS:
        is_alone = _is_boundary(lexemes, first - 1) and _is_boundary(lexemes, last)
        if not (any(_cast_of(side) == "JSONB" for side in sides) and is_alone) or _assigns(lexemes, first):
            return
        right, answer = "JSON", f"{json_values.ordered(_LEFT)} {operator} {json_values.ordered(_RIGHT)}"
    elif not any(_is_json(side, is_json) for side in sides[: 1 if operator[0] == "?" else 2]):
        return
    elif operator[0] == "?":
        right = "VARCHAR" if operator == "?" else "VARCHAR[]"
        answer = f"{_OF_KEYS[operator]}({json_values.keys(_LEFT)}, {_RIGHT})"
        if operator != "?" and (listed := as_list(lexemes[start])) is not None:
            yield Edit(lexemes[start].start, lexemes[start].end, listed)
    elif operator == "@>":
        right, answer = "JSON", _contains(_LEFT, _RIGHT, _known(sides[0], values), _known(sides[1], values))
    else:
        right, answer = "JSON", _contains(_RIGHT, _LEFT, _known(sides[1], values), _known(sides[0], values))
    known = f"CASE WHEN {_LEFT} IS NOT NULL AND {_RIGHT} IS NOT NULL THEN {answer} END"
    end = lexemes[last - 1].end
    yield Edit(lexemes[first].start, lexemes[first].start, "list_transform([{'l': CAST((")
    yield Edit(lexemes[index].start, lexemes[start - 1].end, ") AS JSON), 'r': CAST((")
    yield Edit(end, end, f") AS {right})}}], lambda jsonb_pair: {known})[1]", closes=True)


def _path(lexemes: list[Lexeme], start: int) -> Iterator[Edit]:
    """`ARRAY['a', '0']` as the text `'{a,0}'`."""
    end = behind_primary(lexemes, start)
    steps = [lexeme.string or "" for lexeme in lexemes[start + 2 : end - 1 : 2]]
    if all(step and not set(step) & set("'\"\\{},") for step in steps):
        listed = ",".join(step if step.isalnum() else f'"{step}"' for step in steps)
        yield Edit(lexemes[start].start, lexemes[end - 1].end, f"'{{{listed}}}'")


def _begin(lexemes: list[Lexeme], index: int) -> int | None:
    """The index at which the left operand begins; None if there is none."""
    while index > 0 and (lexemes[index - 1].kind is not Kind.SYMBOL or lexemes[index - 1].text in (")", "]")):
        first = operand_start(lexemes, index)
        if first < 0 or lexemes[first].upper == "END":
            return None
        if text_at(lexemes, first - 1) not in _STEPS:
            return first
        index = first - 1
    return None


def _end(lexemes: list[Lexeme], start: int) -> int:
    """The index behind the right operand."""
    end = behind_primary(lexemes, start)
    while text_at(lexemes, end) in _STEPS:
        end = behind_primary(lexemes, end + 1)
    return end


def _is_boundary(lexemes: list[Lexeme], index: int) -> bool:
    """Whether what stands there binds weaker than a comparison."""
    return not 0 <= index < len(lexemes) or lexemes[index].kind is Kind.WORD or lexemes[index].text in _AROUND


def _assigns(lexemes: list[Lexeme], first: int) -> bool:
    """Whether the name at this index is that of a column which a SET gives a value."""
    if lexemes[first - 1].upper != "SET" and lexemes[first - 1].text != ",":
        return False
    depth = 0
    for lexeme in reversed(lexemes[:first]):
        word = lexeme.upper or lexeme.text
        depth += (word in (")", "]", "END")) - (word in ("(", "[", "CASE"))
        if depth < 0 or (depth == 0 and word in _CLAUSES):
            return word == "SET"
    return False


def _cast_of(operand: list[Lexeme]) -> str:
    """The last word of the type to which an operand is cast; empty if it is not."""
    words = [lexeme.upper or lexeme.text for lexeme in operand[-3:]]
    if words[-2:-1] == ["::"]:
        return words[-1]
    return words[1] if words[::2] == ["AS", ")"] else ""


def _is_json(operand: list[Lexeme], is_json: Callable[[str], bool]) -> bool:
    if cast := _cast_of(operand):
        return cast in ("JSON", "JSONB")
    names = [lexeme for lexeme in operand if lexeme.text not in ("(", ")")]
    if any(lexeme.text in ("->", "#>") for lexeme in names):
        return True
    return bool(names) and names[-1].kind in (Kind.WORD, Kind.QUOTED) and is_json(names[-1].identifier)


def _known(operand: list[Lexeme], values: Sequence[Any] | None) -> list[Any]:
    """The value of an operand that is a literal or a parameter, as the one element; none of any other."""
    first = operand[0]
    text: object = first.string
    if values is not None and first.text[:1] == "$" and first.text[1:].isdecimal():
        text = next(iter(values[int(first.text[1:]) - 1 :]), None) or "null"
    if not isinstance(text, str) or len(operand) != (3 if _cast_of(operand) else 1):
        return []
    try:
        return [json.loads(text)]
    except ValueError:
        return []  # DuckDB says what is wrong with it.


def _contains(whole: str, part: str, known_whole: list[Any], known_part: list[Any]) -> str:
    if known_part:
        return json_values.contains_known(whole, known_part[0])
    return (
        json_values.known_contains(known_whole[0], part) if known_whole else json_values.contains(whole, part)
    )
