"""Infers from a statement's text what it may do to its target's rows, and overestimates that in doubt."""

from __future__ import annotations

from ...gateway.constraints.enforced_keys import RowChange
from ...parser.classify import StatementKind
from ...parser.dml import Action, DmlParts
from ...parser.insert import InsertParts, parse_conflict
from ...parser.statement import Statement
from ...types import fold


def change_of(statement: Statement) -> RowChange:
    """Return the possible effects of an INSERT, UPDATE, DELETE, MERGE, TRUNCATE or COPY … FROM."""
    match statement.kind:
        case StatementKind.COPY_FROM:
            return RowChange(inserts=True)
        case StatementKind.TRUNCATE:
            return RowChange(deletes=True, empties=True)
        case StatementKind.DELETE:
            return RowChange(deletes=True)
        case StatementKind.INSERT:
            return _insert_effects(statement.numbered.insert)
        case _:
            return _update_effects(statement.numbered.change)


def _insert_effects(parts: InsertParts | None) -> RowChange:
    """Return the possible effects of an INSERT, including the columns that an upsert may set."""
    if parts is None:
        return RowChange(inserts=True, sets=None)
    if not parts.handles_conflicts or parts.ignores:
        return RowChange(inserts=True)
    if parts.verb == "INSERT OR REPLACE INTO":  # The table has one unique key, which does not change.
        return RowChange(inserts=True, sets=None, renews=False)
    conflict = parse_conflict(parts.tail)
    return RowChange(inserts=True, sets=None if conflict is None else frozenset(map(fold, conflict.columns)))


def _update_effects(change: DmlParts | None) -> RowChange:
    """Return the possible effects of an UPDATE or MERGE, or all effects if it could not be parsed."""
    if change is None:
        return RowChange(inserts=True, deletes=True, sets=None)
    actions = {clause.action for clause in change.clauses}
    updated = [clause for clause in change.clauses if clause.action is Action.UPDATE]
    sets = None
    if all(clause.columns is not None and clause.star is None for clause in updated):
        sets = frozenset(fold(name) for clause in updated for name in clause.columns or ())
    return RowChange(Action.INSERT in actions, Action.DELETE in actions, sets)
