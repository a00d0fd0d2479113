"""Each DDL statement is dispatched to the module that runs it.

A statement that fails leaves the catalog, the shards and the gateway unchanged.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial

from ..adapter import duck
from ..executor.context import Context
from ..executor.uncommitted_ddl import all_committed
from ..gateway.connections import SessionConnections
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..types import Parameters, fold, fold_sql, quote_identifier
from .alter import alter, check_alter
from .comments import comment_on
from .distributed_tables import check_leaves_no_copy
from .indexes import create_index, drop_index
from .objects import create_definition, drop_definition
from .row_versions import retry_on_old_versions
from .schemas import drop_schema
from .sequences import create_sequence, drop_sequence
from .tables import check_create, create_table, drop_tables
from .triggers import define_trigger, maintaining_triggers


def check(context: Context, statement: Statement, parameters: Parameters) -> None:
    """Validate CREATE TABLE or ALTER TABLE without running it, so that it fails before writers are locked out."""
    with all_committed(context):
        if statement.kind is StatementKind.CREATE_TABLE:
            check_create(context.gateway, context.connections, statement.text, parameters)
        elif statement.kind is StatementKind.ALTER:
            check_alter(context, statement)


def run(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run DDL on local or distributed objects. The caller holds the write lock. Raises errors.Error."""
    gateway, connections = context.gateway, context.connections
    if statement.object_kind == "TRIGGER":
        return define_trigger(gateway, connections, statement)
    with nullcontext() if statement.is_temporary else maintaining_triggers(gateway, statement):
        return _run(context, statement, parameters)


def _run(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Dispatch CREATE, ALTER, COMMENT or DROP to the handler of its kind, and return the result."""
    gateway, connections, sql = context.gateway, context.connections, statement.text
    if statement.kind is StatementKind.CREATE_DEFINITION or statement.is_temporary:
        gateway.sequences.record_ddl(sql)
    match statement.kind:
        case StatementKind.CREATE_TABLE:
            return create_table(gateway, connections, sql, parameters)
        case StatementKind.CREATE_DEFINITION:
            return create_definition(gateway, connections, statement, parameters)
        case StatementKind.CREATE_INDEX | StatementKind.ALTER:
            change = alter if statement.kind is StatementKind.ALTER else create_index
            table = gateway.find_table(statement.target or ("",))
            return retry_on_old_versions(gateway, table, partial(change, context, statement))
        case StatementKind.CREATE_SEQUENCE:
            return create_sequence(gateway, connections, statement)
        case StatementKind.COMMENT:
            return comment_on(context, statement)
        case _:
            check_leaves_no_copy(gateway, statement)
            return _drop(context, statement)


def _drop(context: Context, statement: Statement) -> Result:
    """Run a DROP of tables, or dispatch that of an index, sequence, schema, view, macro or type."""
    gateway, connections, kind = context.gateway, context.connections, statement.object_kind
    if kind == "INDEX":
        return drop_index(context, statement)
    if kind == "SEQUENCE":
        return drop_sequence(gateway, connections, statement)
    if kind == "SCHEMA":
        return drop_schema(gateway, connections, statement)
    if kind != "TABLE":
        return drop_definition(gateway, connections, statement)
    names = statement.listed_names
    tables = [gateway.find_listed(name) for name in names or ()]
    catalog_tables = [table for table in tables if table is not None]
    if names is None or len(names) == 1:
        if not catalog_tables:
            duck.execute(connections.gateway, statement.text)
    else:
        others = [name for name, table in zip(names, tables, strict=True) if table is None]
        _drop_others(connections, others, if_exists=statement.if_exists)
    if catalog_tables:
        drop_tables(gateway, catalog_tables, cascade=statement.cascades)
    return Result((), "DROP TABLE")


def _drop_others(
    connections: SessionConnections, names: Sequence[tuple[str, ...]], *, if_exists: bool
) -> None:
    """Drop tables that are not in the catalog, all or none. Temporary tables go last, since they cannot fail."""
    temporary = {
        name
        for (name,) in duck.rows(
            connections.gateway,
            f"SELECT {fold_sql('table_name')} FROM system.main.duckdb_tables() WHERE temporary",
        )
    }
    modifier = " IF EXISTS" if if_exists else ""
    for name in sorted(names, key=lambda name: fold(name[-1]) in temporary):
        duck.execute(connections.gateway, f"DROP TABLE{modifier} {'.'.join(map(quote_identifier, name))}")
