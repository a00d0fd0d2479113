"""Statements wait while a table switches to a new layout, and are then replanned.

A statement records the layout number when it begins (`Attempt.layout`). A write checks it again once it holds the
catalog lock, which excludes switches. A query checks it once it has its snapshot.

No statement reads or writes with a stale layout, and a restarted statement has had no effect. A snapshot from before a
switch cannot read the resharded tables. `cluster/resharding/` performs the switch, and `fencing.py` handles nodes that
do not know of it yet.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..catalog.triggers import triggers_of
from ..errors import OperationalError, SerializationError
from ..gateway.connections.referenced_names import reachable_tables
from ..node_requests import Call
from ..parser.classify import DML, StatementKind
from ..retry import attempts
from .fencing import ROW_STATEMENTS
from .translations import is_outdated

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..catalog.objects import Table
    from ..parser.statement import Statement
    from .context import Context

_WAIT_S = 30.0
"""A switch is brief, but a failover in the middle of one takes several seconds."""
_STEP_S = 0.002

_USES_NO_TABLE = frozenset(
    {
        *(StatementKind.ADMIN, StatementKind.TRANSACTION, StatementKind.EMPTY),
        *(StatementKind.SHOW_CATALOG, StatementKind.PARTITIONS, StatementKind.SUBSCRIBE),
        StatementKind.MATERIALIZED,
    }
)
_MAY_USE_ANY_TABLE = frozenset({StatementKind.DROP, StatementKind.COMMENT, StatementKind.FILES})
"""These statements may affect a table without naming it: through its index, its schema or the whole database."""


class MovedError(SerializationError):
    """A table of the statement was or is being resharded. The statement has had no effect, and is restarted."""

    def __init__(self) -> None:
        super().__init__("a table was resharded after the statement was planned")


class OutdatedTranslationError(MovedError):
    """The statement has done nothing, and must be translated again before it is retried (`translations.py`)."""


def wait(context: Context, statement: Statement) -> int:
    """Wait until no table of a statement is in a resharding cutover, and return the shard layout's version.

    Raises OperationalError (55006) on timeout.
    """
    catalog, closed = None, []
    for _ in attempts(_WAIT_S, _STEP_S):
        if context.gateway.catalog is catalog:
            continue
        catalog = context.gateway.catalog
        if not (closed := _used_tables(context, statement, catalog, _tables_in_cutover(context, catalog))):
            return catalog.resharding.layout
    raise OperationalError(
        f'table "{closed[0].name}" is switching to a new layout, and not all of its nodes have switched yet',
        sqlstate="55006",
        hint="Retry when the nodes are reachable. SHOW TASKS shows what is blocking the switch.",
        retryable=True,
    )


def check(context: Context) -> None:
    """Raise MovedError, which restarts the running statement, if resharding since its start may affect it."""
    catalog, attempt = context.gateway.catalog, context.session.activity.attempt
    if attempt is None or attempt.layout == catalog.resharding.layout:
        return
    layout, statement, context = attempt.layout, attempt.statement, context.with_call(attempt.call)
    if statement.kind in _USES_NO_TABLE:
        return
    # Another node's statement may be about a table that has left this group.
    is_fenced = context.settings.catalog_version not in (None, catalog.version) or (
        context.settings.switches is not None and catalog.resharding.switch not in context.settings.switches
    )
    changed = [
        *_tables_in_cutover(context, catalog),
        *(table for table in catalog.listed_tables() if table.layout > layout),
    ]
    # A trigger may write a table that is distributed by now, which takes another kind of transaction.
    may_fire = statement.kind in DML and bool(triggers_of(catalog))
    if is_fenced or may_fire or _used_tables(context, statement, catalog, changed):
        if context.nodes.groups is not None:
            context.nodes.groups.planned.forget()
        raise MovedError


def check_version(context: Context) -> None:
    """Raise MovedError to restart a statement if DDL has outdated its translation or expected catalog version.

    The next attempt is then refused.
    """
    if (attempt := context.session.activity.attempt) is None:
        return
    statement, catalog = attempt.statement, context.gateway.catalog
    if is_outdated(attempt.call.translated, catalog, statement) or (
        context.settings.catalog_version not in (None, catalog.version)
        and statement.kind in ROW_STATEMENTS
        and not context.connections.reads_once(statement.written)
    ):
        raise MovedError


def check_snapshot(context: Context, statement: Statement) -> None:
    """Raise SerializationError if a table of the statement was resharded after the transaction's snapshot."""
    catalog, layout = context.gateway.catalog, context.connections.snapshots.layout
    if layout == catalog.resharding.layout:
        return
    moved = [table for table in catalog.listed_tables() if table.layout > layout]
    if moved := _used_tables(context, statement, catalog, moved):
        raise SerializationError(
            f'table "{moved[0].name}" was resharded after the transaction began',
            hint="Retry the transaction.",
        )


def _tables_in_cutover(context: Context, catalog: Catalog) -> list[Table]:
    """Return the tables that the session must wait for, because they are in a resharding cutover.

    A transaction that has written in replication groups proceeds to their own fences, which cannot be set until it
    ends.
    """
    has_begun = context.nodes.groups is not None and bool(context.nodes.groups.changed)
    tables = [*(catalog.ready_tables() if has_begun else catalog.listed_tables())]
    if not has_begun:  # A group may have only the shadow table so far.
        tables += [table for shadow in catalog.resharding.shadows for table in shadow.tables]
    return [table for table in tables if table.key in catalog.resharding.closed]


def _used_tables(
    context: Context, statement: Statement, catalog: Catalog, tables: list[Table]
) -> list[Table]:
    """Return the `tables` that a statement may use."""
    if not tables or statement.kind in _USES_NO_TABLE:
        return []
    if statement.kind in _MAY_USE_ANY_TABLE or context.temporaries.has_macros or context.temporaries.names:
        return tables
    if isinstance(context.call.request, Call):  # The request's text does not name its table.
        return tables
    if statement.kind in DML:  # Foreign keys make DML read and write other tables.
        return [
            table for table in tables if reachable_tables(statement.text, catalog, catalog.linked_with(table))
        ]
    return reachable_tables(statement.text, catalog, tables)
