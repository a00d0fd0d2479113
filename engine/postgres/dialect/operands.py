"""The end of an expression in a list of lexemes is found by PostgreSQL's operator precedence.

The SQL is not validated. `additions/missing_types.py` finds the operand before an operator.
"""

from __future__ import annotations

from ...parser.brackets import closing
from ...parser.edits import text_at
from ...parser.lexer import Kind, Lexeme

_SIGNS = frozenset({"+", "-", "~", "@"})
_COMPARISONS = frozenset({"=", "<>", "!=", "<", ">", "<=", ">="})
_NON_OPERATORS = frozenset({",", ";", ")", "]", ".", ":", "::"})
_TYPED = frozenset(
    {"DATE", "TIME", "TIMESTAMP", "TIMESTAMPTZ", "INTERVAL", "BIT", "BYTEA", "JSON", "JSONB", "UUID"}
)
"""These type names can precede a string to form a typed literal."""
_TYPE_CONTINUATIONS = (
    ("PRECISION",),
    ("VARYING",),
    ("WITH", "TIME", "ZONE"),
    ("WITHOUT", "TIME", "ZONE"),
)
_OPENING, _CLOSING = frozenset({"(", "["}), frozenset({")", "]"})


def is_column(lexemes: list[Lexeme], first: int, last: int) -> bool:
    """Return whether the span is just a name, which may be qualified."""
    names, dots = lexemes[first:last:2], lexemes[first + 1 : last : 2]
    return (last - first) % 2 == 1 and (
        all(lexeme.kind in (Kind.WORD, Kind.QUOTED) for lexeme in names)
        and all(lexeme.text == "." for lexeme in dots)
        and lexemes[first].upper
        not in ("NULL", "TRUE", "FALSE", "CURRENT_DATE", "CURRENT_TIMESTAMP", "DEFAULT")
    )


def end_of_operand(lexemes: list[Lexeme], start: int) -> int:
    """Return the index after LIKE's right operand at `start`, which ends at any weaker operator."""
    index = end_of_primary(lexemes, start)
    while index < len(lexemes):
        lexeme = lexemes[index]
        is_operator = (
            lexeme.kind is Kind.SYMBOL and lexeme.text not in _COMPARISONS | _NON_OPERATORS | _OPENING
        )
        if not is_operator:
            return index
        index = end_of_primary(lexemes, index + 1)
    return index


def end_of_primary(lexemes: list[Lexeme], start: int) -> int:
    """Return the index after a primary expression, including its signs, casts and subscripts."""
    index = start
    while text_at(lexemes, index) in _SIGNS:
        index += 1
    word = text_at(lexemes, index).upper()
    if word == "CASE":
        index = _end_of_case(lexemes, index)
    elif word == "(":
        index = closing(lexemes, index) + 1
    else:
        is_typed = word in _TYPED and index + 1 < len(lexemes) and lexemes[index + 1].kind is Kind.STRING
        index += 2 if is_typed else 1
    while index < len(lexemes):
        text = lexemes[index].text
        if text == "::":
            index = end_of_type(lexemes, index + 1)
        elif text in _OPENING:
            index = closing(lexemes, index) + 1
        elif text == "." or lexemes[index].upper == "COLLATE":
            index += 2
        elif [lexeme.upper for lexeme in lexemes[index : index + 3]] == ["AT", "TIME", "ZONE"]:
            index = end_of_primary(lexemes, index + 3)
        else:
            return index
    return index


def end_of_type(lexemes: list[Lexeme], start: int) -> int:
    """Return the index after a type, such as `numeric(10, 2)[]` or `timestamp with time zone`."""
    index = start + 1
    while text_at(lexemes, index) == ".":
        index += 2
    while index < len(lexemes):
        words = next(
            (
                more
                for more in _TYPE_CONTINUATIONS
                if tuple(lexeme.upper for lexeme in lexemes[index : index + len(more)]) == more
            ),
            (),
        )
        if words:
            index += len(words)
        elif text_at(lexemes, index) == "(" or (
            text_at(lexemes, index) == "[" and closing(lexemes, index) <= index + 2
        ):
            index = closing(lexemes, index) + 1
        else:
            return index
    return index


def _end_of_case(lexemes: list[Lexeme], start: int) -> int:
    """Return the index after the END that closes the CASE at `start`."""
    depth = 0
    for index in range(start, len(lexemes)):
        depth += (lexemes[index].upper == "CASE") - (lexemes[index].upper == "END")
        if depth == 0:
            return index + 1
    return len(lexemes)
