"""Keeps everybody but its subscription from changing a mirrored table. The checks raise errors.Error.

Indexes, comments, privileges and resharding change no rows, and stay allowed.
"""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

from ..errors import OperationalError, ProgrammingError
from ..sql.classify import StatementKind
from ..sql.lexer import significant
from ..sql.names import folded
from ..sql.several import dropped_names
from ..sql.statement import Statement
from ..sql.target import name_of_target

if TYPE_CHECKING:
    from ..catalog.model import Table
    from ..catalog.subscriptions import Subscription
    from .context import Context


def guard_of(context: Context, table: Table) -> Subscription | None:
    """The subscription that keeps the session from writing to a table."""
    return None if context.is_subscriber else context.gateway.catalog.subscription_of(table.key)


def check_write(context: Context, table: Table) -> None:
    """Before DML, also that of a trigger or a foreign key."""
    if (owner := guard_of(context, table)) is not None:
        raise OperationalError(
            f'cannot write to table "{table.name}", which subscription "{owner.name}" maintains',
            sqlstate="55000",
            hint="Write to the publisher instead. DROP SUBSCRIPTION makes its tables writable.",
        )


def check_ddl(context: Context, statement: Statement) -> None:
    """Before CREATE, ALTER and DROP. Columns may be altered while the subscription is disabled or has stopped."""
    catalog = context.gateway.catalog
    if context.is_subscriber or statement.is_temporary:
        return
    words = [lexeme.upper for lexeme in significant(statement.text)]
    keeps_table = statement.kind is StatementKind.ALTER and ("RENAME", "TO") not in pairwise(words)
    for key in _keys(context, statement):
        if (owner := catalog.subscription_of(key)) is None:
            continue
        can_be_allowed = keeps_table and key in owner.keys
        if owner.is_active or not can_be_allowed:
            raise ProgrammingError(
                f'cannot {words[0].lower()} this object because subscription "{owner.name}" maintains table "{key[1]}"',
                sqlstate="2BP01",
                hint=f"Run ALTER SUBSCRIPTION {owner.name} DISABLE first."
                if can_be_allowed
                else "Drop the subscription first, or remove the table from the publication and refresh it.",
            )


def _keys(context: Context, statement: Statement) -> list[tuple[str, str]]:
    """Of the tables that a statement may alter, drop, replace, or give a trigger."""
    kind, what, name = statement.kind, statement.object_kind, name_of_target(statement.text)
    if kind is StatementKind.DROP and what == "SCHEMA":
        return [
            table.key
            for table in context.gateway.catalog.listed_tables()
            if name and table.key[0] == folded(name[-1])
        ]
    if kind is StatementKind.DROP and what == "TABLE":
        names = dropped_names(statement.text) or [name or ("",)]
    elif kind is StatementKind.ALTER or (kind, what) == (StatementKind.CREATE_DEFINITION, "TRIGGER"):
        names = [name or ("",)]
    else:
        names = [name] if name and kind is StatementKind.CREATE_TABLE and statement.or_replace else []
    visible = (one for one in names if one[1:] or folded(one[0]) not in context.temporaries)
    return [table.key for one in visible if (table := context.gateway.find_listed(one)) is not None]
