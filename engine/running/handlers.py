"""The function that runs each kind of statement, once it is known to belong on this node."""

from __future__ import annotations

from collections.abc import Callable

from ..results.result import Result
from ..sql.classify import StatementKind
from ..sql.statement import Statement
from ..types import Parameters
from . import (
    administering,
    explaining,
    local,
    locks,
    settings,
    truncating,
)
from .context import Context
from .defining import definitions
from .dml import changes
from .reading import queries

_Handler = Callable[[Context, Statement, Parameters], Result]


# The program starts without the modules of statements that are rare, and take long to load.


def _transfer(context: Context, statement: Statement, parameters: Parameters) -> Result:
    from .files.exporting import transfer

    return transfer(context, statement, parameters)


def _select_locking(context: Context, statement: Statement, parameters: Parameters) -> Result:
    from .reading.row_locks import select_locking

    return select_locking(context, statement, parameters)


def _change_roles(context: Context, statement: Statement, parameters: Parameters) -> Result:
    from .defining.roles import change_roles

    return change_roles(context, statement, parameters)


def _administer(context: Context, statement: Statement, parameters: Parameters) -> Result:
    if statement.object_kind != "TASK":
        return administering.administer(context, statement, parameters)
    from .resharding.statements import run as reshard

    return reshard(context, statement, parameters)


def _partitions(context: Context, statement: Statement, parameters: Parameters) -> Result:
    from .partitions.statements import run as run_partitions

    return run_partitions(context, statement.text, parameters)


def _materialize(context: Context, statement: Statement, parameters: Parameters) -> Result:
    from .materialized import run as run_materialized

    return run_materialized(context, statement, parameters)


def _subscribe(context: Context, statement: Statement, parameters: Parameters) -> Result:
    return context.subscribe(context, statement, parameters)


def _create_table(context: Context, statement: Statement, parameters: Parameters) -> Result:
    if context.gateway.groups is None and not context.gateway.catalog.grouped:
        return definitions.define(context, statement, parameters)
    from .distributed.definitions.tables import create  # Late: few databases have groups.

    return create(context, statement, parameters)


def _alter(context: Context, statement: Statement, parameters: Parameters) -> Result:
    from .defining.drawn_columns import drawn_column

    add = drawn_column(context, statement)
    return definitions.define(context, statement, parameters) if add is None else add()


HANDLERS: dict[StatementKind, _Handler] = {
    StatementKind.QUERY: queries.run_query,
    StatementKind.EXPLAIN: explaining.explain,
    StatementKind.EXPLAIN_ROUTE: explaining.explain_route,
    StatementKind.SHOW_CATALOG: local.show_catalog,
    StatementKind.SETTING: settings.setting,
    StatementKind.COPY_TO: local.gateway_statement,
    StatementKind.PREPARED: local.prepared,
    StatementKind.ATTACHMENT: local.gateway_statement,
    StatementKind.CHECKPOINT: local.checkpoint,
    StatementKind.FILES: _transfer,
    StatementKind.INSERT: changes.change,
    StatementKind.UPDATE: changes.change,
    StatementKind.DELETE: changes.change,
    StatementKind.MERGE: changes.change,
    StatementKind.TRUNCATE: truncating.truncate,
    StatementKind.COPY_FROM: changes.change,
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
