"""Relations and frames that a statement names as if they were tables, written into its text.

A relation becomes its query, so that the planner sees all of it. A frame gets a name that is its alone, so that a
relation keeps reading it whatever becomes of the variable, and whichever tables are made later.
Leaves to others: which names stand for objects of the caller (`dbapi/runner.py`).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...errors import NotSupportedError
from ...parser.lexer import Kind, Lexeme, matching_parenthesis, significant
from ...parser.names import folded
from ...parser.references import Reference, Sort, references
from ...parser.target import start_of_target
from ...types import quote_identifier, quote_string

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
"""What may follow a table that has no alias."""
_TAKE_A_QUERY = frozenset({"DESCRIBE", "DESC", "SUMMARIZE", "SHOW", "COPY", "TABLE"})
"""Words behind which a table has no alias."""


class Source(NamedTuple):
    """What a name stands for. sql: the name of a table, the call of a function, or a query in parentheses."""

    sql: str
    frames: Mapping[str, object]


def frame_source(frame: object) -> Source:
    """A frame, by a name that no other living object has."""
    name = f"df_{id(frame):x}"
    return Source(name, {name: frame})


def written_in(text: str, sources: Mapping[str, Source]) -> tuple[str, dict[str, object]]:
    """A statement with these in the places of their names, and the frames that it reads then. Raises errors.Error."""
    lexemes = significant(text)
    by_name = {folded(name): source for name, source in sources.items()}
    at = {lexeme.start: index for index, lexeme in enumerate(lexemes)}
    target = None if lexemes[0].upper == "COPY" else start_of_target(lexemes)  # What is made or changed.
    parts, end, frames = [], 0, dict[str, object]()
    for found in sorted(_tables(lexemes), key=lambda one: one.start):
        source = by_name.get(folded(found.name[0]))
        if source is None or at[found.start] == target:
            continue
        _check_unshadowed(found.name[0], source, lexemes)
        first = last = at[found.start]
        sql, is_argument = source.sql, found.in_string and source.sql in source.frames
        if found.in_string and not is_argument:
            first, last = _call_around(first, lexemes)
        before = lexemes[first - 1] if first else None
        behind = lexemes[last + 1] if last + 1 < len(lexemes) else None
        start = lexemes[first].start
        if is_argument:
            sql = quote_string(sql)
        elif before is not None and before.upper in _TAKE_A_QUERY:
            start, sql = before.start if before.upper == "TABLE" else start, f"(SELECT * FROM {sql})"
        elif not _has_alias(before, behind):
            sql += f" AS {quote_identifier(found.name[0])}"
        parts += [text[end:start], sql]
        end = lexemes[last].end
        frames.update(source.frames)
    return "".join([*parts, text[end:]]), frames


def tables_in(text: str) -> set[str]:
    """The names without a schema that a statement has for tables, folded."""
    return {folded(one.name[0]) for one in _tables(significant(text))}


def _tables(lexemes: list[Lexeme]) -> list[Reference]:
    return [one for one in references(lexemes).names if one.sort is Sort.RELATION and len(one.name) == 1]


def _call_around(index: int, lexemes: list[Lexeme]) -> tuple[int, int]:
    """The first and the last lexeme of `query_table('name')`. Refuses any other call that names a relation."""
    around = [one.upper or one.text for one in lexemes[max(index - 2, 0) : index + 2]]
    if around[:2] != ["QUERY_TABLE", "("] or around[3:] != [")"]:
        raise NotSupportedError(
            f"cannot pass Python relation {lexemes[index].text} to this function",
            hint="Reference it after FROM or DESCRIBE.",
        )
    return index - 2, index + 1


def _has_alias(before: Lexeme | None, behind: Lexeme | None) -> bool:
    if before is not None and before.text == ":":
        return True
    return behind is not None and behind.kind in (Kind.WORD, Kind.QUOTED) and behind.upper not in _NO_ALIAS


def _check_unshadowed(name: str, source: Source, lexemes: list[Lexeme]) -> None:
    """Refuse where a table of a relation would be taken for a common table expression of the statement."""
    if any(lexeme.upper == "WITH" for lexeme in lexemes):
        read = tables_in(f"FROM {source.sql}")
        for index, lexeme in enumerate(lexemes):
            if folded(lexeme.identifier) in read and _defines(lexemes, index):
                raise NotSupportedError(
                    f'relation "{name}" reads table "{lexeme.identifier}", which is hidden by a WITH query '
                    "of the same name",
                    hint="Rename the common table expression.",
                )


def _defines(lexemes: list[Lexeme], index: int) -> bool:
    """Whether a name is that of a common table expression, where that is defined."""
    if index == 0 or (lexemes[index - 1].upper or lexemes[index - 1].text) not in ("WITH", "RECURSIVE", ","):
        return False
    if index + 1 < len(lexemes) and lexemes[index + 1].text == "(":
        index = matching_parenthesis(lexemes, index + 1) or index
    following = [one.upper or one.text for one in lexemes[index + 1 : index + 3]]
    return following in (["AS", "("], ["AS", "NOT"], ["AS", "MATERIALIZED"], ["USING", "KEY"])
