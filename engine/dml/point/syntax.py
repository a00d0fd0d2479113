"""The fast path parses SQL without the normalizations that sqlglot makes for other dialects."""

from __future__ import annotations

from itertools import pairwise

from sqlglot import exp

from ...parser.lexer import significant
from ...parser.mentions import references_in
from ...parser.references import ReferenceKind
from ...planner.sqlglot_parser import DollarParameters, parse
from ...storage.failures import UnsupportedError
from ...types import fold
from ..generated_keys import RANDOM_UUIDS
from .functions import SIGNATURES

CALL_PREFIX = "duckraft_call_"
"""This prefix hides a function from sqlglot, which then leaves its arguments unchanged."""

_CALLS = frozenset(
    {*SIGNATURES, *RANDOM_UUIDS, "if", "error", "list_transform", "list_filter", "list_reduce"}
    | {"regexp_extract", "rtrim", "repeat", "greatest"}
)
FUNCTIONS = (
    _CALLS
    | {"+", "-", "*", "->>", "now", "get_current_timestamp", "length", "unnest"}
    | {"count", "count_star", "sum", "min", "max", "list_value", "struct_pack"}
)
"""The fast path evaluates these functions itself. A user's macro could override any of them."""
_KEYWORDS = frozenset(
    {"and", "or", "not", "in", "between", "cast", "try_cast", "coalesce", "conflict"}
    | {"case", "when", "then", "else", "returning"}
)
"""These keywords may precede a parenthesis without being function calls."""


class Verbatim(DollarParameters):
    """This dialect keeps subscripts and JSON paths as they are written, since their literals are only markers."""

    INDEX_OFFSET = 0

    def to_json_path(self, path: exp.Expr | None) -> exp.Expr | None:
        """Return the path expression unchanged, instead of parsing it as a JSONPath."""
        return path


def parsed(sql: str) -> exp.Expr:
    """Parse SQL into a sqlglot tree. Raises UnsupportedError if that fails, or for a function the fast path lacks."""
    for reference in references_in(
        sql
    ).names:  # sqlglot would parse some unsupported functions as supported ones.
        if (
            reference.sort is ReferenceKind.FUNCTION
            and (name := fold(reference.name[-1])) not in FUNCTIONS | _KEYWORDS
        ):
            raise UnsupportedError(f"only DuckDB can evaluate {name}()")
    lexemes = significant(sql)
    starts = [
        word.start
        for at, (word, after) in enumerate(pairwise(lexemes))
        if after.text == "("
        and word.text.isidentifier()
        and fold(word.text) in _CALLS
        and lexemes[at - 1].text.upper() not in ("INTO", ".", "AS")  # A table may have such a name.
    ]
    marked = CALL_PREFIX.join(sql[start:end] for start, end in pairwise([0, *starts, len(sql)]))
    if CALL_PREFIX in fold(sql) or (root := parse(marked, Verbatim)) is None:
        raise UnsupportedError("only DuckDB can parse it")
    return root
