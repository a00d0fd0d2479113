"""Relations and frames are inlined into the statements that name them as tables.

A relation is replaced by its query, so that the planner sees all of it. A frame gets a unique name, so that a relation
keeps reading it even if the variable changes or a table is created later. `runner.py` decides which names refer
to the caller's objects.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...errors import NotSupportedError
from ...parser.lexer import Kind, Lexeme, matching_parenthesis, significant
from ...parser.references import Reference, ReferenceKind, references
from ...parser.target import start_of_target
from ...types import fold, quote_identifier, quote_string

_NO_ALIAS = frozenset(
    {
        *(
            "WHERE",
            "GROUP",
            "HAVING",
            "WINDOW",
            "QUALIFY",
            "ORDER",
            "LIMIT",
            "OFFSET",
            "FETCH",
            "FOR",
            "SELECT",
        ),
        *(
            "UNION",
            "EXCEPT",
            "INTERSECT",
            "ON",
            "USING",
            "TABLESAMPLE",
            "PIVOT",
            "UNPIVOT",
            "RETURNING",
            "WHEN",
        ),
        *("JOIN", "INNER", "LEFT", "RIGHT", "FULL", "CROSS", "NATURAL", "ASOF", "POSITIONAL", "SEMI", "ANTI"),
        *("WITH", "SHARD", "SHARDS", "COLOCATE", "REFERENCE"),
    }
)
"""These keywords may follow a table that has no alias."""
_TAKE_A_QUERY = frozenset({"DESCRIBE", "DESC", "SUMMARIZE", "SHOW", "COPY", "TABLE"})
"""A table that follows one of these keywords takes no alias."""


class Source(NamedTuple):
    """A `Source` replaces a name. `sql` is a table name, a function call or a parenthesized query."""

    sql: str
    frames: Mapping[str, object]


def frame_source(frame: object) -> Source:
    """Return a `Source` that makes a DataFrame a table named `df_<id>`, which no other live object has."""
    name = f"df_{id(frame):x}"
    return Source(name, {name: frame})


def inline_sources(text: str, sources: Mapping[str, Source]) -> tuple[str, dict[str, object]]:
    """Replace table names in SQL by the FROM items in `sources`. Return it and the DataFrames that it reads.

    Raises errors.Error.
    """
    lexemes = significant(text)
    by_name = {fold(name): source for name, source in sources.items()}
    at = {lexeme.start: index for index, lexeme in enumerate(lexemes)}
    # The table being created or written is not replaced.
    target = None if lexemes[0].upper == "COPY" else start_of_target(lexemes)
    parts, end, frames = [], 0, dict[str, object]()
    for found in sorted(_tables(lexemes), key=lambda reference: reference.start):
        source = by_name.get(fold(found.name[0]))
        if source is None or at[found.start] == target:
            continue
        _check_unshadowed(found.name[0], source, lexemes)
        first = last = at[found.start]
        sql, is_argument = source.sql, found.in_string and source.sql in source.frames
        if found.in_string and not is_argument:
            first, last = _call_around(first, lexemes)
        before = lexemes[first - 1] if first else None
        after = lexemes[last + 1] if last + 1 < len(lexemes) else None
        start = lexemes[first].start
        if is_argument:
            sql = quote_string(sql)
        elif before is not None and before.upper in _TAKE_A_QUERY:
            start, sql = before.start if before.upper == "TABLE" else start, f"(SELECT * FROM {sql})"
        elif not _has_alias(before, after):
            sql += f" AS {quote_identifier(found.name[0])}"
        parts += [text[end:start], sql]
        end = lexemes[last].end
        frames.update(source.frames)
    return "".join([*parts, text[end:]]), frames


def tables_in(text: str) -> set[str]:
    """Return the lowercase names of the tables that SQL refers to without a schema."""
    return {fold(reference.name[0]) for reference in _tables(significant(text))}


def _tables(lexemes: list[Lexeme]) -> list[Reference]:
    """Return a statement's references to tables whose names have no schema."""
    return [
        reference
        for reference in references(lexemes).names
        if reference.sort is ReferenceKind.RELATION and len(reference.name) == 1
    ]


def _call_around(index: int, lexemes: list[Lexeme]) -> tuple[int, int]:
    """Return the first and last lexeme index of `query_table('name')`. Reject other calls that name a relation."""
    around = [lexeme.upper or lexeme.text for lexeme in lexemes[max(index - 2, 0) : index + 2]]
    if around[:2] != ["QUERY_TABLE", "("] or around[3:] != [")"]:
        raise NotSupportedError(
            f"cannot pass Python relation {lexemes[index].text} to this function",
            hint="Reference it after FROM or DESCRIBE.",
        )
    return index - 2, index + 1


def _has_alias(before: Lexeme | None, after: Lexeme | None) -> bool:
    """Return whether the lexemes around a table name give it an alias, after it or as `alias: table`."""
    if before is not None and before.text == ":":
        return True
    return after is not None and after.kind in (Kind.WORD, Kind.QUOTED) and after.upper not in _NO_ALIAS


def _check_unshadowed(name: str, source: Source, lexemes: list[Lexeme]) -> None:
    """Reject a statement whose common table expression would shadow a table that the relation reads."""
    if any(lexeme.upper == "WITH" for lexeme in lexemes):
        read = tables_in(f"FROM {source.sql}")
        for index, lexeme in enumerate(lexemes):
            if fold(lexeme.identifier) in read and _defines_cte(lexemes, index):
                raise NotSupportedError(
                    f'relation "{name}" reads table "{lexeme.identifier}", which is hidden by a WITH query '
                    "of the same name",
                    hint="Rename the common table expression.",
                )


def _defines_cte(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether the name at `index` defines a common table expression."""
    if index == 0 or (lexemes[index - 1].upper or lexemes[index - 1].text) not in ("WITH", "RECURSIVE", ","):
        return False
    if index + 1 < len(lexemes) and lexemes[index + 1].text == "(":
        index = matching_parenthesis(lexemes, index + 1) or index
    following = [lexeme.upper or lexeme.text for lexeme in lexemes[index + 1 : index + 3]]
    return following in (["AS", "("], ["AS", "NOT"], ["AS", "MATERIALIZED"], ["USING", "KEY"])
