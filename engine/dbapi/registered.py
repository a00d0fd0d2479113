"""A connection guards its named relations: registered ones, and views of relations over frames.

The session does not know them, because `relations/substitution.py` inlines them into statements. No statement may
modify a table that one of them shadows, and DROP VIEW removes one.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ..errors import ProgrammingError
from ..parser.classify import StatementKind
from ..parser.lexer import significant
from ..parser.names import name_at
from ..parser.statement import Statement
from ..parser.target import name_of_target, start_of_target
from ..types import fold

_VERBS = frozenset({"INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE"})
_TEMP_QUALIFIERS = ((), ("main",), ("temp",), ("temp", "main"))
"""With these qualifiers, a name refers to a temporary object if one exists."""
_TABLE_OBJECT_KINDS = frozenset({"TABLE", "VIEW", "COLUMN", "INDEX", "TRIGGER"})
_DDL_VERBS = frozenset({"CREATE", "DROP", "ALTER", "COMMENT"})


class Registered(NamedTuple):
    """This is a named relation. `is_view` marks one from `create_view`, which stands in for a permanent view."""

    relation: object
    is_view: bool


Relations = dict[str, Registered]
"""This type maps folded names to registered relations."""


def relation_dropped_by(statement: Statement, relations: Relations) -> str | None:
    """Return the name of the registered relation that a DROP VIEW or CREATE OR REPLACE VIEW removes, or None.

    Raises errors.Error.
    """
    if statement.object_kind != "VIEW":
        return None
    names = list(_targets(statement))
    name = _registered_key(names[0], relations) if len(names) == 1 else None
    if name is None:
        return None
    is_replaced = statement.or_replace and (statement.is_temporary or relations[name].is_view)
    return name if is_replaced or statement.kind is StatementKind.DROP else None


def check_targets(statement: Statement, relations: Relations) -> None:
    """Reject a statement that would modify a registered relation or reuse its name. Raises errors.Error."""
    is_create = statement.kind is StatementKind.CREATE_TABLE or (
        statement.kind is StatementKind.CREATE_DEFINITION and statement.object_kind == "VIEW"
    )
    for target in _targets(statement):
        name = _registered_key(target, relations)
        if name is None or (is_create and relation_dropped_by(statement, relations)):
            continue
        hint = "Remove it first with unregister() or a separate DROP VIEW."
        if not is_create:
            raise ProgrammingError(
                f'"{target[-1]}" is a relation registered on this connection, not a table',
                sqlstate="42809",
                hint=hint,
            )
        if statement.is_temporary or relations[name].is_view:
            raise ProgrammingError(
                f'"{target[-1]}" already exists as a relation registered on this connection',
                sqlstate="42P07",
                hint=hint,
            )


def _registered_key(name: tuple[str, ...], relations: Relations) -> str | None:
    """Return the key of the registered relation that `name` refers to, or None."""
    *qualifiers, last = map(fold, name)
    return last if last in relations and tuple(qualifiers) in _TEMP_QUALIFIERS else None


def _targets(statement: Statement) -> Iterator[tuple[str, ...]]:
    """Yield the tables and views that a statement writes or defines, also inside EXPLAIN, PREPARE or WITH."""
    text = statement.text[statement.body_start :]
    lexemes = significant(text)
    verb = lexemes[0].upper if lexemes else ""
    head = {lexeme.upper for lexeme in lexemes[: start_of_target(lexemes)]}
    if verb in _DDL_VERBS and not head & _TABLE_OBJECT_KINDS:
        return
    starts = [index for index, lexeme in enumerate(lexemes) if lexeme.upper in _VERBS]
    if verb == "DROP":
        starts = [] if head & {"INDEX", "TRIGGER"} else [0]
    elif verb in _DDL_VERBS or Statement(text).kind is StatementKind.COPY_FROM:
        starts = []
        yield from filter(None, [name_of_target(text)])
    for start in starts:
        at = start_of_target(lexemes, start)
        while (found := name_at(lexemes, at)) is not None:
            yield found[0]
            at = found[1] + 1
            if at >= len(lexemes) or lexemes[at - 1].text != ",":
                break
