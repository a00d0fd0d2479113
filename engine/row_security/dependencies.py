"""DDL is refused if it would break a policy, or let another object replace one that a policy uses."""

from __future__ import annotations

from ..access.roles import Object
from ..dml.temporary import targets_temporary
from ..errors import ProgrammingError
from ..executor.context import Context
from ..parser.alter import Action
from ..parser.classify import StatementKind
from ..parser.mentions import identifiers, references_in
from ..parser.statement import Statement
from ..types import fold

_COLUMN_ACTIONS = frozenset({Action.DROP_COLUMN, Action.RENAME_COLUMN, Action.SET_TYPE, Action.ADD_COLUMN})
_Key = tuple[str, str]


def check_ddl(context: Context, statement: Statement) -> None:
    """Raise ProgrammingError (2BP01) if a policy depends on what a statement drops, renames, retypes or replaces."""
    replaces_table = statement.kind is StatementKind.CREATE_TABLE and statement.or_replace
    if not (replaces_table or statement.kind in (StatementKind.DROP, StatementKind.ALTER)):
        return
    if context.connections.is_subscriber and (
        replaces_table or statement.alteration.action is Action.SET_TYPE
    ):
        return  # A policy that no longer binds refuses all statements.
    if statement.is_temporary or statement.target_kind in ("INDEX", "TRIGGER"):
        return
    if not replaces_table and targets_temporary(context, statement):
        return
    names = statement.listed_names or [statement.target or ("",)]
    if statement.target_kind == "SCHEMA":
        schemas = {fold(name[-1]) for name in names}
        changed = {key[1:] for key in context.gateway.catalog.objects() if key[1] in schemas}
    else:
        changed = {_key(context, name) for name in names}
    for table, security in context.gateway.catalog.access.row_security.items():
        for policy in security.policies:
            if any(_breaks(context, statement, changed, table, sql) for sql in policy.expressions):
                raise ProgrammingError(
                    f'cannot change "{names[0][-1]}" because policy "{policy.name}" on "{table[2]}" depends on it',
                    sqlstate="2BP01",
                    hint="Drop the policy first, and create it again in the same transaction.",
                )


def _key(context: Context, name: tuple[str, ...]) -> _Key:
    """Resolve a name to its lowercase (schema, name) pair."""
    schema, last = context.gateway.schema_and_name(name)
    return fold(schema), fold(last)


def _breaks(
    context: Context, statement: Statement, changed: set[_Key], table: Object, condition: str
) -> bool:
    """Return whether DDL on the `changed` objects would break a policy's condition or change its meaning."""
    is_own, words = table[1:] in changed, identifiers(condition)
    is_used = any(
        _key(context, reference.name[-2:]) in changed
        for reference in references_in(f"SELECT {condition}").names
    )
    if statement.kind is not StatementKind.ALTER:
        return is_used and not is_own if statement.kind is StatementKind.DROP else is_used or is_own
    alteration = statement.alteration
    if alteration.action is Action.RENAME:
        return is_used or (is_own and table[2] in words)
    if alteration.renamed_column and words.isdisjoint(("select", "from", fold(alteration.new_name))):
        return False  # The rename is applied to the policy as well.
    # A new name in the table of a subquery could capture a reference to the outer table.
    columns = {
        *alteration.path[:1],
        alteration.new_name,
        *(lexeme.identifier for lexeme in alteration.item[:1]),
    }
    is_named = alteration.action in _COLUMN_ACTIONS and not words.isdisjoint(map(fold, columns))
    return is_named and (is_used or (is_own and alteration.action is not Action.ADD_COLUMN))
