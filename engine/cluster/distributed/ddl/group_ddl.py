"""DDL on existing distributed tables is applied in their groups, on behalf of `ddl`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from ....ddl.distributed_tables import drops_shadowing_macro
from ....ddl.sequences import dependents_of
from ....executor.layout_changes import MovedError
from ....gateway.schema.user_types import inline_user_types
from ....parser.classify import StatementKind
from ....types import fold
from ..names.named_tables import distributed_tables_of
from . import schema_changes
from .catalog_sync import refresh
from .fence import fenced_tables
from .macros import check_macro, macro_change, share_macros, tables_calling, update_macro
from .tables import drop_leftovers
from .transactional_ddl import ddl_in_groups

if TYPE_CHECKING:
    from ....catalog.objects import DistributedTable, Table
    from ....executor.context import Context
    from ....parser.statement import Statement

_ALTERS = frozenset({StatementKind.ALTER, StatementKind.CREATE_INDEX, StatementKind.COMMENT})


def affected_tables(context: Context, statement: Statement) -> list[DistributedTable]:
    """Return the existing distributed tables that DDL other than CREATE TABLE may alter or drop."""
    gateway, catalog, kind = context.gateway, context.gateway.catalog, statement.object_kind
    name = statement.target or ("",)
    if kind == "TRIGGER" or statement.is_temporary or gateway.is_elsewhere(name):
        return []
    if drops_shadowing_macro(gateway, statement):
        return list(catalog.grouped.values())
    if _is_macro_ddl(statement):
        return tables_calling(catalog, name[-1])
    if statement.kind is not StatementKind.DROP:
        return distributed_tables_of(context, statement) if statement.kind in _ALTERS else []
    found = distributed_tables_of(context, statement) if kind in ("TABLE", "INDEX", "SCHEMA") else []
    for sequence in catalog.sequences:
        if (kind, fold(name[-1])) in zip(("SCHEMA", "SEQUENCE"), sequence.key, strict=True):
            others = [
                distributed.table for distributed in catalog.grouped.values() if distributed not in found
            ]
            found += [catalog.grouped[table.key] for table in dependents_of(gateway, sequence, others)]
    return found


def _is_macro_ddl(statement: Statement) -> bool:
    """Return whether a statement creates or drops a scalar macro."""
    if statement.kind is StatementKind.CREATE_DEFINITION:
        return statement.definition_kind == "MACRO"
    return statement.kind is StatementKind.DROP and statement.object_kind in ("MACRO", "FUNCTION")


class DistributedDdl:
    """This class implements `context.GroupDdl` for a statement's `affected_tables`.

    `is_fenced` says whether writers have been fenced off (`fence.py`).
    """

    def __init__(
        self, context: Context, statement: Statement, tables: Sequence[DistributedTable], *, is_fenced: bool
    ) -> None:
        self._context = context
        self._gateway = context.gateway
        self._sessions = context.nodes.in_groups()
        self._statement = statement
        self._groups = {group for distributed in tables for group in distributed.groups}
        self._is_fenced = is_fenced

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Hold the DDL locks here and in the groups while the statement runs, and keep the groups in step.

        They get the macros that it calls beforehand, and drop its tables or update its macro afterwards.
        """
        context, statement = self._context, self._statement
        with ddl_in_groups(context, statement, self._groups):
            if statement.kind is StatementKind.DROP and statement.object_kind in (
                "TABLE",
                "SCHEMA",
                "SEQUENCE",
            ):
                yield
                drop_leftovers(self._gateway, self._sessions)
            elif _is_macro_ddl(statement):
                with self._changing_macro(self._current_tables()):
                    yield
            else:
                for distributed in self._current_tables():
                    share_macros(context, distributed.groups, statement.text)
                    refresh(self._gateway, self._sessions, distributed)
                yield

    def alter(self, table: Table, sql: str) -> None:
        """Apply DDL to a table in all its groups or in none, and update the catalog."""
        gateway = self._gateway
        schema_changes.alter(
            gateway, self._sessions, gateway.catalog.grouped[table.key], inline_user_types(gateway, sql)
        )

    def _current_tables(self) -> list[DistributedTable]:
        """Finish interrupted schema changes, and return the distributed tables that the DDL affects now.

        Raises MovedError if concurrent DDL has changed which groups the statement needs, or whether it must block
        writers.
        """
        schema_changes.finish_all(self._gateway, self._sessions)
        tables = affected_tables(self._context, self._statement)
        lacks_fence = not self._is_fenced and fenced_tables(self._context, self._statement)
        if lacks_fence or not all(self._groups.issuperset(distributed.groups) for distributed in tables):
            raise MovedError
        return tables

    @contextmanager
    def _changing_macro(self, tables: Sequence[DistributedTable]) -> Iterator[None]:
        """Wrap DDL on a macro: mark its tables as changing, and afterwards update it in their groups."""
        gateway, sql = self._gateway, self._statement.text
        schema, name = gateway.schema_and_name(self._statement.target or ("",))
        if self._statement.kind is not StatementKind.DROP:
            check_macro(name, sql)
            share_macros(self._context, self._groups, sql)
        change, before = macro_change(schema, name), gateway.catalog.definitions
        pending = [replace(distributed, change=change) for distributed in tables]
        schema_changes.record(gateway, pending)
        try:
            yield
        finally:
            if gateway.catalog.definitions == before:
                schema_changes.record(gateway, tables)
                pending = []
            failures = [update_macro(gateway, self._sessions, distributed, change) for distributed in pending]
        for failure in filter(None, failures):
            raise failure
