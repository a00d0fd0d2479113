"""A string in a branch of UNION, INTERSECT or EXCEPT takes the type that another branch has in its column.

    SELECT qty FROM stock UNION ALL SELECT '100'        … SELECT CAST('100' AS INTEGER)

DuckDB would convert the whole column to text. The other type is asked of its binder once per statement shape.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping

from ....executor.context import Context
from ....lazy import regex
from ....parser.brackets import closing, enclosing, outermost
from ....parser.edits import Edit, edited, text_at, with_parameters_replaced
from ....parser.fingerprint import number_parameters
from ....parser.lexer import Kind, Lexeme, significant
from ..column_names import select_items
from ..operators.calls import UNTYPED, spelled
from ..operators.operand_types import probe, run_type_probe, shape_of
from ..operators.parser import Expressions

_OPERATORS = ("UNION", "INTERSECT", "EXCEPT")
_HAS_OPERATOR = regex(rf"(?i)\b(?:{'|'.join(_OPERATORS)})\b")
_PLAIN_NUMBER = regex(r"-?\d{1,18}(?:[.]\d{1,18})?")
_WIDENING = (
    ("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT", "numeric", "FLOAT", "DOUBLE"),
    ("DATE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE"),
)

_Span = tuple[int, int]


def with_typed_branches(
    context: Context, sql: str, translate: Callable[[str], str], types: Mapping[str, str]
) -> str:
    """Return the SQL with a cast on each string that is a whole column of a set operation's branch.

    `translate` applies the subsequent translation steps, and `types` has the known types of parameters.
    """
    if "'" not in sql or not _HAS_OPERATOR.search(sql):
        return sql
    lexemes, edits = significant(sql), list[Edit]()
    shape = shape_of(context, sql, types)

    def type_of(span: _Span) -> str:
        if (key := f"branch {span[0]}") not in shape.types:
            start, end = lexemes[span[0]].start, lexemes[span[1] - 1].end
            text = with_parameters_replaced(
                number_parameters(edited(sql, [Edit(start, end, probe([(0, sql[start:end])]))])),
                lambda name: f"CAST(NULL AS {types[name]})" if name in types else "NULL",
            )
            shape.types[key] = run_type_probe(context, text, translate)[0].get(0, UNTYPED)
            shape.remember(shape)
        return shape.types[key]

    for column in _columns(sql, lexemes):
        strings = [first for first, end in column if end == first + 1 and lexemes[first].kind is Kind.STRING]
        others = (span for span in column if span[0] not in strings)
        kind = _common_type(set(filter(None, map(type_of, others)))) if strings else None
        for lexeme in [lexemes[at] for at in strings] if kind else []:
            is_number = kind == "numeric" and _PLAIN_NUMBER.fullmatch(lexeme.value)
            typed = lexeme.value if is_number else f"CAST({lexeme.text} AS {spelled(kind or '')})"
            edits.append(Edit(lexeme.start, lexeme.end, f"({typed})"))
    return edited(sql, edits)


def _common_type(kinds: set[str]) -> str | None:
    """Return the type that holds values of all these types, or None to leave the strings to DuckDB.

    That includes an enum, since released programs add labels such as 'total' to one in this way.
    """
    named = {"numeric" if re.fullmatch(r"DECIMAL\(.*\)", kind) else kind for kind in kinds}
    if len(named) == 1 and not min(named).startswith(("VARCHAR", "ENUM")):
        return min(named)
    return next((max(named, key=order.index) for order in _WIDENING if named and named <= {*order}), None)


def _columns(sql: str, lexemes: list[Lexeme]) -> Iterator[tuple[_Span, ...]]:
    """Yield the spans of the expressions that make up each column of each set operation."""
    operators = [at for at, lexeme in enumerate(lexemes) if lexeme.upper in _OPERATORS]
    if any(text_at(lexemes, at + offset).upper() == "BY" for at in operators for offset in (1, 2)):
        return  # DuckDB's UNION BY NAME does not match by position.
    expressions = Expressions(sql)
    ends = {lexeme.end: at + 1 for at, lexeme in enumerate(lexemes)}
    value_ends = {start: ends.get(end) for start, end in map(expressions.span, expressions.nodes)}
    for opening in dict.fromkeys(enclosing(lexemes, at) for at in operators):
        last = len(lexemes) if opening < 0 else closing(lexemes, opening)
        lists = [list(select_items(lexemes, at + 1)) for at in _selects(lexemes, opening + 1, last)]
        items = [item for listed in lists for item in listed]
        if len(set(map(len, lists))) == 1 and all(
            first < end and lexemes[end - 1].text != "*" for first, end in items
        ):
            for column in zip(*lists, strict=True):
                yield tuple(
                    (first, min(value_ends.get(lexemes[first].start) or end, end)) for first, end in column
                )


def _selects(lexemes: list[Lexeme], first: int, last: int) -> Iterator[int]:
    """Yield the index of the SELECT of each branch between two indexes, which may be in parentheses."""
    for at in outermost(lexemes, first, last):
        follows_operator = at == first or {lexemes[at - 1].upper, text_at(lexemes, at - 2).upper()} & {
            *_OPERATORS
        }
        if lexemes[at].upper == "SELECT":
            yield at
        elif lexemes[at].text == "(" and follows_operator and lexemes[at - 1].upper != "SELECT":
            yield from _selects(lexemes, at + 1, closing(lexemes, at))
