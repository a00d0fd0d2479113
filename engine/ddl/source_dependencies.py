"""A source's offsets describe the rows of one table, so neither may be dropped, replaced or renamed under it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..catalog.sources import INGEST_SCHEMA
from ..errors import ProgrammingError
from ..executor.derived_tables import ddl_target_keys
from ..parser.alter import Action
from ..parser.classify import StatementKind
from ..parser.statement import Statement

if TYPE_CHECKING:
    from ..executor.context import Context


def check_keeps_sources(context: Context, statement: Statement) -> None:
    """Raise ProgrammingError (2BP01) for DDL that would take a table away from a source."""
    if statement.verb not in ("CREATE", "ALTER", "DROP") or statement.is_temporary:
        return
    is_rename = statement.kind is StatementKind.ALTER and statement.alteration.action is Action.RENAME
    if not is_rename and statement.kind not in (StatementKind.DROP, StatementKind.CREATE_TABLE):
        return
    for key in ddl_target_keys(context, statement):
        for source in context.gateway.catalog.sources:
            if key in (source.table, (INGEST_SCHEMA, "offsets"), (INGEST_SCHEMA, "rejects")):
                raise ProgrammingError(
                    f'cannot drop, replace or rename table "{key[1]}" because source "{source.name}" depends on it',
                    sqlstate="2BP01",
                    hint=f"Run DROP SOURCE {source.name} first.",
                )
