"""Maps each kind of statement to its handler, the function that runs it on this node."""

from __future__ import annotations

from ..commands import admin_commands, explain, locks, settings, truncate, utility
from ..ddl import definitions
from ..dml import changes
from ..executor.context import Context, Handler
from ..executor.queries import queries
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..types import Parameters

# These wrappers lazily import the modules of rare statements, which are slow to load.


def _transfer(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run EXPORT DATABASE, IMPORT DATABASE or COPY FROM DATABASE."""
    from ..commands.files.export_database import transfer

    return transfer(context, statement, parameters)


def _select_locking(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a SELECT that locks its rows, such as SELECT … FOR UPDATE."""
    from ..executor.queries.row_locks import select_locking

    return select_locking(context, statement, parameters)


def _change_roles(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement that changes roles, privileges or row-level security."""
    from ..ddl.roles import change_roles

    if statement.object_kind and not parameters:
        from ..ddl.policies import change_row_security

        return change_row_security(context, statement)
    return change_roles(context, statement, parameters)


def _administer(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run an administrative command, or a statement that starts or controls a resharding task."""
    if statement.object_kind != "TASK":
        return admin_commands.administer(context, statement, parameters)
    from ..cluster.resharding.statements import run as reshard

    return reshard(context, statement, parameters)


def _partitions(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a PARTITIONS statement, by which clients read a query or load a sink in parallel."""
    from ..cluster.partitions.statements import run as run_partitions

    return run_partitions(context, statement.text, parameters)


def _materialize(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement that manages a materialized view, such as CREATE or REFRESH."""
    from ..views.materialized_views import run as run_materialized

    return run_materialized(context, statement, parameters)


def _subscribe(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run SUBSCRIBE, which streams changes to tables."""
    from ..cdc.stream.statement import subscribe  # Imported lazily: few databases have an archive.

    return subscribe(context, statement, parameters)


def _create_table(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run CREATE TABLE locally, or through distributed DDL if the database can have replication groups."""
    if context.gateway.groups is None and not context.gateway.catalog.grouped:
        return definitions.define(context, statement, parameters)
    from ..cluster.distributed.ddl.tables import create  # Imported lazily: few databases have groups.

    return create(context, statement, parameters)


def _alter(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run an ALTER statement, in several steps if it adds a column that needs a backfill."""
    from ..ddl.column_backfill import backfill_steps

    add = backfill_steps(context, statement)
    return definitions.define(context, statement, parameters) if add is None else add()


HANDLERS: dict[StatementKind, Handler] = {
    StatementKind.QUERY: queries.run_query,
    StatementKind.EXPLAIN: explain.explain,
    StatementKind.EXPLAIN_ROUTE: explain.explain_route,
    StatementKind.SHOW_CATALOG: utility.show_catalog,
    StatementKind.SETTING: settings.setting,
    StatementKind.COPY_TO: utility.gateway_statement,
    StatementKind.PREPARED: utility.prepared,
    StatementKind.ATTACHMENT: utility.gateway_statement,
    StatementKind.CHECKPOINT: utility.checkpoint,
    StatementKind.FILES: _transfer,
    StatementKind.INSERT: changes.run_write,
    StatementKind.UPDATE: changes.run_write,
    StatementKind.DELETE: changes.run_write,
    StatementKind.MERGE: changes.run_write,
    StatementKind.TRUNCATE: truncate.truncate,
    StatementKind.COPY_FROM: changes.run_write,
    StatementKind.CREATE_TABLE: _create_table,
    StatementKind.CREATE_DEFINITION: definitions.define,
    StatementKind.CREATE_INDEX: definitions.define,
    StatementKind.CREATE_SEQUENCE: definitions.define,
    StatementKind.COMMENT: definitions.define,
    StatementKind.DROP: definitions.define,
    StatementKind.ALTER: _alter,
    StatementKind.LOCK: locks.lock,
    StatementKind.ADVISORY: locks.advisory,
    StatementKind.ROW_LOCKS: _select_locking,
    StatementKind.ACCESS: _change_roles,
    StatementKind.ADMIN: _administer,
    StatementKind.PARTITIONS: _partitions,
    StatementKind.SUBSCRIBE: _subscribe,
    StatementKind.MATERIALIZED: _materialize,
}
