"""Routing decides which node coordinates a statement on distributed tables.

Normally the client's own node does, so that queries and writes scale out. The metadata group's primary coordinates DDL
and statements that write or lock local tables, fire triggers, or use sequences whose values cannot be prefetched.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...dml.generated_keys import MAX_SQL_CHARS, omitted_serial_columns, serial_key_rows
from ...executor.catalog_names import catalog_names
from ...gateway.schema.columns import current_columns
from ...parser.classify import DML, StatementKind
from ...parser.clauses import parse_create_table
from ...parser.declared_types import as_duckdb
from ...parser.statement import Statement
from ..forwarding.destination import CATALOG_CHANGES
from .connections.metadata_group import is_primary
from .ddl.fence import fenced_tables
from .ddl.group_ddl import affected_tables
from .ddl.placement import groups_for
from .footprint import Footprint, footprint_of
from .names.named_tables import EXPLAINS, distributed_tables_of, find
from .remote import attach
from .serial_keys import uploaded_serial_column
from .transactions import transaction_control

if TYPE_CHECKING:
    from ...executor.context import Context

_READS = EXPLAINS | {
    StatementKind.QUERY,
    StatementKind.CREATE_TABLE,
    StatementKind.COPY_TO,
    StatementKind.SETTING,
}


def is_coordinated_here(context: Context, statement: Statement) -> bool:
    """Return whether this node coordinates a statement, even if it is not the primary. Raises errors.Error."""
    if statement.kind is StatementKind.TRANSACTION:
        return transaction_control.involves_groups(context, statement)
    if _is_at_primary(context) or not context.gateway.catalog.grouped:
        return False
    attach(context)
    footprint = footprint_of(context, statement)
    if footprint is None:
        is_read = statement.kind in _READS and bool(distributed_tables_of(context, statement))
        return is_read and (is_primary(context) or not _read_uses_sequence(context, statement))
    return bool(footprint.distributed) and (
        can_coordinate(context, statement, footprint) or runs_insert_query_here(context, statement, footprint)
    )


def release_snapshot_for(context: Context, statement: Statement) -> None:
    """End a HOLD SNAPSHOT everywhere before a write, whichever node runs the write. Raises errors.Error."""
    if statement.kind in CATALOG_CHANGES or footprint_of(context, statement) is not None:
        transaction_control.transact(context, Statement("HOLD SNAPSHOT OFF"))


def can_coordinate(context: Context, statement: Statement, footprint: Footprint) -> bool:
    """Return whether this node can coordinate a write.

    A replica cannot if the write locks local tables, runs as several statements or needs a sequence.
    """
    if footprint.is_known or is_primary(context):
        return True
    if statement.kind is StatementKind.EXPLAIN_ROUTE or (
        statement.kind is StatementKind.EXPLAIN and not statement.explain.analyze
    ):
        return True
    return not (footprint.locks_local or footprint.has_steps or _uses_sequence(context, statement))


def runs_insert_query_here(context: Context, statement: Statement, footprint: Footprint) -> bool:
    """Return whether this replica runs the query of an INSERT into a non-distributed table itself.

    It has the client's files, and sends the resulting rows to the primary.
    """
    if statement.kind is not StatementKind.INSERT or is_primary(context):
        return False
    if not footprint.locks_local or footprint.locks_remote or footprint.has_steps:
        return False
    parts = statement.insert
    return parts is not None and not parts.is_values and not parts.handles_conflicts


def _read_uses_sequence(context: Context, statement: Statement) -> bool:
    """Return whether a read may draw from a sequence. CREATE TABLE AS and COPY TO run their query separately."""
    has_query = statement.kind in (StatementKind.CREATE_TABLE, StatementKind.COPY_TO)
    return not has_query and catalog_names(context.gateway).may_advance(statement.text)


def needs_handover(context: Context, statement: Statement) -> bool:
    """Return whether a statement that this replica forwards will use groups on the primary.

    The primary must then take over the open transaction. Raises errors.Error.
    """
    if is_primary(context) or context.client.node or _is_at_primary(context):
        return False
    if (footprint := footprint_of(context, statement)) is not None:
        return bool(footprint.distributed)
    is_read = statement.kind in CATALOG_CHANGES | _READS and bool(distributed_tables_of(context, statement))
    return is_read or is_distributed_ddl(context, statement)


def is_distributed_ddl(context: Context, statement: Statement) -> bool:
    """Return whether a statement is DDL that runs in groups. Raises errors.Error."""
    if statement.kind is StatementKind.CREATE_TABLE:
        made = parse_create_table(as_duckdb(statement.numbered.text)[0])
        if not made.temporary and (find(context, made.name) is not None or groups_for(context, made)):
            return True
    elif statement.kind in CATALOG_CHANGES and affected_tables(context, statement):
        return True
    return statement.kind in CATALOG_CHANGES and bool(fenced_tables(context, statement))


def _is_at_primary(context: Context) -> bool:
    """Return whether the primary coordinates the open transaction on behalf of a replica's session.

    This works on both nodes.
    """
    sessions, transaction = context.nodes.groups, context.connections.transactions.explicit
    if context.client.node and sessions is not None and transaction is not None:
        return bool(sessions.begun) or sessions.adopted is transaction
    return context.nodes.at_primary.has_groups


def _uses_sequence(context: Context, statement: Statement) -> bool:
    """Return whether a write draws from or restarts a sequence, not counting prefetched serial keys.

    `serial_keys.py` supplies those.
    """
    if statement.kind in EXPLAINS:
        statement = statement.explained
    text, kind, draws = statement.text, statement.kind, catalog_names(context.gateway).may_advance
    if not context.gateway.catalog.sequences or kind is StatementKind.LOCK:
        return False
    if kind is StatementKind.TRUNCATE:
        return statement.restarts_identity
    table = context.gateway.find_placed(statement.target or ("",)) if kind in DML else None
    if table is None or uploaded_serial_column(context, statement):
        return draws(text)
    listed: tuple[str, ...] | None = () if kind is StatementKind.MERGE else None
    if kind is StatementKind.COPY_FROM and (copied := statement.copy_from) is not None:
        listed = copied.columns
    elif kind is StatementKind.INSERT and (parts := statement.insert) is not None:
        rows = serial_key_rows(context, parts) if len(text) <= MAX_SQL_CHARS else None
        if rows is None:
            listed = () if parts.by_name else parts.columns
        else:
            rest = (
                item
                for row in rows.rows
                for item in row
                if isinstance(item, str) and item.upper() != "DEFAULT"
            )
            text = " ".join([*rest, parts.tail])
    described = current_columns(context.gateway, table)
    return draws(text) or bool(omitted_serial_columns(described, () if "DEFAULT" in text.upper() else listed))
