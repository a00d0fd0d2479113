"""The rewrites of clauses that DuckDB lacks or reads differently are guarded here by cheap tests of the text.

Each is imported on first use, and returns the same string if it finds nothing. What DuckDB rejects is rewritten in
either dialect, and what it accepts with another meaning only in PostgreSQL's.
"""

from __future__ import annotations

from collections.abc import Callable

from ....executor.context import Context
from ....lazy import regex
from ....parser.dialect import Dialect

_NESTED_ARRAY = regex(r"'\s*\{\s*\{|array\s*\[\s*(?:array\s*)?\[")
_COMPOUND_TARGET = regex(r"[\])]\s*=")
_ALIASED_TARGET = regex(r'into\s*+(?>"[^"]*+"|[^\s("])++\s*+as\b')


def with_statement_forms(context: Context, sql: str, folded: str, translate: Callable[[str], str]) -> str:
    """Return the SQL with these clauses rewritten. Raises errors.Error.

    `folded` is its lowercase text, and `translate` translates a query whose columns must be known.
    """
    has_arrays = context.settings.dialect is Dialect.POSTGRESQL and ("{" in folded or "[" in folded)
    if has_arrays and _NESTED_ARRAY.search(folded):
        from .nested_arrays import with_nested_arrays

        sql = with_nested_arrays(context, sql)
    if "window" in folded:
        from .named_windows import with_inlined_windows

        sql = with_inlined_windows(sql)
    if "update" in folded and _COMPOUND_TARGET.search(folded):
        from .set_lists import with_plain_assignments

        sql = with_plain_assignments(context, sql)
    if "returning" in folded and (
        "using" in folded or ("update" in folded and "from" in folded) or _ALIASED_TARGET.search(folded)
    ):
        from .returning_lists import with_returning_names

        sql = with_returning_names(context, sql, translate)
    return sql
