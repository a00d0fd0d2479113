"""Keeps a node that has missed a schema change from routing rows by the old schema.

A table moves to other groups through a layout switch, DROP or OR REPLACE, which the catalog records before any group
changes. A node therefore sends each group the version of that group's catalog at which the node was last known to be up
to date, and a group with a different version rejects the request. The node then catches up, and retries or replans the
statement. No other node is consulted while there is no DDL.

`group_sessions.py` sends the versions and retries, `cluster/distributed/coordinator.py` replans, and `fencing.py`
rejects.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

from ...errors import SerializationError
from ...parser.alter import SORT_ACTIONS
from ...parser.classify import StatementKind
from ...parser.consistency import Consistency
from ...parser.statement import Statement
from .failover_wait import ATTEMPT_WAIT_S, retry_during_failover

if TYPE_CHECKING:
    from ...catalog.objects import DistributedDdl, DistributedTable
    from ..session_state import SessionState


class OutdatedPlanError(SerializationError):
    """A table is no longer in the groups that the statement was planned for. Nothing was sent to them."""


class MovedPlanError(OutdatedPlanError):
    """The table was resharded or altered but not recreated, so a transaction that has not used it can continue."""


class PlannedTables:
    """This class records the distributed tables of a session's running statement, as they were at planning time."""

    def __init__(self, state: SessionState) -> None:
        self._state = state
        self._execution: object = None
        self._tables: list[DistributedTable] = []
        self._changed_by: object = None
        self._layout = 0
        self._writes = False

    @property
    def tables(self) -> list[DistributedTable]:
        """Return the distributed tables of the running statement and its nested ones, as they were when planned."""
        return self._tables if self._execution is self._state.activity.execution else []

    def add(self, tables: Iterable[DistributedTable], *, writes: bool = False) -> None:
        """Record distributed tables that the statement was planned for, to detect later that they have changed.

        With `writes`, the statement also depends on their defaults, constraints and triggers.
        """
        self._writes = writes or (self._writes and bool(self.tables))
        if not self.tables:
            self._layout = 0 if (attempt := self._state.activity.attempt) is None else attempt.layout
        self._execution, self._tables = self._state.activity.execution, [*self.tables, *tables]

    @property
    def has_changed_rows(self) -> bool:
        """Return whether the running statement has written rows."""
        return self._changed_by is self._state.activity.execution

    def note_write(self) -> None:
        """Record that the statement has written rows, and so cannot be restarted."""
        self._changed_by = self._state.activity.execution

    def check_if_moved(self) -> None:
        """Raise OutdatedPlanError if resharding has switched a layout and a planned table is now outdated.

        The group may not notice, since another session may already have confirmed the new version.
        """
        if self._state.gateway.catalog.resharding.layout != self._layout:
            self.check()

    def forget(self) -> None:
        """Discard the recorded tables before the statement is replanned."""
        self._execution = None

    def check(self) -> None:
        """Raise OutdatedPlanError if a table has moved, or if a write would use an outdated table definition."""
        catalog = self._state.gateway.catalog
        for planned in self.tables:
            now = catalog.grouped.get(planned.table.key)
            table = catalog.table(*planned.table.key) if now is None else now.table
            if table is not None and table.layout > planned.table.layout:
                raise MovedPlanError(
                    f'table "{table.name}" was resharded after the statement was planned',
                    hint="Retry the transaction.",
                )
            if now is None or (now.groups, now.table.strategy.to_json()) != (
                planned.groups,
                planned.table.strategy.to_json(),
            ):
                raise OutdatedPlanError(
                    "a table was recreated after the statement was planned",
                    hint="Retry the transaction.",
                )
            # Groups apply a pending change before the table gets its new version.
            is_changing = now.change and now.change != planned.change and not is_compatible(now.change)
            if self._writes and (is_changing or now.table.version != planned.table.version):
                raise MovedPlanError(
                    f'table "{planned.table.name}" was altered after the statement was planned',
                    hint="Retry the transaction.",
                )


def is_compatible(change: DistributedDdl) -> bool:
    """Return whether a change keeps the meaning of existing statements: it adds a column, or affects none."""
    statement = Statement(change.sql)
    if statement.kind is StatementKind.ALTER:
        alteration = statement.alteration
        return bool(change.undoing and alteration.item) or alteration.action in SORT_ACTIONS
    return (
        statement.kind in (StatementKind.CREATE_INDEX, StatementKind.COMMENT)
        or statement.object_kind == "INDEX"
    )


def confirm_catalog_version(state: SessionState, group: str, version: int) -> None:
    """Wait until this node has all DDL up to a group's catalog version, and record that. Raises errors.Error."""
    cluster = state.gateway.cluster
    if cluster is not None:
        wait = partial(cluster.wait_readable, Consistency.STRONG, ATTEMPT_WAIT_S, only_definitions=True)
        retry_during_failover(wait, state.settings.failover_timeout_s, cluster)
    state.gateway.coordinator.confirmed_versions[group] = version
