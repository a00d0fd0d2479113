"""The RETURNING clause is located in any write, including forms that only DuckDB can parse.

A list is *queried* if it has a subquery or names a relation of FROM or USING. DuckDB rejects such a list, so it is
bound and evaluated apart from its write.
"""

from __future__ import annotations

from ..errors import ProgrammingError
from ..lazy import regex
from ..types import fold, quote_identifier
from .brackets import comma_spans, find_word
from .dml import DmlParts, parse_dml, relation_names, without_schema
from .edits import Edit, edited, text_at
from .lexer import Kind, leading, significant
from .target import find_target
from .text_cache import cached_by_text

_AFTER_TARGET = frozenset(
    {
        "SET",
        "VALUES",
        "SELECT",
        "WHERE",
        "USING",
        "DEFAULT",
        "BY",
        "ON",
        "RETURNING",
        "FROM",
        "WITH",
        "OVERRIDING",
    }
)
_RETURNING = regex(r"(?i)returning")
_QUERIES = frozenset({"SELECT", "FROM", "WITH", "VALUES"})
_VERBS = ("INSERT", "UPDATE", "DELETE", "MERGE")


@cached_by_text
def split_returning(sql: str) -> tuple[str, str | None]:
    """Split a write, or its tail, into the text before RETURNING and the list after it (None if absent).

    Neither part ends with a comment.
    """
    lexemes = [lexeme for lexeme in significant(sql) if lexeme.text != ";"]
    at = find_word(lexemes[:-1], "RETURNING")
    head = sql[: lexemes[:at][-1].end] if lexemes[:at] else ""
    return head, None if at is None else sql[lexemes[at + 1].start : lexemes[-1].end]


def has_subquery(listed: str) -> bool:
    """Return whether a list of expressions has a subquery."""
    lexemes = significant(listed)
    return any(
        lexeme.upper in _QUERIES and text_at(lexemes, at - 1) == "(" for at, lexeme in enumerate(lexemes)
    )


def has_queried_returning(sql: str) -> bool:
    """Return whether an INSERT, UPDATE or DELETE has a RETURNING list that DuckDB cannot evaluate with it."""
    if not _RETURNING.search(sql) or (listed := split_returning(sql)[1]) is None:
        return False
    if _verb(sql) in ("", "MERGE"):
        return False
    return has_subquery(listed) or _names_joined_relation(_change(sql), listed)


def _verb(sql: str) -> str:
    """Return the verb of a write, which may follow WITH, or "" for another statement."""
    lexemes = significant(sql)
    at = find_word(lexemes, *_VERBS)
    return "" if at is None or (at and lexemes[0].upper != "WITH") else lexemes[at].upper


def _change(sql: str) -> DmlParts | None:
    """Return the parts of an UPDATE or DELETE, or None for another statement."""
    return parse_dml(sql) if _verb(sql) in ("UPDATE", "DELETE") else None


def _names_joined_relation(parts: DmlParts | None, listed: str) -> bool:
    """Return whether a list may use a relation of a write's FROM or USING."""
    if parts is None or parts.source is None:
        return False
    relations = set(map(fold, relation_names(parts.source.text))) - {fold(parts.alias or parts.target[-1])}
    lexemes = significant(listed)
    # A name that stands alone is taken for a column of the target, and an argument for a whole row.
    return any(
        fold(lexeme.identifier) in relations
        and text_at(lexemes, at - 1).upper() not in (".", "AS")
        and text_at(lexemes, at + 1) in (".", ")")
        for at, lexeme in enumerate(lexemes)
    )


def with_qualified_stars(listed: str, alias: str) -> str:
    """Return a RETURNING list in which each bare star is that of the target, which is called `alias`."""
    lexemes = significant(listed)
    stars = (
        lexemes[at]
        for at, end in comma_spans(lexemes, 0, len(lexemes))
        if at < end and lexemes[at].text == "*"
    )
    return edited(listed, (Edit(star.start, star.start, f"{quote_identifier(alias)}.") for star in stars))


def returning_query(sql: str) -> str | None:
    """Return a query with the columns of a write's RETURNING list, or None if it has none. Raises errors.Error."""
    if (listed := split_returning(sql)[1]) is None:
        return None
    if (target := find_target(sql)) is None:
        raise ProgrammingError("statement has no target table", sqlstate="42601", position=1)
    name, start, end = target
    alias = name[-1]
    after = [lexeme for lexeme in leading(sql[end:], 2) if lexeme.upper != "AS"]
    if after and after[0].kind in (Kind.WORD, Kind.QUOTED) and after[0].upper not in _AFTER_TARGET:
        alias, end = after[0].identifier, end + after[0].end
    if not has_queried_returning(sql):
        return f"SELECT {listed} FROM {sql[start:end]}"
    lexemes, parts = significant(sql), _change(sql)
    prefix = sql[: lexemes[find_word(lexemes, *_VERBS) or 0].start]
    joined = f", {parts.source.text}" if parts and parts.source else ""
    listed = with_qualified_stars(without_schema(listed, ("main", *name)[-2], name[-1]), alias)
    return f"{prefix}SELECT {listed} FROM {sql[start:end]}{joined}"
