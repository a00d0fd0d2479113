"""A barrier above outer joins keeps DuckDB 2.0 from taking them to be empty.

If its statistics show that no row of one side passes a filter, DuckDB concludes that the join has no rows either. It
then drops a LIMIT, sums in 64 bits without checking for overflow, and folds comparisons of sums. That optimizer can be
disabled only for the whole instance, and every scan and aggregate would pay for it.

The barrier is an anti join that matches nothing. DuckDB derives no row count through it, and removes it in the same
pass, so it is never executed. `duck.py` adds it to the SQL that it sends, which covers views, macros and generated SQL
alike. Column names and error positions remain those of the original text.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import cache
from itertools import pairwise

import _duckdb

from ..forking import guard_against_fork
from ..parser.edits import Edit, edited, in_order
from ..parser.lexer import Kind, significant
from ..parser.outer_joins import find_outer_joins, may_have_outer_join, queries_in_strings
from ..parser.text_cache import cached_by_text
from ..types import quote_identifier, quote_string

BARRIER = " ANTI JOIN (SELECT 1) AS __duckraft_barrier ON (NULL)"
"""This is spelled as DuckDB prints it, so that it can be removed from the definitions that users see."""

_NEED_ROW_COUNT = frozenset({"LIMIT", "FETCH", "SUMMARIZE", "VIEW", "MACRO", "FUNCTION"})
"""A definition is included because any query may read it."""
_HARMLESS_BEFORE_PARENTHESIS = frozenset(
    {
        *("SELECT", "FROM", "JOIN", "ON", "USING", "WHERE", "AND", "OR", "NOT", "IN", "AS", "ALL", "BY"),
        *("CAST", "COALESCE", "COUNT", "MIN", "MAX"),
    }
)
"""Any other name may be a macro that calls `sum`."""


def with_barriers(sql: str) -> str:
    """Return SQL with a barrier above its outer joins, or the same object if it needs none."""
    return edited(sql, _edits(sql)) if may_have_outer_join(sql) else sql


def original_offset(sql: str, offset: int) -> int:
    """Convert a character offset in `with_barriers(sql)` to one in `sql`."""
    for edit in _edits(sql) if may_have_outer_join(sql) else ():
        if offset > edit.start:
            offset = max(edit.start, offset - len(edit.text) + edit.end - edit.start)
    return offset


@cached_by_text
def _edits(sql: str) -> list[Edit]:
    """Return the edits that a statement needs, in order."""
    return in_order(_barrier_edits(sql)) if _may_need_row_count(sql) else []


def _barrier_edits(sql: str) -> Iterator[Edit]:
    """Yield the barriers, and aliases for the columns that would be named after them."""
    joins = find_outer_joins(sql)
    for end in joins.ends:
        yield Edit(end, end, f"{BARRIER} ")
    for end, item in joins.items.items():
        if (name := _implicit_name(item)) is not None:
            yield Edit(end, end, f" AS {quote_identifier(name)} ")
    for query in queries_in_strings(sql):
        if edits := list(_barrier_edits(query.value)):
            yield Edit(query.start, query.end, quote_string(edited(query.value, edits)))


def _may_need_row_count(sql: str) -> bool:
    """Return whether a wrong row count may change a result. Other statements save the time to plan a barrier."""
    return any(
        lexeme.upper in _NEED_ROW_COUNT
        or (
            following.text == "("
            and lexeme.kind in (Kind.WORD, Kind.QUOTED)
            and lexeme.upper not in _HARMLESS_BEFORE_PARENTHESIS
        )
        for lexeme, following in pairwise(significant(sql))
    )


@cached_by_text
def _implicit_name(item: str) -> str | None:
    """Return the name that DuckDB derives from the text of a select list item, or None if it has another."""
    with _parser().cursor() as connection:
        ((text,),) = connection.execute(
            "SELECT json_serialize_sql(?::VARCHAR)", [f"SELECT {item}"]
        ).fetchall()
        tree = json.loads(text)
        if tree["error"]:
            return None
        query = tree["statements"][0]["node"]
        expression = query["select_list"][0]
        if expression["alias"] or expression["class"] == "STAR" or '"columns":true' in text:
            return None
        query["modifiers"] = []  # The first item includes any DISTINCT.
        ((text,),) = connection.execute("SELECT json_deserialize_sql(?::JSON)", [json.dumps(tree)]).fetchall()
    return str(text).removeprefix("SELECT ")


@cache
def _parser() -> _duckdb.DuckDBPyConnection:
    """Return an empty instance, because the statement's own connection may be busy or in a failed transaction."""
    instance = _duckdb.connect(":memory:", config={"threads": 1})
    guard_against_fork(instance)
    return instance
