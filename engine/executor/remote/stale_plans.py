"""Keeps a node that has not seen a schema change from sending rows to where the old schema had them.

A table's rows go to other groups by a switch of its layout, by DROP or OR REPLACE, which the catalog has before any
group changes. So a node tells each group at which version of that group's own catalog it was last certain to be up to
date, and a group that has another one refuses. The node then catches up, and sends the statement again, or plans anew.
Promises: nobody else is asked while no definition changes.
Leaves to others: telling groups, and sending again (`group_sessions.py`), planning anew
(`cluster/distributed/coordinator.py`), refusing (`fencing.py`).
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

from ...errors import SerializationError
from ...parser.consistency import Consistency
from .failover_wait import TURN_S, held

if TYPE_CHECKING:
    from ...catalog.model import GroupedTable
    from ...gateway.gateway import Gateway
    from ..context import Context


class OutdatedPlanError(SerializationError):
    """The rows of a table are in other groups than its statement was planned for. Nothing was sent there."""


class MovedPlanError(OutdatedPlanError):
    """It is the same table, so a transaction that has not used it yet can go on."""


class ConfirmedVersions(dict[str, int]):
    """By group, the version of its catalog at which this node was up to date."""

    def __init__(self, _gateway: Gateway) -> None:
        super().__init__()


class PlannedTables:
    """The distributed tables of the statement that a session runs, as it has found them."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._of: object = None
        self._tables: list[GroupedTable] = []
        self._changed_by: object = None
        self._layout = 0
        self._writes = False

    @property
    def tables(self) -> list[GroupedTable]:
        """Also those of the statements that it runs as its parts."""
        return self._tables if self._of is self._context.execution else []

    def add(self, tables: Iterable[GroupedTable], *, writes: bool = False) -> None:
        """It is about these, too. writes: it depends on their defaults, constraints and triggers."""
        self._writes = writes or (self._writes and bool(self.tables))
        if not self.tables:
            self._layout = 0 if self._context.begun is None else self._context.begun[0]
        self._of, self._tables = self._context.execution, [*self.tables, *tables]

    @property
    def has_changed_rows(self) -> bool:
        """Whether the statement has."""
        return self._changed_by is self._context.execution

    def note_write(self) -> None:
        """The statement has written rows, so it cannot start again."""
        self._changed_by = self._context.execution

    def check_if_moved(self) -> None:
        """As `check`, if there was a switch: another session may have found that out, and confirmed the version."""
        if self._context.gateway.catalog.resharding.layout != self._layout:
            self.check()

    def forget(self) -> None:
        """It is planned anew."""
        self._of = None

    def check(self) -> None:
        """Raise OutdatedPlanError if the rows of one are elsewhere by now, or a write would follow old DDL."""
        catalog = self._context.gateway.catalog
        for one in self.tables:
            now = catalog.grouped.get(one.table.key)
            table = catalog.table(*one.table.key) if now is None else now.table
            if table is not None and table.layout > one.table.layout:
                raise MovedPlanError(
                    f'table "{table.name}" was resharded after the statement was planned',
                    hint="Retry the transaction.",
                )
            if now is None or (now.groups, now.table.strategy.to_json()) != (
                one.groups,
                one.table.strategy.to_json(),
            ):
                raise OutdatedPlanError(
                    "a table was recreated after the statement was planned",
                    hint="Retry the transaction.",
                )
            if self._writes and now.table.version != one.table.version:
                raise MovedPlanError(
                    f'table "{one.table.name}" was altered after the statement was planned',
                    hint="Retry the transaction.",
                )


def confirm(context: Context, group: str, version: int) -> None:
    """Return when this node has all definitions that a group of this version can have. Raises errors.Error."""
    cluster = context.gateway.cluster
    if cluster is not None:
        wait = partial(cluster.wait_readable, Consistency.STRONG, TURN_S, only_definitions=True)
        held(wait, context.at_primary.failover_timeout_s, cluster)
    context.gateway.shared(ConfirmedVersions)[group] = version
